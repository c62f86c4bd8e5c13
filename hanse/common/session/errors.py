"""The errors of the library, and the sentences for errors of the API server and the operating system."""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Iterator

from federation.api.user_errors import Error as Error
from federation.api.user_errors import Failed as Failed
from federation.api.user_errors import Refused as Refused
from federation.kube.errors import KubernetesError
from hanse.common.api_server import kube_api


class SimulationError(Refused):
    """The scenario, the options or the machine are unsuitable. Nothing was started."""


class SimulationFailed(Failed):
    """A Hanse process ended unexpectedly or did not start."""


class Interrupted(Exception):
    """The user pressed Ctrl-C, or the process got SIGTERM. The text says what was left behind.

    It is no KeyboardInterrupt, because asyncio ends its whole loop if a task raises that.
    """


@contextlib.contextmanager
def explained(subject: str) -> Iterator[None]:
    """Raise Refused with one sentence in place of an error of the API server or the operating system.

    subject: what the sentence names if the error names no file.
    """
    try:
        yield
    except KubernetesError as error:
        raise Refused(kube_api.sentence(error)) from error
    except OSError as error:
        if error.errno in (None, errno.EPIPE):  # a command ends quietly when a pipe's reader has ended
            raise
        raise Refused(f"{error.filename or subject}: {error.strerror}") from error
