"""Starts Python processes by forking a server that has already imported their packages.

Without it, each process of a simulated federation would need a second of CPU time to import the same
packages, and each edge has two processes. A fork has them at once. It becomes the same process as `python -m
MODULE`, with its arguments, environment, directory, standard streams and session. Only `sitecustomize` is not
run again, and `ps` shows the server's command line. This works only on Linux: on macOS, a fork crashes in
system libraries that its parent has used. On other systems, and if the server has ended, processes are
started as usual.

    with running(directory, ["json", "numpy"]) as server:
        process = await forks.start(interpreter.command("json.tool"), ..., server=server)

The idea is that of multiprocessing's fork server, which serves only the process that has started it.

`HANSE_FORK_SERVER=none` switches the server off. A fork is known by its log: `fuser logs/aggregator.log`.
"""

from __future__ import annotations

import atexit
import contextlib
import dataclasses
import gc
import importlib
import json
import os
import runpy
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NoReturn

from federation.system import failpoints, interpreter, library_settings, operating_system

VARIABLE = "HANSE_FORK_SERVER"
"""The environment variable with the server's socket, for processes that start others; `none` disables the
server.
"""

_SECOND_STEP = "HANSE_FORK_SERVER_STEP"
"""Holds the order of `Server.complete` for a server that starts itself again."""

MESSAGE_BYTES = 256 * 1024
PID_PREFIX = b"pid "
"""The first message of a fork. The server itself sends only the exit status."""


def is_wanted() -> bool:
    """Whether this process should start a server: it can, and VARIABLE neither names nor disables one."""
    return not os.environ.get(VARIABLE) and operating_system.can_fork()


def given() -> str:
    """Return the server that VARIABLE names; empty for none."""
    address = os.environ.get(VARIABLE, "")
    return "" if address == "none" else address


class Server:
    """A server that imports its first modules at once, and forks after `complete` has named the others.

    It ends with the process that started it. The caller must end the forks.
    """

    def __init__(
        self, modules: Sequence[str], environment: Mapping[str, str], directory: Path | None = None
    ) -> None:
        """Start it. directory: the place for its socket (default: that of temporary files)."""
        self.address = ""
        """The argument `server` for `forks.start`; empty if the server could not start."""
        self._process: subprocess.Popen[bytes] | None = None
        with contextlib.suppress(OSError), contextlib.ExitStack() as on_error:
            path = Path(tempfile.mkdtemp(prefix="hanse-forks-", dir=directory), "fork-server")
            on_error.callback(shutil.rmtree, path.parent)
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
                with short_path(path) as place:
                    listener.bind(place)  # fails on a file system without sockets, such as a drive in WSL
                listener.listen(4096)  # callers wait while the server imports
                self._process = subprocess.Popen(
                    interpreter.command(__name__, str(listener.fileno()), str(path), *modules),
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    env=environment,
                    pass_fds=(listener.fileno(),),
                    start_new_session=True,
                )
            on_error.pop_all()
            self.address = str(path)

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None and Path(self.address).exists()

    def complete(
        self,
        modules: Sequence[str],
        environment: Mapping[str, str],
        *,
        packages: Path | None = None,
        is_batch: bool = False,
    ) -> None:
        """Let the server set these variables, import these modules too, and then serve. Call it once.

        packages: a directory that comes first on the import path of the server and its forks.
        is_batch: a thread of a fork that wakes does not displace a running one. With many clients on few
            cores, each process then handles several messages in a row.
        """
        if self._process is None or self._process.stdin is None:
            return
        if is_batch:
            operating_system.schedule_as_batch(self._process.pid)
        step = {"modules": list(modules), "environment": dict(environment), "packages": str(packages or "")}
        line = json.dumps(step) + "\n"
        with contextlib.suppress(BrokenPipeError):  # then processes are started as usual
            self._process.stdin.write(line.encode())
            self._process.stdin.flush()

    def close(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.communicate()
            self._process = None
            shutil.rmtree(Path(self.address).parent, ignore_errors=True)


@contextlib.contextmanager
def running(
    directory: Path, modules: Sequence[str], environment: Mapping[str, str] = os.environ
) -> Iterator[str]:
    """Start a server that imports these modules in this order. Yields its address.

    If VARIABLE already names a server, that one is used. Yields an empty string if there can be no server.
    """
    if not is_wanted():
        yield given()
        return
    with contextlib.closing(Server(modules, environment, directory)) as server:
        server.complete((), {})
        yield server.address


@contextlib.contextmanager
def short_path(path: Path) -> Iterator[str]:
    """Yield a short path for a socket, because the path of a socket is limited to 107 bytes."""
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{directory}/{path.name}"
    finally:
        os.close(directory)


def reachable(path: Path) -> contextlib.AbstractContextManager[str]:
    """Like `short_path`, which needs Linux, but only for a path that is too long."""
    return contextlib.nullcontext(str(path)) if len(os.fsencode(path)) <= 100 else short_path(path)


# --- the server


@dataclasses.dataclass(frozen=True)
class _Request:
    argv: list[str]
    directory: str
    environment: dict[str, str]
    streams: list[int]


def main() -> None:
    """Import the modules, then fork for each request. Each fork runs the requested module."""
    exit_code: object = None

    @atexit.register  # before the imports, so that it runs after their handlers
    def skip_teardown() -> None:
        """Freeing the inherited modules would copy their pages, which takes a tenth of a second."""
        if isinstance(exit_code, int):
            with contextlib.suppress(OSError, ValueError):  # then Python ends as usual and reports it
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(exit_code)

    listener, path = socket.socket(fileno=int(sys.argv[1])), Path(sys.argv[2])
    _import_all(sys.argv[3:], path)
    request = _serve(listener, path)
    module, *arguments = request.argv[request.argv.index("-m") + 1 :]
    sys.argv[1:] = arguments
    places = [] if "-P" in request.argv[:2] else [request.directory]
    places += filter(None, request.environment.get("PYTHONPATH", "").split(os.pathsep))
    sys.path[:0] = [place for place in places if place not in sys.path]
    _prepare_fork(request)
    try:
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    except SystemExit as error:
        exit_code = error.code
        raise


def _import_all(first_modules: Sequence[str], path: Path) -> None:
    """Import the first modules, and then those of `Server.complete`."""
    gc.disable()  # imports make many objects and little garbage
    for name in first_modules:
        importlib.import_module(name)
    if not (line := os.environ.get(_SECOND_STEP)):
        with open(0, "rb", buffering=0, closefd=False) as stdin:  # sys.stdin stays unused for the forks
            line = stdin.readline().decode() or _end(path)
    second_step = json.loads(line)
    os.environ.update(second_step["environment"])
    if (packages := second_step["packages"]) and packages not in sys.path:
        if interpreter.has_imported_any(Path(packages)):  # it replaces a module of the first step
            places = os.pathsep.join(filter(None, (packages, os.environ.get("PYTHONPATH"))))
            os.environ.update({"PYTHONPATH": places, _SECOND_STEP: line})
            os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606
        sys.path.insert(0, packages)
    for name in second_step["modules"]:
        importlib.import_module(name)
    if "torch" in sys.modules:
        _skip_teardown_of_torch()
    gc.freeze()  # otherwise the garbage collector would copy shared pages in each fork
    gc.enable()


def _skip_teardown_of_torch() -> None:
    """Keep torch from unregistering its operators at each fork's exit, which takes 0.2 s."""
    for finalizer in [item for item in gc.get_objects() if type(item) is weakref.finalize]:
        if (pending := finalizer.peek()) is not None:
            _, callback, *_ = pending
            if getattr(callback, "__module__", None) == "torch.library":
                finalizer.atexit = False


def _end(path: Path) -> NoReturn:
    """End the server, because the process that started it was killed."""
    shutil.rmtree(path.parent, ignore_errors=True)
    os._exit(0)


def _serve(listener: socket.socket, path: Path) -> _Request:
    """Fork for each caller and report the exit status to it, until the process that started the server ends.

    Returns only in the forks.
    """
    callers: dict[int, tuple[int, socket.socket]] = {}
    events = select.poll()
    for descriptor in (0, listener.fileno()):
        events.register(descriptor, select.POLLIN)
    while True:
        for descriptor, _ in events.poll():
            if descriptor in callers:
                pid, caller = callers.pop(descriptor)
                events.unregister(descriptor)
                os.close(descriptor)
                _, status = os.waitpid(pid, 0)
                with caller, contextlib.suppress(OSError):
                    caller.send(str(os.waitstatus_to_exitcode(status)).encode())
            elif descriptor == listener.fileno():
                caller, _ = listener.accept()
                message, streams, _, _ = socket.recv_fds(caller, MESSAGE_BYTES, 3)
                if len(streams) != 3:  # the caller has already disconnected
                    caller.close()
                    continue
                pid = os.fork()
                if not pid:
                    for inherited, (_, waiting) in callers.items():
                        os.close(inherited)
                        waiting.close()
                    listener.close()
                    os.setsid()
                    with caller:
                        caller.send(PID_PREFIX + str(os.getpid()).encode())
                    return _Request(**json.loads(message), streams=streams)
                for stream in streams:
                    os.close(stream)
                ended = operating_system.process_descriptor(pid)
                callers[ended] = pid, caller
                events.register(ended, select.POLLIN)
            elif not os.read(0, 1):
                _end(path)


def _prepare_fork(request: _Request) -> None:
    """Change this process into the one that was requested."""
    for number, stream in enumerate(request.streams):
        os.dup2(stream, number)
        os.close(stream)
    os.chdir(request.directory)
    os.environ.clear()
    os.environ.update(request.environment)
    sys.orig_argv[:] = request.argv
    failpoints.plan(os.environ)
    if tls := sys.modules.get("federation.trust.tls"):  # it is not imported again
        tls.set_variables()
    if numpy := sys.modules.get("numpy"):  # Python itself reseeds only its own generator after a fork
        numpy.random.seed()
    if torch := sys.modules.get("torch"):
        torch.default_generator.seed()
        if library_settings.OPENMP not in request.environment:  # the server may have loaded it with a limit
            torch.set_num_threads(operating_system.cores())


if __name__ == "__main__":
    main()
