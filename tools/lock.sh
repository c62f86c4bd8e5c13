#!/usr/bin/env bash
# Writes requirements/*.txt: exact versions with hashes, for Linux, macOS and Python 3.11 and newer, without any address
# to download from. Each file is complete in itself; all of them agree with base.txt. Usage: lock.sh UV [OPTIONS FOR UV]
# So they work with any package index. pyproject.toml has ranges, so that `pip install` works beside other packages.
set -euo pipefail
cd "$(dirname "$0")/.."
uv=$1
shift
compile() {
    output=$1
    shift
    "$uv" pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-header --no-annotate \
        --no-emit-index-url --no-emit-find-links --output-file "requirements/$output.txt" "$@"
    locked=$(cat "requirements/$output.txt")
    printf '%s\n' "# Made by \`make lock\` from pyproject.toml. Do not edit." "$locked" > "requirements/$output.txt"
    if grep -nE '://|^--(index|extra-index|find-links)' "requirements/$output.txt"; then
        echo "requirements/$output.txt names a download address; it must not" >&2
        exit 1
    fi
}
compile base pyproject.toml requirements/build.in "$@"
# The locks from which images and standalone edges get their packages omit what only the tracker and `hanse mcp`
# import. Flower requires mcp, so install these locks with --no-deps.
for_images=(--excludes requirements/tracker.in --excludes requirements/assistant.in)
compile runtime pyproject.toml requirements/build.in "${for_images[@]}" -c requirements/base.txt "$@"
compile tracker requirements/tracker.in -c requirements/base.txt "$@"
compile edge requirements/edge.in -c requirements/base.txt "$@"
compile s3 pyproject.toml requirements/build.in "${for_images[@]}" --extra s3 --extra tracing -c requirements/base.txt "$@"
compile sklearn pyproject.toml requirements/build.in "${for_images[@]}" --extra sklearn -c requirements/base.txt "$@"
compile dev pyproject.toml requirements/build.in --extra dev --extra s3 --extra tracing -c requirements/s3.txt -c requirements/base.txt "$@"
compile bench pyproject.toml requirements/build.in --extra bench -c requirements/base.txt "$@"
compile torch pyproject.toml requirements/build.in --extra dev --extra s3 --extra tracing --extra torch -c requirements/dev.txt "$@"
compile lora pyproject.toml requirements/build.in --extra dev --extra s3 --extra tracing --extra torch --extra lora -c requirements/torch.txt "$@"
# The images have no development tools. Subtracting those would also remove what both need.
compile image-torch pyproject.toml requirements/build.in "${for_images[@]}" --extra torch -c requirements/torch.txt "$@"
compile image-transformers pyproject.toml requirements/build.in "${for_images[@]}" --extra torch --extra lora -c requirements/lora.txt "$@"
compile xgboost requirements/xgboost.in requirements/build.in -c requirements/lora.txt "$@"
compile nvflare requirements/nvflare.in requirements/build.in -c requirements/torch.txt -c requirements/bench.txt "$@"
compile pfl requirements/pfl.in requirements/build.in -c <(grep -E "^(torch|numpy)==" requirements/torch.txt | tr -d "\\\\") "$@"
compile real-tables requirements/real-tables.in requirements/build.in -c requirements/torch.txt -c requirements/xgboost.txt "$@"
compile real-models requirements/real-models.in requirements/build.in -c requirements/lora.txt -c requirements/real-tables.txt "$@"
compile fuzz requirements/fuzz.in requirements/build.in -c requirements/dev.txt "$@"
compile mutants requirements/mutants.in requirements/build.in -c requirements/dev.txt "$@"
# The S3 server of the tests needs an older python-dateutil than the Kubernetes client does.
compile s3-server requirements/s3-server.in requirements/build.in "$@"
compile model-clients requirements/model-clients.in requirements/build.in "$@"
compile mlflow-server requirements/mlflow-server.in requirements/build.in "$@"
compile docs requirements/docs.in requirements/build.in "$@"
