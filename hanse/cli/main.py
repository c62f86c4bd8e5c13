"""The entry point of the `hanse` command, also `python -m hanse.cli.main`.

Importing a command can take a second. If a user presses Ctrl-C in that time, this module prints one
line instead of a traceback. So it imports almost nothing.
"""

from __future__ import annotations

import functools
import gc
import os
import signal
import sys
from collections.abc import Callable
from types import FrameType

from hanse.common.installed import name_clashes, old_processors

INTERRUPTED = 130
"""The exit status after Ctrl-C or SIGTERM. common/output.py has the same value for the commands."""


def main() -> None:
    # If a shell has disabled a signal, it stays so.
    defaults = {
        number: default
        for number, default in ((signal.SIGINT, signal.default_int_handler), (signal.SIGTERM, signal.SIG_DFL))
        if signal.getsignal(number) is default
    }

    def handle_with(handler: Callable[[int, FrameType | None], None] | None) -> None:
        for number, default in defaults.items():
            signal.signal(number, handler or default)

    handle_with(_exit_interrupted)
    if obstacle := name_clashes.describe() or old_processors.describe():
        sys.exit(f"hanse: {obstacle}")

    def begin() -> None:
        from federation.system import parser_lock
        from hanse.cli.common import diagnostics

        parser_lock.install()
        gc.freeze()
        gc.enable()
        diagnostics.to_stderr()
        handle_with(None)

    gc.disable()  # imports make many objects and little garbage
    try:
        if _simulates_here(sys.argv[1:]):
            from hanse.simulation.local import fork_servers

            # A server that is only half started could not be ended, so a signal waits.
            received: list[int] = []
            handle_with(lambda number, _: received.append(number))
            fork_servers.begin()  # the server imports while the command does
            handle_with(functools.partial(_exit_interrupted, end_servers=fork_servers.close))
            for number in received:
                signal.raise_signal(number)
        from hanse.cli import root

        root.app(obj=begin)
    except KeyboardInterrupt:  # before the command began; a running command handles this itself
        _exit_interrupted()
    except Exception as error:
        from hanse.cli.common import diagnostics

        sys.exit(diagnostics.bug(error))
    finally:
        gc.enable()


def _simulates_here(arguments: list[str]) -> bool:
    """Guess whether the command will start local processes. A wrong guess only costs time."""
    names = {argument.partition("=")[0] for argument in arguments}
    return arguments[:1] == ["simulate"] and not names & {"-h", "--help", "--on"}


def _exit_interrupted(
    number: int = signal.SIGINT,
    frame: FrameType | None = None,
    end_servers: Callable[[], None] = lambda: None,
) -> None:
    """End at once, because no work has begun. A module that is being imported could catch an exception."""
    end_servers()
    os.write(2, b"hanse: interrupted; nothing was started\n")
    os._exit(INTERRUPTED)


if __name__ == "__main__":
    main()
