"""Guards apps that start ranks themselves, without `spec.client.processes`."""

from __future__ import annotations

import fcntl
import functools
import os
import pathlib
import re
import sys
import tempfile
from typing import TYPE_CHECKING, Any, Final

from federation.apps import errors
from federation.telemetry import logs

if TYPE_CHECKING:
    from flwr.app import Context, Message

    from edge_agent.client import shutdown

log = logs.get_logger(__name__)

RELAUNCH_REFUSAL: Final = (
    "the app starts the client's program again for each device, as Lightning does; set "
    "spec.client.processes to the number of devices"
)

_LIGHTNING: Final = ("lightning", "pytorch_lightning", "lightning_fabric")
_RENDEZVOUS_PORT: Final = re.compile(rb"MASTER_PORT|master[-_]port|init_process_group")
_NEW_PROCESS: Final = re.compile(
    rb"multiprocess|subprocess|spawn|launch|Process|joblib|os\.(fork|popen|system)"
)


def guard(app: shutdown.App, directory: pathlib.Path | None) -> shutdown.App:
    """Return a loaded app, wrapped if its ranks could meet those of another edge."""
    if any(name in sys.modules for name in _LIGHTNING):
        _refuse_relaunches()
    paths = () if directory is None else filter(pathlib.Path.is_file, directory.rglob("*.py"))
    code = b"\n".join(path.read_bytes() for path in paths)
    # Many apps carry helpers for torchrun, and start no rank.
    if _RENDEZVOUS_PORT.search(code) and _NEW_PROCESS.search(code):
        return functools.partial(_call_in_turn, app)
    return app


def _call_in_turn(app: shutdown.App, message: Message, context: Context) -> object:
    """Call the app while no other such app runs, because the edges of a simulation share their ports.

    A pod or a sandbox has its own network and its own temporary directory, so it never waits.
    """
    path = pathlib.Path(tempfile.gettempdir(), f"hanse-rendezvous-{os.getuid()}.lock")
    descriptor = os.open(path, os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            log.info(
                "edges take turns, because their ranks share ports", detail="spec.client.processes avoids it"
            )
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        return app(message, context)
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # forked children have the descriptor too
        os.close(descriptor)


@functools.cache
def _refuse_relaunches() -> None:
    """Make the attempt raise in the app. Otherwise the new process fails, and Lightning kills the client."""

    def check_event(event: str, arguments: tuple[Any, ...]) -> None:
        if event != "subprocess.Popen":
            return
        _, command, _, variables = arguments
        program = getattr(sys.modules["__main__"].__spec__, "name", None)
        if "LOCAL_RANK" in (variables or ()) and list(command[1:3]) == ["-m", program]:
            raise errors.AppError(RELAUNCH_REFUSAL)

    sys.addaudithook(check_event)
