"""The README's two commands install a hub on kind: Podman builds, and the node pulls from a real registry.

No public registry is asked. A minimal Debian with Python stands in for the Dockerfile's base image.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.system.version import VERSION
from hanse.installation.distribution import cache
from hanse.installation.distribution.images.targets import ENVIRONMENT
from hanse.simulation.lab import hosttools, interface, programs, releases
from hanse.simulation.lab.bare import inside
from tests.cluster import engine, labs, recipe_tools
from tests.cluster.manual import ROOT, Shell
from tests.cluster.on_kind.conftest import LAB
from tests.fakes import ports
from tools import conda

pytestmark = [pytest.mark.full, pytest.mark.timeout(5400)]

tools = recipe_tools.tools

BASE_IMAGE = "docker.io/library/python:3.11-slim-bookworm"
PODMAN = releases.HostTools("podman", ("podman", "conmon"))
STORAGE = recipe_tools.CACHE / "podman"
"""Layers stay there for a week, so that a second run does not install the same packages again."""
RUNTIME = Path("/run/hanse-tests-podman")


@pytest.fixture
def with_podman(tools: dict[str, Path], tmp_path: Path) -> dict[str, str]:
    """The variables of a shell with a Podman that has its own storage, and the base image."""
    with cache.locked(recipe_tools.CACHE, "tools", print):
        unpacked = hosttools.unpack([PODMAN], recipe_tools.CACHE, print)
    runc = programs.ensure(programs.quickest_minor(), print).path("runc")
    files = {
        "containers.conf": '[containers]\nnetns = "host"\ndefault_ulimits = []\n',
        "registries.conf": '[[registry]]\nlocation = "localhost"\ninsecure = true\n',
        "home/.config/containers/policy.json": '{"default": [{"type": "insecureAcceptAnything"}]}',
        "base/Dockerfile": recipe_tools.PYTHON_BASE,
        "base/roots.crt": Path(ENVIRONMENT["SSL_CERT_FILE"]).read_text(),
        "bin/podman": f"""#!/bin/sh
            export HOME={tmp_path}/home CONTAINERS_CONF={tmp_path}/containers.conf
            export CONTAINERS_REGISTRIES_CONF={tmp_path}/registries.conf
            [ "$1" != build ] || set -- "$@" --network host
            exec {unpacked["podman"]} --root {STORAGE}/root --runroot {RUNTIME}/run \\
                --storage-driver overlay --cgroup-manager cgroupfs --events-backend none --runtime {runc} \\
                --conmon {unpacked["conmon"]} --tmpdir {RUNTIME}/tmp \\
                --network-config-dir {tmp_path}/networks "$@"
        """,
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "bin/podman").chmod(0o755)
    variables = {
        **os.environ,
        "PATH": f"{tmp_path}/bin:{os.environ['PATH']}",
        "DOCKER_HOST": "unix:///absent",
    }
    shell = Shell(tmp_path, variables)
    shell.type(f"""
        podman image prune --all --force --filter until=168h
        podman pull docker-archive:{recipe_tools.debian(tools["mmdebstrap"], tmp_path)}
        podman build --pull-never --tag {BASE_IMAGE} base
    """)
    return variables


@contextlib.contextmanager
def running(*command: object) -> Iterator[None]:
    with subprocess.Popen(list(map(str, command)), stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.mark.usefixtures("empty_clusters")
@pytest.mark.promise("Two commands install a hub")
def test_two_commands_install_a_hub_on_kind(
    with_podman: dict[str, str], kubectl: Path, tmp_path: Path, docker: engine.Engine
) -> None:
    port = ports.reserve()
    build, install = (
        line.replace("YOUR.REGISTRY", f"localhost:{port}")
        for line in re.findall(r"(?m)^    (make \w+ REGISTRY=.*)$", (ROOT / "README.md").read_text())
    )
    clone = tmp_path / "clone"
    subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
    # Below another make, make would print its directory before the JSON.
    for name in ("PYTHONPATH", "MAKELEVEL", "MAKEFLAGS"):
        with_podman.pop(name, None)
    if not docker.enter:
        pytest.skip("the registry is wired to the tests' own Docker")
    # The registry is beside the node. Both this machine and the node reach it as `localhost`.
    registry = running(*docker.enter, conda.program("crane"), "registry", "serve", f"--address=:{port}")
    forwarder, port_file = Path(inside.__file__).with_name("forward.py"), tmp_path / "port"
    forwarding = running(sys.executable, forwarder, docker.network, "127.0.0.1", port, port, port_file)
    with registry, forwarding:
        labs.wait_for(port_file.exists, "the way to the registry")
        pushed = Shell(clone, with_podman).type(build)
        assert f"Next: {install}" in pushed

        variables = with_podman | docker.environment | {"HANSE_LAB": LAB}
        variables["PATH"] = f"{clone}/.venv/bin:{docker.environment['PATH']}:{kubectl.parent}"
        operator = Shell(clone, variables, docker.enter)
        for cluster in ("zurich", "hub"):
            operator.type(f"""
                export KUBECONFIG=$(hanse lab kubeconfig {cluster})
                node=$(kubectl get nodes -o jsonpath='{{.items[0].metadata.name}}')
                gateway=$(docker exec $node ip route show default | cut -d' ' -f3)
                docker exec --detach $node socat TCP-LISTEN:{port},fork,reuseaddr TCP:$gateway:{port}
            """)
        installed = operator.type(f"{install} ARGS='--node-port {interface.HUB_NODE_PORT}'")
        print(installed)
        assert f"the hub runs Hanse {VERSION}, and edges reach it at" in installed
        hub = json.loads(operator.type("make install ARGS='-o json'"))["hub"]
        assert hub.endswith(f":{interface.HUB_NODE_PORT}")
        invitation = operator.type("hanse token create --cluster zurich --approve")
        assert f"hanse join {hub} " in invitation and f"--registry localhost:{port}/hanse" in invitation

        # Both nodes have images of this version before the code changes.
        at_edge = '--kubeconfig "$(hanse lab kubeconfig zurich)"'
        operator.type(f"{re.search(r'hanse join .* --apply', invitation)[0]} {at_edge}")
        (clone / "federation" / "changed.py").write_text("print('the changed code')\n")
        Shell(clone, with_podman).type(build)
        upgraded = operator.type("make install 2>&1")
        advised = re.search(r"(hanse join --image-tag [^`]*)`", " ".join(upgraded.split()))[1]
        operator.type(f"{advised} {at_edge}")
        for place, program in (("-n hanse-system", "coordinator"), (f"-n hanse {at_edge}", "agent")):
            command = f"kubectl {place} exec deploy/hanse-{program} -- python3 -m federation.changed"
            repeated = f"timeout 300 sh -c 'until {command}; do sleep 2; done'"  # it may choose an ending pod
            assert "the changed code" in operator.type(repeated)
