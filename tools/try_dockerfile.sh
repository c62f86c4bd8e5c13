#!/usr/bin/env bash
# Builds the Dockerfile's images without torch, and checks that each has its program and runs as Hanse's user.
#
#   tools/try_dockerfile.sh docker|podman [OPTIONS OF BUILD...]
set -euo pipefail
cd "$(dirname "$0")/.."
builder=$1
shift

for image in coordinator:coordinator.operator.server edge-agent:edge_agent.agent.app client:edge_agent.client.app \
    client-sklearn:edge_agent.client.app,sklearn aggregator-sklearn:coordinator.aggregator.driver.core,sklearn; do
    target=${image%:*}
    "$builder" build -f manifests/images/Dockerfile --target "$target" -t "localhost/tried/$target" "$@" .
    "$builder" run --rm --read-only --network none --entrypoint python3 "localhost/tried/$target" \
        -P -c "import os, ${image#*:}; assert os.getuid() == 65532"
    echo "$target works"
done
