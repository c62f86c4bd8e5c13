"""Labs of kind: the commands that would run, the files that would be written, and the provider over both.

Docker and kind are small programs here that note how they were called and answer as the real ones do.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from hanse.cli import root
from hanse.cli.common import output
from hanse.cli.simulation import lab as command
from hanse.installation.distribution import images
from hanse.simulation.lab import interface, machine, releases
from hanse.simulation.lab.kind import Kind, commands, missing, requirements
from tests.fakes import waiting

HOSPITALS = Path(__file__).parents[5] / "simulations" / "hospitals"
PLAN = interface.LabSpec("try", ("edge-1", "edge-2"), "1.36")


# --- commands and files ----------------------------------------------------------------------


def test_only_the_hub_publishes_anything_and_only_its_door() -> None:
    """The hub's door is at its network's gateway. Edges have no published port."""
    hub = yaml.safe_load(commands.cluster_config("hub", "172.18.0.1"))
    assert hub["nodes"] == [
        {
            "role": "control-plane",
            "extraPortMappings": [
                {"containerPort": 30443, "hostPort": 30443, "listenAddress": "172.18.0.1", "protocol": "TCP"}
            ],
        }
    ]
    edge = yaml.safe_load(commands.cluster_config("edge-1", "172.18.0.1"))
    assert edge["nodes"] == [{"role": "control-plane"}]
    for config in (hub, edge):
        assert config["networking"]["apiServerAddress"] == "127.0.0.1"
        assert (config["kind"], config["apiVersion"]) == ("Cluster", "kind.x-k8s.io/v1alpha4")


def test_every_supported_minor_has_a_node_image_by_digest() -> None:
    """The two newest minors of the bare lab, each pinned."""
    assert set(commands.NODE_IMAGES) == set(releases.KUBERNETES) - {releases.READY_MADE}
    for minor, image in commands.NODE_IMAGES.items():
        assert image.startswith(f"kindest/node:v{minor}.")
        assert len(image.rpartition("@sha256:")[2]) == 64
    with pytest.raises(interface.LabError, match=r"no node image for Kubernetes 1\.20"):
        commands.node_image("1.20")


def test_long_names_are_shortened_and_stay_apart() -> None:
    """Kind takes 50 characters, and a lab and an edge may have 30 each."""
    names = {commands.cluster_name("l" * 30, f"{'e' * 28}{number}") for number in range(9)}
    assert len(names) == 9
    assert all(len(name) <= 50 and not name.endswith("-") for name in names)
    assert commands.cluster_name("try", "hub") == "hanse-try-hub"


def test_the_gateway_is_the_ipv4_one() -> None:
    """Docker may list an IPv6 pool first."""
    pools = [
        {"Subnet": "fc00::/64", "Gateway": "fc00::1"},
        {"Subnet": "172.20.0.0/16", "Gateway": "172.20.0.1"},
    ]
    assert commands.gateway(json.dumps([{"IPAM": {"Config": pools}}])) == "172.20.0.1"
    with pytest.raises(interface.LabFailed, match="no IPv4 gateway"):
        commands.gateway(json.dumps([{"IPAM": {"Config": None}}]))


def test_a_cut_leaves_the_way_to_the_api_server() -> None:
    """Pods lose all connections to the outside, and the node loses the hub. kubectl on this machine still
    works.
    """
    argvs = [
        command.argv[3:] for command in commands.cut("try", "edge-1", "172.18.0.1") if not command.may_fail
    ]
    assert [argv[:5] for argv in argvs] == [
        ("iptables", "-I", "FORWARD", "-o", "eth0"),
        ("iptables", "-I", "FORWARD", "-i", "eth0"),
        ("iptables", "-I", "OUTPUT", "-d", "172.18.0.1"),
    ]
    assert not any("INPUT" in argv for argv in argvs)


@pytest.mark.parametrize(
    ("rules", "queue", "want"),
    [
        ("-P FORWARD ACCEPT", "qdisc noqueue 0: root refcnt 2", "open"),
        ("-A FORWARD -o eth0 -m comment --comment hanse-lab-cut -j DROP", "", "cut"),
        ("", "qdisc tbf 8001: root refcnt 2 rate 8Mbit burst 32Kb lat 200ms", "limited to 8 Mbit/s"),
        ("", "qdisc tbf 8001: root refcnt 2 rate 500Kbit burst 32Kb lat 200ms", "limited to 0.5 Mbit/s"),
        ("", "qdisc tbf 8001: root refcnt 2 rate 1500Kbit burst 32Kb lat 200ms", "limited to 1.5 Mbit/s"),
    ],
)
def test_a_link_is_described_from_what_the_node_says(rules: str, queue: str, want: str) -> None:
    """In the words of the bare lab."""
    assert commands.link_state(rules, queue) == want


SINCE = "2026-12-22T16:00:00"


@pytest.mark.parametrize(
    ("condition", "want"),
    [
        ({"status": "True", "lastHeartbeatTime": "2026-12-22T16:00:09Z"}, ""),
        (
            {"status": "False", "lastHeartbeatTime": "2026-12-22T16:00:09Z", "message": "no network"},
            "no network",
        ),
        (
            {"status": "True", "lastHeartbeatTime": "2026-12-22T15:59:50Z"},
            "the node has not said yet whether it is ready",
        ),
    ],
    ids=["ready", "not ready", "it was ready before it was stopped"],
)
def test_a_node_says_whether_it_is_ready(condition: dict[str, str], want: str) -> None:
    """And why it is not. What it said before its last start does not count."""
    status = {"nodeInfo": {"kubeletVersion": "v1.36.1"}, "conditions": [{"type": "Ready", **condition}]}
    assert commands.node_state(json.dumps({"items": [{"status": status}]}), SINCE) == ("v1.36.1", want)
    assert commands.node_state('{"items": []}', SINCE) == ("", "the cluster has no node")


def test_the_reason_of_a_failure_is_not_the_end_of_a_stack_trace() -> None:
    """kind prints its own error first, then kubeadm's output, which ends with a stack trace."""
    printed = """Creating cluster "hanse-try-hub" ...
ERROR: failed to create cluster: failed to init node with kubeadm: exit status 1

Command Output: I1222 12:00:00.000000     123 initconfiguration.go:261] loading configuration
error: error execution phase wait-control-plane: the API server is not healthy after 4m0s
k8s.io/kubernetes/cmd/kubeadm/app/cmd/phases/workflow.(*Runner).Run.func1
\t/src/cmd/kubeadm/app/cmd/phases/workflow/runner.go:262
"""
    assert commands.reason(printed) == (
        "failed to create cluster: failed to init node with kubeadm: exit status 1; "
        "error execution phase wait-control-plane: the API server is not healthy after 4m0s"
    )
    assert commands.reason("one\ntwo\n") == "two"


# --- the provider ----------------------------------------------------------------------

DOCKER = r"""#!/bin/sh
echo "docker $*" >> "$CALLS"
case "$1 $2" in
  "info "*) [ -e "$WORLD/off" ] && exit 1
    case "$3" in *OperatingSystem*) cat "$WORLD/system" ;; *json*) cat "$WORLD/info" ;;
      *) echo "28.2.2 $OPTIONS" ;; esac ;;
  "version ") echo "Server: ${ENGINE:-Docker Engine}" ;;
  "inspect "*) [ -e "$WORLD/stopped" ] && running=false || running=true
    echo "{\"Running\": $running, \"StartedAt\": \"2026-12-22T16:00:00.5Z\"}" ;;
  "start "*) rm -f "$WORLD/stopped" ;;
  "network ls") ls "$WORLD/networks" ;;
  "network create") for last; do :; done; touch "$WORLD/networks/$last"; echo id ;;
  "network inspect") [ -e "$WORLD/networks/$3" ] || { echo "Error: No such network: $3" >&2; exit 1; }
    echo '[{"IPAM": {"Config": [{"Gateway": "172.19.0.1"}]}}]' ;;
  "network rm") rm "$WORLD/networks/$3" ;;
  "exec "*) case "$*" in
    *kubectl*) [ -e "$WORLD/unready" ] && ready=False || ready=True
      echo '{"items": [{"status": {"nodeInfo": {"kubeletVersion": "v1.36.1"},'
      echo '"conditions": [{"type": "Ready",'
      echo "\"lastHeartbeatTime\": \"2026-12-22T16:00:09Z\", \"status\": \"$ready\","
      echo '"message": "network plugin is not ready"}]}}]}' ;;
    "exec -i "*) shift 3; exec "$@" ;;
    *getent*) echo "192.168.65.254  STREAM host.docker.internal" ;;
    *"qdisc add"*) [ ! -e "$WORLD/no-police" ] || { echo "qdisc kind is unknown" >&2; exit 2; } ;;
    *"iptables -D"*|*"qdisc del"*) echo "no such rule" >&2; exit 1 ;;
    *"qdisc show"*) echo "qdisc noqueue 0: root" ;;
    esac ;;
  "build "*) [ ! -e "$WORLD/offline" ] || { echo "no way to the registry" >&2; exit 1; } ;;
  "save "*) : > "$3" ;;
esac
"""
KIND = """#!/bin/sh
echo "kind $* [$KIND_EXPERIMENTAL_DOCKER_NETWORK]" >> "$CALLS"
case "$1 $2" in
  "version ") cat "$WORLD/version" ;;
  "get clusters") ls "$WORLD/clusters" ;;
  "create cluster")
    [ -e "$WORLD/broken" ] && { printf "ERROR: failed to create: no space\\ntrace\\n" >&2; exit 1; }
    touch "$WORLD/clusters/$4"
    [ -e "$WORLD/slow" ] && { echo "waits $$" >> "$CALLS"; exec sleep 3600; }
    while [ $# -gt 1 ]; do [ "$1" = --kubeconfig ] && echo config > "$2"; shift; done ;;
  "delete cluster") rm "$WORLD/clusters/$4" ;;
esac
exit 0
"""


class World:
    """What the two programs know, and how they were called."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @property
    def clusters(self) -> list[str]:
        return sorted(path.name for path in (self.directory / "clusters").iterdir())

    @property
    def networks(self) -> list[str]:
        return sorted(path.name for path in (self.directory / "networks").iterdir())

    def describe_engine(self, **changes: object) -> None:
        info = {"KernelVersion": "linuxkit", "CgroupVersion": "2", "MemTotal": 2**34, "DockerRootDir": "/var"}
        (self.directory / "info").write_text(json.dumps(info | changes))

    def calls(self, beginning: str) -> list[str]:
        lines = (self.directory / "calls").read_text().splitlines()
        return sorted(line for line in lines if line.startswith(beginning))


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    directory = tmp_path / "world"
    for name in ("bin", "clusters", "networks"):
        (directory / name).mkdir(parents=True)
    (directory / "system").write_text("Fedora Linux 43\n")
    (directory / "version").write_text("kind v0.33.0 go1.26.8 linux/amd64\n")
    for name, text in (("docker", DOCKER), ("kind", KIND)):
        program = directory / "bin" / name
        program.write_text(text)
        program.chmod(program.stat().st_mode | stat.S_IXUSR)
    for name in ("bash", "cat", "ls", "mkdir", "rm", "sh", "sleep", "tar", "touch"):
        (directory / "bin" / name).symlink_to(str(shutil.which(name)))
    monkeypatch.setenv("PATH", str(directory / "bin"))  # nothing else, as on Fedora and macOS
    monkeypatch.setenv("CALLS", str(directory / "calls"))
    monkeypatch.setenv("WORLD", str(directory))
    monkeypatch.setattr(requirements, "DISK_GIB_OF_IMAGES", 0)
    monkeypatch.setattr(requirements, "DISK_GIB_PER_CLUSTER", 0)
    World(directory).describe_engine()
    return World(directory)


def quiet(_cluster: str, _text: str) -> None:
    """No progress."""


@pytest.fixture
def lab(world: World, tmp_path: Path) -> Kind:
    """Give a lab that is up, with a hub and two edges."""
    kind_lab = Kind("try", tmp_path / "state")
    kind_lab.up(PLAN, quiet)
    return kind_lab


def test_up_makes_every_cluster_in_its_network_and_status_shows_them(world: World, lab: Kind) -> None:
    """A hub and two edges; the hub's address is the same for all edges."""
    names = ["hanse-try-edge-1", "hanse-try-edge-2", "hanse-try-hub"]
    assert world.clusters == world.networks == names
    assert all(line.endswith(f"[{line.split()[4]}]") for line in world.calls("kind create"))
    status = lab.status()
    assert status is not None
    assert status.ready
    assert status.hub_address == lab.hub_address == "172.19.0.1"
    assert [(cluster.name, cluster.version, cluster.link) for cluster in status.clusters] == [
        ("hub", "v1.36.1", ""), ("edge-1", "v1.36.1", "open"), ("edge-2", "v1.36.1", "open"),
    ]  # fmt: skip
    assert lab.kubeconfig("edge-2").stat().st_mode & 0o077 == 0


@pytest.mark.slow
@pytest.mark.process
@pytest.mark.parametrize(("condition", "call"), [("slow", "waits"), ("unready", "docker exec")])
def test_up_ends_at_sigterm_with_its_commands(
    world: World, tmp_path: Path, condition: str, call: str
) -> None:
    (world.directory / condition).touch()
    (world.directory / "calls").touch()
    argv = [sys.executable, "-m", "hanse.cli.main", "lab", "up", "--provider", "kind"]
    variables = os.environ | {"XDG_STATE_HOME": str(tmp_path)}
    with subprocess.Popen(argv, env=variables, stderr=subprocess.PIPE, text=True) as process:
        try:
            waiting.until(lambda: world.calls(call) or process.poll() is not None, lambda: call)
            process.terminate()
            _, stderr = process.communicate()
        finally:
            process.kill()
    assert stderr.endswith("lab down` removes what was created\n")
    assert process.returncode == output.INTERRUPTED
    for line in world.calls("waits"):
        with pytest.raises(ProcessLookupError):
            os.kill(int(line.split()[1]), 0)


def test_the_node_of_the_hub_has_the_address_for_invitations(world: World, lab: Kind) -> None:
    (call,) = (line for line in world.calls("docker exec -i hanse-try-hub-") if " annotate " in line)
    assert call.endswith(" hanse.dev/external-address=172.19.0.1")


def test_up_again_makes_only_what_is_missing(world: World, lab: Kind) -> None:
    """A cluster that was deleted by hand is created again. The others do not change."""
    (world.directory / "clusters" / "hanse-try-edge-1").unlink()
    lab.up(PLAN, quiet)
    created = [line.split()[4] for line in world.calls("kind create")]
    assert created == ["hanse-try-edge-1", "hanse-try-edge-1", "hanse-try-edge-2", "hanse-try-hub"]


def test_up_starts_a_node_that_was_stopped(world: World, lab: Kind) -> None:
    """As all are after a restart of the machine. Until then, status says what to do."""
    (world.directory / "stopped").touch()
    stopped = lab.status()
    assert stopped is not None
    assert {(cluster.ready, cluster.problem) for cluster in stopped.clusters} == {
        (False, "its node is stopped; `hanse lab up` starts it")
    }
    lab.up(PLAN, quiet)
    assert world.calls("docker start") == [f"docker start {name}-control-plane" for name in world.clusters]
    revived = lab.status()
    assert revived is not None
    assert revived.ready


def test_up_without_options_takes_the_lab_as_it_is(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a restart of the machine the user need not remember the number of edges."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    for options in (("--provider", "kind", "--edges", "1", "--kubernetes", "1.36"), ()):
        done = CliRunner().invoke(command.app, ["up", "--name", "try", "-o", "json", *options])
        assert done.exit_code == 0, done.output
        assert [cluster["name"] for cluster in json.loads(done.stdout)["clusters"]] == ["hub", "edge-1"]


def test_up_fails_when_a_node_does_not_become_ready(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """kind itself only prints a warning."""
    monkeypatch.setattr(interface, "READY_TIMEOUT_SECONDS", 0.0)
    (world.directory / "unready").touch()
    lab = Kind("try", tmp_path / "state")
    with pytest.raises(
        interface.LabFailed, match="is not ready: network plugin is not ready; its logs are in"
    ):
        lab.up(PLAN, quiet)
    status = lab.status()
    assert status is not None
    assert status.phase is interface.Phase.STARTING


def test_what_kind_says_of_a_failure_is_kept(world: World, tmp_path: Path) -> None:
    """The message has the error, and a file all else."""
    (world.directory / "broken").touch()
    with pytest.raises(interface.LabFailed, match="failed to create: no space; its logs are in") as raised:
        Kind("try", tmp_path / "state").up(PLAN, quiet)
    assert raised.value.logs is not None
    assert "trace" in (raised.value.logs / "kind.log").read_text()


@pytest.mark.slow
def test_a_simulation_keeps_the_logs_of_a_cluster_that_does_not_start(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The lab is removed, and its logs with it."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    (world.directory / "broken").touch()
    arguments = ["simulate", str(HOSPITALS), "--on", "kind", "--keep", str(tmp_path / "run")]
    done = CliRunner().invoke(root.app, arguments)
    assert f"failed to create: no space; its logs are in {tmp_path / 'run/logs'}" in done.output
    assert "trace" in (tmp_path / "run/logs/lab.kind.log").read_text()
    assert (world.clusters, world.networks) == ([], [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "sentence"),
    [
        ("images", "no way to the registry"),
        ("version", "no node image for Kubernetes 1.20"),
        ("app", "a ConfigMap holds"),
    ],
)
def test_a_simulation_refuses_before_it_creates_a_cluster(
    fault: str, sentence: str, world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only the images can fail after work was done."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    (world.directory / "offline").touch()
    scenario = shutil.copytree(HOSPITALS, tmp_path / "hospitals")
    if fault == "app":
        (scenario / "app" / "heart" / "large.py").write_text(f'"{os.urandom(1_200_000).hex()}"')
    version = ["--kubernetes", "1.20"] if fault == "version" else []
    arguments = ["simulate", str(scenario), "--on", "kind", *version, "--keep", str(tmp_path / "run")]
    done = CliRunner().invoke(root.app, arguments)
    assert sentence in " ".join(done.output.split())
    assert world.calls("kind create") == world.calls("docker network create") == []
    assert bool(world.calls("docker build")) == (fault == "images")


def test_the_node_image_can_be_named(world: World, tmp_path: Path) -> None:
    """For a mirror. A cluster that is made again later has the same."""
    lab = Kind("try", tmp_path / "state")
    lab.up(interface.LabSpec(PLAN.name, PLAN.edges, PLAN.kubernetes, "mirror.example/node:1"), quiet)
    (world.directory / "clusters" / "hanse-try-edge-1").unlink()
    lab.up(PLAN, quiet)
    assert len(world.calls("kind create")) == 4
    assert all(" --image mirror.example/node:1 " in line for line in world.calls("kind create"))


def test_with_docker_desktop_the_door_is_at_an_address_that_the_machine_has(
    world: World, tmp_path: Path
) -> None:
    """The networks' gateways are in Docker's virtual machine, where nothing can be published."""
    (world.directory / "system").write_text("Docker Desktop\n")
    lab = Kind("try", tmp_path / "state")
    lab.up(PLAN, quiet)
    hub = yaml.safe_load((tmp_path / "state/try/kind-hub.yaml").read_text())
    assert hub["nodes"][0]["extraPortMappings"][0]["listenAddress"] == "127.0.0.1"
    assert lab.hub_address == "192.168.65.254"


def test_down_leaves_nothing_of_the_lab_and_all_of_others(world: World, lab: Kind) -> None:
    """A second `down` finds nothing to do."""
    (world.directory / "clusters" / "kind").touch()
    assert lab.down(quiet)
    assert (world.clusters, world.networks) == (["kind"], [])
    assert lab.status() is None
    assert not lab.down(quiet)


def test_down_says_what_it_removes(world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Before it does so: data in these clusters are gone with them."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "home"))
    Kind("try").up(PLAN, quiet)
    took_down = CliRunner().invoke(root.app, ["lab", "down", "--name", "try"])
    assert took_down.exit_code == 0, took_down.output
    expected = "try: removing the clusters hub, edge-1, edge-2 and everything stored in them"
    assert expected in " ".join(took_down.stderr.split())
    assert took_down.stdout == "lab try is gone\n"


def test_down_cleans_up_after_an_up_that_failed(world: World, tmp_path: Path) -> None:
    """Even when the record is lost: Docker's networks say what belongs to the lab."""
    (world.directory / "broken").touch()
    with pytest.raises(interface.LabFailed, match="no space"):
        Kind("try", tmp_path / "state").up(PLAN, quiet)
    assert world.networks
    assert Kind("try", tmp_path / "elsewhere").down(quiet)
    assert world.networks == []


def test_another_plan_needs_another_name(lab: Kind) -> None:
    """An existing lab is not changed, because it may be in use."""
    with pytest.raises(interface.LabError, match="take another --name"):
        lab.up(interface.LabSpec("try", ("edge-1",), "1.36"), quiet)


def test_links_are_cut_limited_and_restored(world: World, lab: Kind) -> None:
    """Inside the edge's node; the hub has no link."""
    lab.cut("edge-1")
    lab.limit("edge-1", 8)
    lab.restore("edge-1")
    node = "docker exec hanse-try-edge-1-control-plane"
    assert len(world.calls(f"{node} iptables -I")) == 3
    assert len(world.calls(f"{node} tc qdisc replace")) == 1
    with pytest.raises(interface.LabError, match="the hub has no link"):
        lab.cut("hub")
    with pytest.raises(interface.LabError, match="has no cluster edge-7; it has hub, edge-1, edge-2"):
        lab.cut("edge-7")


def test_a_limit_that_fails_leaves_no_half(world: World, lab: Kind) -> None:
    """A kernel may lack what holds the way in."""
    (world.directory / "no-police").touch()
    with pytest.raises(interface.LabFailed, match="qdisc kind is unknown"):
        lab.limit("edge-1", 8)
    last = (world.directory / "calls").read_text().splitlines()[-2:]
    assert [line.partition(" tc ")[2] for line in last] == [
        "qdisc del dev eth0 root", "qdisc del dev eth0 ingress",
    ]  # fmt: skip


def test_files_are_placed_through_the_node_itself(lab: Kind, tmp_path: Path) -> None:
    """Also below what is mounted there. A file keeps its name's path, and every user can read it."""
    source = tmp_path / "source"
    (source / "inner").mkdir(parents=True)
    (source / "inner" / "data.csv").write_text("1")
    (source / "inner" / "data.csv").chmod(0o600)
    node = tmp_path / "node"
    lab.place("edge-1", source, f"{node}/all")
    lab.place("edge-1", source / "inner" / "data.csv", f"{node}/one/a.csv")
    for placed in (node / "all/inner/data.csv", node / "one/a.csv"):
        assert (placed.read_text(), placed.stat().st_mode & 0o777) == ("1", 0o644)


def test_a_machine_without_debian_builds_the_images_with_docker(world: World, tmp_path: Path) -> None:
    """Each target of the Dockerfile, under the name that pods use, in one archive."""
    archive, names = images.ready(
        ["coordinator", "client"], lambda _: None, variables={"XDG_CACHE_HOME": str(tmp_path)}
    )
    assert archive.is_file()
    assert [line.split()[5] for line in world.calls("docker build")] == ["client", "coordinator"]
    assert names["client"].startswith("localhost/hanse/client:")
    assert world.calls("docker save")[0].endswith(f" {names['coordinator']} {names['client']}")


@pytest.mark.parametrize("python", ["3.10.6-1~22.04", "3.15.2-1"])
def test_docker_builds_the_images_where_the_packages_have_another_python(
    python: str, world: World, tmp_path: Path
) -> None:
    """Ubuntu 22.04 is common in WSL. Without Docker, a sentence says so before any download."""
    for name in ("apt-get", "apt-cache", "dpkg-deb"):
        (world.directory / "bin" / name).write_text(f"#!/bin/sh\necho 'Version: {python}'\n")
        (world.directory / "bin" / name).chmod(0o755)
    variables = {"XDG_CACHE_HOME": str(tmp_path)}
    images.ready(["client"], lambda _: None, variables=variables)
    assert len(world.calls("docker build")) == 1
    (world.directory / "bin" / "docker").unlink()
    with pytest.raises(images.ImagesMissing, match=rf"have Python {python[:4]}, not 3\.11 to 3\.14"):
        images.ready(["client"], lambda _: None, variables=variables)


def test_docker_adds_models_to_the_images_with_transformers(world: World, tmp_path: Path) -> None:
    """The image keeps its name."""
    model = tmp_path / "models--org--name"
    (model / "snapshots").mkdir(parents=True)
    targets = ["client", "client-transformers"]
    _, names = images.ready(
        targets, lambda _: None, models=[model], variables={"XDG_CACHE_HOME": str(tmp_path)}
    )
    built = [line.split()[line.split().index("--tag") + 1] for line in world.calls("docker build")]
    assert sorted(built) == sorted([*names.values(), names["client-transformers"]])


def test_a_machine_with_docker_needs_no_programs_of_the_bare_lab(world: World, tmp_path: Path) -> None:
    """`hanse doctor` does not ask for them: macOS cannot have them."""
    checks = machine.run_checks({"XDG_CACHE_HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path)})
    assert "programs" not in [check.name for check in checks]
    assert [check.passed for check in checks if check.name == "lab"] == [True]


def test_images_are_loaded_into_the_clusters_that_are_named(world: World, lab: Kind) -> None:
    """All archives at once."""
    lab.load([Path("/a.tar"), Path("/b.tar")], ["edge-1", "edge-2"])
    assert world.calls("kind load") == [
        f"kind load image-archive /a.tar /b.tar --name hanse-try-{edge} []" for edge in ("edge-1", "edge-2")
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["up --edges 1 --load"], {"hub": "coordinator", "edge-1": "client+edge-agent"}),
        (["up --edges 1", "load"], dict.fromkeys(("hub", "edge-1"), "client+coordinator+edge-agent")),
        (["up --edges 1", "load --cluster hub"], {"hub": "client+coordinator+edge-agent"}),
        (["up --edges 0 --load"], {"hub": "client+coordinator+edge-agent"}),
    ],
)
def test_each_cluster_gets_the_images_that_it_runs(
    world: World, tmp_path: Path, lines: list[str], expected: dict[str, str]
) -> None:
    variables = {"XDG_CACHE_HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path), "HANSE_LAB": "try"}
    for line in lines:
        result = CliRunner().invoke(root.app, ["lab", *line.split()], env=variables)
        assert result.exit_code == 0, result.output
    loads = [call.split() for call in world.calls("kind load")]
    assert {words[5].removeprefix("hanse-try-"): words[3].split(".")[-2] for words in loads} == expected


def test_what_is_missing_is_said(world: World, tmp_path: Path) -> None:
    """No Docker, no daemon, no kind: each in its own words; and nothing where all is there."""
    assert missing() == ""
    (world.directory / "version").write_text("kind v0.31.0 go1.25.1 linux/amd64")
    assert (
        missing() == "a lab of kind needs kind 0.33 or newer, and this is kind v0.31.0 go1.25.1 linux/amd64"
    )
    (world.directory / "off").touch()
    assert "its daemon cannot be reached" in missing()
    with pytest.raises(interface.LabError, match="daemon cannot be reached"):
        Kind("try", tmp_path / "state").up(PLAN, quiet)
    (world.directory / "bin" / "kind").unlink()
    assert "needs the program kind" in missing()
    (world.directory / "bin" / "docker").unlink()
    assert "needs the program docker" in missing()


def test_rootless_docker_and_podman_are_named(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Linux")
    monkeypatch.setenv("OPTIONS", "[name=seccomp,profile=builtin name=rootless name=cgroupns]")
    assert "rootless Docker cannot publish" in missing()
    monkeypatch.setenv("ENGINE", "Podman Engine")  # its socket, behind Docker's command
    assert "this machine has Podman" in missing()
    (world.directory / "off").touch()  # the package podman-docker knows no ServerVersion
    assert "this machine has Podman" in missing()
    (world.directory / "bin" / "docker").rename(world.directory / "bin" / "podman")
    assert "this machine has Podman" in missing()


@pytest.mark.slow
def test_docker_builds_the_images_on_ubuntu_and_its_packages_only_if_that_fails(
    world: World, tmp_path: Path
) -> None:
    for name in ("apt-get", "apt-cache", "dpkg-deb"):
        (world.directory / "bin" / name).write_text("#!/bin/sh\necho 'Version: 3.12.3-0ubuntu2'\n")
        (world.directory / "bin" / name).chmod(0o755)
    variables, lines = {"XDG_CACHE_HOME": str(tmp_path)}, []
    images.ready(["client"], lines.append, variables=variables)
    assert len(world.calls("docker build")) == 1
    (world.directory / "offline").touch()
    with pytest.raises(images.ImagesMissing, match=r"package sources|run on Linux"):
        images.ready(["client"], lines.append, variables=variables)
    assert "no way to the registry; building from this machine's packages instead" in lines[-1]


def test_each_lack_of_the_machine_is_named_before_anything_is_built(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "limit").write_text("128")
    monkeypatch.setattr(requirements, "INOTIFY_LIMIT", tmp_path / "limit")
    monkeypatch.setattr(requirements, "DISK_GIB_OF_IMAGES", 2**30)
    world.describe_engine(KernelVersion=platform.release(), CgroupVersion="1", MemTotal=3 * 2**30)
    variables = {"XDG_CACHE_HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path)}
    for line in ("lab up --edges 2", "lab up --load", "doctor"):
        printed = " ".join(CliRunner().invoke(root.app, line.split(), env=variables).output.split())
        for remedy in ("max_user_instances=512", "update-grub", "--edges 1", "docker builder prune"):
            assert remedy in printed, line
    assert not world.calls("docker build") and not world.networks

    (tmp_path / "limit").write_text("512")
    monkeypatch.setattr(requirements, "DISK_GIB_OF_IMAGES", 0)
    with_own_image = ["lab", "up", "--edges", "1", "--node-image", "for-cgroup-v1"]
    assert CliRunner().invoke(root.app, with_own_image, env=variables).exit_code == 0


def test_an_estimated_lack_only_warns(world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "limit").write_text("128")
    monkeypatch.setattr(requirements, "INOTIFY_LIMIT", tmp_path / "limit")
    world.describe_engine(KernelVersion=platform.release(), MemTotal=3 * 2**30)
    variables = {"XDG_CACHE_HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path)}
    result = CliRunner().invoke(root.app, ["lab", "up", "--edges", "2"], env=variables)
    assert result.exit_code == 0, result.output
    assert "max_user_instances=512" in result.output and "memory" in result.output
