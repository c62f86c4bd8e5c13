"""TLS 1.3 and nothing older, shown with both outcomes."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from federation.system import forks, forkserver
from federation.trust import tls
from federation.trust.identity import ClusterIdentity, CoordinatorIdentity
from tests.fakes import certificates as fakes

# A separate process, because gRPC reads its cipher suites once. It serves mutual TLS, and Python's ssl tries
# one TLS version at a time with a valid client certificate.
SERVER = """
import asyncio, os, pathlib, socket, ssl, sys
if sys.argv[2] == "late":
    import grpc.aio
if sys.argv[2] == "removed":
    import grpc.aio
    import federation.trust.tls
    del os.environ[federation.trust.tls.VARIABLE]
import federation.trust.credentials as credentials
import grpc, grpc.aio
from federation.trust import tls

here = pathlib.Path(sys.argv[1])

def attempt(port, version):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(here / "edge/ca.crt")
    context.load_cert_chain(here / "edge/tls.crt", here / "edge/tls.key")
    context.set_alpn_protocols(["h2"])
    context.minimum_version = context.maximum_version = version
    try:
        with socket.create_connection(("127.0.0.1", port)) as raw, context.wrap_socket(raw) as secure:
            return secure.version()
    except (ssl.SSLError, ConnectionError):
        return "refused"

async def main():
    server = grpc.aio.server()
    directory = credentials.CredentialDirectory(here / "hub")
    port = server.add_secure_port("127.0.0.1:0", directory.server_credentials())
    await server.start()
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        print(await asyncio.to_thread(attempt, port, version))
    await server.stop(None)
    try:
        tls.require()
    except tls.Tls12NotExcluded:
        print("not required in time")

asyncio.run(main())
"""

# A process that is busy with calls to itself, and forks meanwhile, as an app's DataLoader does.
FORKS = """
import federation.trust.tls
import asyncio, collections, multiprocessing, os, threading
import grpc, grpc.aio

async def echo(request, context):
    return request

async def talk(begun):
    server = grpc.aio.server()
    handler = grpc.unary_unary_rpc_method_handler(echo)
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("busy", {"Echo": handler}),))
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        while True:
            await channel.unary_unary("/busy/Echo")(b"x")
            begun.set()

begun = threading.Event()
threading.Thread(target=lambda: asyncio.run(talk(begun)), daemon=True).start()
begun.wait()
ended = collections.Counter()
for _ in range(60):
    child = multiprocessing.get_context("fork").Process(target=int)
    child.start()
    child.join()
    ended[child.exitcode] += 1
print(dict(ended), flush=True)
os._exit(0)
"""


def write_credentials(tmp_path: Path) -> None:
    authority = fakes.Authority()
    authority.server(CoordinatorIdentity(fakes.TRUST_DOMAIN)).directory(tmp_path / "hub")
    authority.client(ClusterIdentity(fakes.TRUST_DOMAIN, "zurich")).directory(tmp_path / "edge")


def outcome(tmp_path: Path, order: str, environment: dict[str, str]) -> list[str]:
    write_credentials(tmp_path)
    inherited = {name: value for name, value in os.environ.items() if name != tls.VARIABLE}
    root = Path(__file__).parents[3]
    done = subprocess.run(
        [sys.executable, "-c", SERVER, str(tmp_path), order],
        env=inherited | environment | {"PYTHONPATH": str(root)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return [line for line in done.stdout.splitlines() if "[warning" not in line]


@pytest.mark.promise("TLS 1.2 is refused")
def test_tls_1_2_is_refused_and_1_3_accepted(tmp_path: Path) -> None:
    """Importing federation.trust before grpc is all it takes."""
    assert outcome(tmp_path, "early", {}) == ["refused", "TLSv1.3"]


@pytest.mark.linux
@pytest.mark.promise("TLS 1.2 is refused")
@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="this build of Python has no fork server")
async def test_a_process_of_the_fork_server_refuses_it_too(tmp_path: Path) -> None:
    """Its caller passes few variables on, and `federation.trust` was imported before the fork."""
    write_credentials(tmp_path)
    fork_support = "print(os.environ.get(tls.FORK_VARIABLE), os.getppid())"
    (tmp_path / "handshakes.py").write_text(SERVER + fork_support)
    modules = ["federation.trust.credentials", "grpc.aio"]
    with contextlib.closing(forkserver.Server(modules, os.environ)) as server:
        server.complete((), {})
        with open(os.devnull, "r+") as nothing, (tmp_path / "output").open("w") as output:  # noqa: ASYNC230, PTH123
            process = await forks.start(
                (sys.executable, "-m", "handshakes", str(tmp_path), "early"),
                stdin=nothing.fileno(),
                stdout=output.fileno(),
                stderr=nothing.fileno(),
                directory=tmp_path,
                environment={},
                server=server.address,
            )
        assert await process.wait() == 0
    *results, parent = (tmp_path / "output").read_text().split()
    assert int(parent) != os.getpid(), "it was started as usual"
    assert results == ["refused", "TLSv1.3", "0"]


def test_the_environment_does_it_as_well(tmp_path: Path) -> None:
    """A child process inherits the variable, and the order of its imports no longer matters."""
    assert outcome(tmp_path, "late", {tls.VARIABLE: tls.RSA_ONLY_SUITE}) == ["refused", "TLSv1.3"]


def test_without_it_tls_1_2_would_be_accepted_and_require_says_so(tmp_path: Path) -> None:
    """The control: without the variable, grpc accepts TLS 1.2. Then `require` ends the process."""
    assert outcome(tmp_path, "removed", {}) == ["TLSv1.2", "TLSv1.3", "not required in time"]


def test_require_notices_a_variable_that_was_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(tls.VARIABLE)
    with pytest.raises(tls.Tls12NotExcluded):
        tls.require()


@pytest.mark.parametrize("value", [tls.RSA_ONLY_SUITE])
def test_the_variable_is_set_for_child_processes(value: str) -> None:
    """Whoever imports federation.trust hands the restriction on."""
    assert os.environ[tls.VARIABLE] == value


def test_children_that_an_app_forks_live() -> None:
    """Whatever the process says to others at that moment."""
    done = subprocess.run(
        [sys.executable, "-c", FORKS],
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[3])},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stdout == "{0: 60}\n", done.stderr


GOES_AWAY = """
import asyncio, federation.trust, grpc

async def main():
    server = grpc.aio.server()
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        await channel.channel_ready()
        await server.stop(None)
        await channel.wait_for_state_change(grpc.ChannelConnectivity.READY)

asyncio.run(main())
"""


def test_grpc_prints_nothing_when_a_server_goes_away() -> None:
    environment = {name: value for name, value in os.environ.items() if name != "GRPC_VERBOSITY"}

    done = subprocess.run([sys.executable, "-c", GOES_AWAY], env=environment, capture_output=True, text=True)

    assert (done.returncode, done.stderr) == (0, "")
