"""The entry point of the `hanse` command, also `python -m hanse.cli.main`.

Importing a command can take a second. If a user presses Ctrl-C in that time, this module prints one
line instead of a traceback. So it imports almost nothing.
"""

from __future__ import annotations

import gc
import os
import signal
import sys
from types import FrameType

from hanse.session import name_clashes, old_processors

INTERRUPTED = 130
"""The exit status of a command after Ctrl-C. common/output.py has the same value for the
commands.
"""


def main() -> None:
    before = signal.getsignal(signal.SIGINT)
    if before is signal.default_int_handler:  # otherwise a shell has disabled Ctrl-C, and it stays so
        signal.signal(signal.SIGINT, _exit_interrupted)
    if obstacle := name_clashes.describe() or old_processors.describe():
        sys.exit(f"hanse: {obstacle}")

    def begin() -> None:
        from hanse.cli.common import diagnostics

        gc.freeze()
        gc.enable()
        diagnostics.to_stderr()
        signal.signal(signal.SIGINT, before)

    gc.disable()  # imports make many objects and little garbage
    try:
        if _simulates_here(sys.argv[1:]):
            from hanse.simulation.local import fork_servers

            fork_servers.begin()  # the server imports while the command does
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


def _exit_interrupted(number: int = signal.SIGINT, frame: FrameType | None = None) -> None:
    """End at once, because nothing was started yet. An exception could be caught by a module that is being
    imported.
    """
    os.write(2, b"hanse: interrupted; nothing was started\n")
    os._exit(INTERRUPTED)


if __name__ == "__main__":
    main()
