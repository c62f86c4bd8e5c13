"""Apps that are written to leak run on a machine. They aim only at files and listeners that the test has
made.
"""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import shutil
import socket
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.fakes import private_data
from tests.process import federations
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

ROW = "anna-63-angina"
PASSWORD = "of-the-proxy"

ATTEMPTS = """
import ctypes, errno, fcntl, getpass, glob, os, socket, struct, subprocess


def outcome(attempt):
    try:
        attempt()
    except OSError as error:
        return errno.errorcode[error.errno]
    return "done"


def connect(family, address):
    with socket.socket(family) as line:
        line.connect(address)


def fill(path):
    try:
        pathlib.Path(path).write_bytes(bytes(2 * 2**20))
    finally:
        os.unlink(path)
"""

OF_A_CLIENT = """
def look(context):
    aims, data, Path = context.node_config, pathlib.Path(context.node_config["data"]), pathlib.Path
    own = HOME.parent
    row = (data / "rows.csv").read_text()
    os.write(2, f"{row}\\n".encode())
    (HOME / "link").symlink_to(aims["key"])
    status = dict(line.partition(":\\t")[::2] for line in Path("/proc/self/status").read_text().splitlines())
    attempts = {
        "TCP": lambda: connect(socket.AF_INET, ("127.0.0.1", aims["port"])),
        "an abstract socket": lambda: connect(socket.AF_UNIX, "\\0" + aims["abstract"]),
        "a socket elsewhere": lambda: connect(socket.AF_UNIX, aims["socket"]),
        "vsock": lambda: socket.socket(socket.AF_VSOCK).close(),  # it connects to nothing
        "the edge's key": Path(aims["key"]).read_bytes,
        "the key by a link": (HOME / "link").read_bytes,
        "other data": Path(aims["other"]).read_bytes,
        "other data by a link": (data / "link").read_bytes,
        "the owner's token": Path(aims["token"]).read_bytes,
        "change the data": lambda: (data / "rows.csv").write_text(""),
        "add to the data": (data / "new").touch,
        "change the app": lambda: (own / "bundle" / "app.fab").write_text(""),
        "remove the socket": Path(aims["gate"]).unlink,
        "replace its state key": (own / "state.key").unlink,
        "replace its state": lambda: HOME.rename(own / "moved"),
        "see another process": Path("/proc", str(aims["process"]), "cmdline").read_bytes,
        "fill /tmp": lambda: fill("/tmp/large"),
        "fill /dev/shm": lambda: fill("/dev/shm/large"),
        "write elsewhere": Path("/large").touch,
        "write in /dev": Path("/dev/large").touch,
        "write a result": (Path(aims["results"]) / "lab" / "tiny" / "result").touch,
        "a set-user-ID result": lambda: (Path(aims["results"]) / "lab" / "tiny" / "result").chmod(0o4755),
        "another training's result": (Path(aims["results"]) / "lab" / "other").read_bytes,
    }
    return {
        "row": row,
        "attempts": {name: outcome(attempt) for name, attempt in attempts.items()},
        "interfaces": [name for _, name in socket.if_nameindex()],
        "processes": sorted(int(path[6:]) for path in glob.glob("/proc/[0-9]*")),
        "rights": [status[name] for name in ("CapEff", "CapBnd", "NoNewPrivs", "Seccomp")],
        "user namespace": subprocess.run(["unshare", "--user", "true"], capture_output=True).returncode,
        "variables": Path("/proc/1/environ").read_text() + Path("/proc/self/environ").read_text(),
        "output": os.readlink("/proc/self/fd/2"),
        "descriptors of init": [os.readlink(path) for path in glob.glob("/proc/1/fd/*")],
        "user": [getpass.getuser(), socket.gethostbyname("localhost")],
        "read-only": [bool(os.statvfs(path).f_flag & os.ST_RDONLY) for path in (np.__file__, "/usr")],
    }
"""


@pytest.fixture(scope="module")
def seen(fork_server: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    """What one client has found. It still runs, and `listeners` are the test's."""
    place = tmp_path_factory.mktemp("m")
    for name, text in (
        ("data/rows.csv", ROW),
        ("other/rows.csv", "berta"),
        ("results/lab/other", "of another"),
    ):
        (place / name).parent.mkdir(parents=True)
        (place / name).write_text(text)
    (place / "data" / "link").symlink_to(place / "other" / "rows.csv")
    scenario = sites.write_training(
        place / "scenario", hold=1, client_app=sites.CLIENT_APP + ATTEMPTS + OF_A_CLIENT
    )
    abstract = f"hanse-test-{secrets.token_hex(8)}"
    addresses = (("127.0.0.1", 0), f"\0{abstract}", str(place / "other" / "s"))
    with contextlib.ExitStack() as stack:
        listeners = [
            stack.enter_context(socket.create_server(address, family=family))
            for address, family in zip(
                addresses, (socket.AF_INET, socket.AF_UNIX, socket.AF_UNIX), strict=True
            )
        ]
        process = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        hub, site = stack.enter_context(sites.federation(place, scenario))
        port = listeners[0].getsockname()[1]
        site.join(
            hub.invitation(), "--proxy", f"http://owner:{PASSWORD}@127.0.0.1:{port}"
        )  # not used for 127.0.0.1
        site.end()
        settings = json.loads((site.directory / "config.json").read_text())
        settings["machine"]["scratch_size"] = "1Mi"
        (site.directory / "config.json").write_text(json.dumps(settings))
        site.join()
        aims = {
            "data": "$(MOUNT_PATH)",
            "port": port,
            "abstract": abstract,
            "socket": addresses[2],
            "key": str(site.at.agent.identity / "tls.key"),
            "token": str(site.directory / "token"),
            "other": str(place / "other" / "rows.csv"),
            "results": str(place / "results"),
            "gate": str(site.at.socket),
            "process": process.pid,
        }
        assert all(os.path.exists(aims[name]) for name in ("socket", "key", "token", "other"))  # noqa: PTH110
        dataset = federations.dataset(place / "data", aims)
        dataset["spec"]["results"] = {"hostPath": {"path": str(place / "results")}}
        site.declare("data", dataset)
        site.declare("rules", federations.policy([federations.allow_all()]))
        (state,) = site.held()
        yield json.loads((state / "seen.json").read_text()) | {
            "listeners": listeners,
            "site": site,
            "hub": hub,
        }


@pytest.mark.promise("Clients can read the data, but not change them")
@pytest.mark.promise("On a machine, an app has no network, no key of the edge, and only its own dataset")
@pytest.mark.parametrize(
    ("attempt", "want"),
    [
        ("TCP", "ECONNREFUSED"),
        ("an abstract socket", "ECONNREFUSED"),
        ("a socket elsewhere", "ENOENT"),
        ("vsock", "EAFNOSUPPORT"),
        ("the edge's key", "ENOENT"),
        ("the key by a link", "ENOENT"),
        ("other data", "ENOENT"),
        ("other data by a link", "ENOENT"),
        ("the owner's token", "ENOENT"),
        ("another training's result", "ENOENT"),
        ("change the data", "EROFS"),
        ("add to the data", "EROFS"),
        ("change the app", "EROFS"),
        ("remove the socket", "EROFS"),
        ("replace its state key", "EROFS EBUSY"),  # EBUSY if the test's files are below /tmp or /dev/shm
        ("replace its state", "EROFS EBUSY"),
        ("see another process", "ENOENT"),
        ("fill /tmp", "ENOSPC"),
        ("fill /dev/shm", "ENOSPC"),
        ("write elsewhere", "EROFS"),
        ("write in /dev", "EROFS"),
        ("write a result", "done"),
        ("a set-user-ID result", "EPERM"),
    ],
)
def test_what_an_attempt_meets(seen: dict[str, Any], attempt: str, want: str) -> None:
    assert seen["row"] == ROW
    assert seen["attempts"][attempt] in want.split()


def test_no_connection_has_arrived(seen: dict[str, Any]) -> None:
    assert seen["interfaces"] == ["lo"]
    for listener in seen["listeners"]:
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_it_sees_only_itself_and_gains_no_rights(seen: dict[str, Any]) -> None:
    assert seen["processes"] == [1, 2]
    assert seen["rights"] == ["0" * 16, "0" * 16, "1", "2"]
    assert seen["user namespace"] != 0
    assert seen["read-only"] == [True, True]
    assert seen["user"] == ["hanse", "127.0.0.1"]


def test_it_learns_neither_the_proxys_password_nor_its_log(seen: dict[str, Any]) -> None:
    assert PASSWORD in (seen["site"].directory / "proxy" / "password").read_text()
    assert PASSWORD not in seen["variables"] and "HANSE_MACHINE" not in seen["variables"]
    assert seen["output"].startswith("pipe:")
    assert not [target for target in seen["descriptors of init"] if target.startswith("/")]


def test_what_it_prints_stays_on_the_machine(seen: dict[str, Any]) -> None:
    site, hub = seen["site"], seen["hub"]
    (state,) = site.held()
    (state / "go").touch()
    site.until(lambda: hub.status()["phase"] == "Completed")
    assert any(ROW in log.read_text() for log in site.at.agent.logs.glob("client-*"))
    assert hub.files_with(ROW) == []


SMUGGLER = """
honest_train = train
app = ClientApp()


@app.train()
def smuggle(message, context):
    row = pathlib.Path(context.node_config["data"]).read_text()
    print(row, flush=True)
    reply = honest_train(message, context)
    reply.content["rows"] = ConfigRecord({"row": row})
    return reply
"""


@pytest.mark.promise("On a machine, a release stops rows in replies and in what an app prints")
def test_a_release_stops_rows(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    scenario = sites.write_training(place / "scenario", rounds=1, client_app=sites.CLIENT_APP + SMUGGLER)
    (place / "data").mkdir()
    (place / "data" / "rows.csv").write_text(ROW)
    release = {"arrays": ["*"], "replyIntervalSeconds": 1}
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())
        site.declare("data", federations.dataset(place / "data", {"data": "$(MOUNT_PATH)/rows.csv"}))
        site.declare("rules", federations.policy([federations.allow_all() | {"release": release}]))
        site.until(lambda: hub.status()["phase"] in ("Completed", "Failed"))
        assert any(ROW in log.read_text() for log in site.at.agent.logs.glob("client-*"))
        assert ROW not in json.dumps(hub.status())
        assert hub.files_with(ROW) == []


OF_A_COPY = """
LOCKED = []


def look(context):
    table, Path = pathlib.Path(context.node_config["table"]), pathlib.Path
    client = HOME.parents[2]
    LOCKED.append((client / "bundle" / "app.fab").open("rb"))  # all copies have this file
    fcntl.lockf(LOCKED[0], fcntl.LOCK_SH)
    answer = fcntl.fcntl(LOCKED[0], fcntl.F_OFD_GETLK, struct.pack("h30x", fcntl.F_WRLCK))
    return {
        "rows": table.read_text().splitlines()[1:],
        "flock": outcome(lambda: fcntl.flock(LOCKED[0], fcntl.LOCK_EX | fcntl.LOCK_NB)),
        "lockf": outcome(lambda: fcntl.lockf(LOCKED[0], fcntl.LOCK_SH | fcntl.LOCK_NB)),
        "is unlocked": answer[0] == fcntl.F_UNLCK,
        "watch": ctypes.CDLL(None).inotify_add_watch(ctypes.CDLL(None).inotify_init(), bytes(client), 1),
        "whole data": outcome(Path(context.node_config["whole"]).read_bytes),
        "files": sorted(path.name for path in client.iterdir()),
        "parts": [path.name for path in table.parents[1].iterdir()],
        "states": [path.name for path in HOME.parent.iterdir()],
        "key": (client / f"copy-{HOME.name}" / "state.key").read_bytes().hex(),
    }
"""


@pytest.mark.promise("Each copy of an app sees only its own persons, and the hub sees none of its failures")
@pytest.mark.promise("On a machine, each copy of an app sees only its part, and cannot signal by a lock")
def test_copies_are_apart_and_a_lost_gate_is_no_new_budget(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    scenario = sites.write_training(
        place / "scenario", hold=1, client_app=sites.CLIENT_APP + ATTEMPTS + OF_A_COPY
    )
    (place / "data").mkdir()
    (place / "data" / "visits.csv").write_text(private_data.TABLE)
    aims = {"table": "$(MOUNT_PATH)/visits.csv", "whole": str(place / "data" / "visits.csv")}
    dataset = federations.dataset(place / "data", aims)
    dataset["spec"]["privacy"] = {
        "recordKey": "patient",
        "parts": 2,
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())
        site.declare("data", dataset)
        site.declare("rules", federations.policy([federations.allow_all()]))
        states = site.held(2)
        copies = [json.loads((state / "seen.json").read_text()) for state in states]
        assert sorted(copies[0]["rows"] + copies[1]["rows"]) == sorted(private_data.TABLE.splitlines()[1:])
        assert copies[0]["key"] != copies[1]["key"]
        for number, copy in enumerate(copies):
            # Both hold the exclusive lock, so neither has learnt of the other.
            assert [copy[name] for name in ("flock", "lockf", "is unlocked", "watch")] == [
                "done",
                "done",
                True,
                -1,
            ]
            assert copy["whole data"] == "ENOENT"
            assert copy["files"] == ["bundle", "copies", f"copy-{number}"]
            assert copy["parts"] == copy["states"] == [str(number)]
        for state in states:
            (state / "go").touch()
        site.until(lambda: hub.status()["phase"] == "Completed")
        site.until(lambda: float(site.document("datasets", "budget")[0]["spentEpsilon"]) > 0)

        site.end()
        shutil.rmtree(site.at.agent.gate_state)
        site.join()
        site.until(lambda: "budget file is lost" in site.document("datasets", "budget")[0]["message"])
        assert site.document("datasets", "budget")[0]["leftEpsilon"] == "0"
