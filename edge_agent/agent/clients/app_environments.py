"""What all backends need to provide an app's environment: its checked lock, and ways to report problems."""

from __future__ import annotations

from collections.abc import Callable

from edge_agent.agent.clients import app_downloads
from federation.api import sentences
from federation.api.statuses import reasons
from federation.apps import bundle, lock_summary
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from federation.wire.messages import assignments


class NoEnvironment(Exception):
    """The app's environment cannot be built at this edge. The text is a whole sentence."""

    def __init__(self, why: str) -> None:
        super().__init__(sentences.sentence(why))


Report = Callable[[reasons.ClusterReason, str], None]
"""Receives why a client does not start yet."""

HubWheels = Callable[[], tuple[str, ...] | None]
"""Returns `decision.Allowed.hub_wheels` by the owner's current rules."""


def announced_lock(archives: app_downloads.Archives, assignment: assignments.Checked) -> bytes:
    """Return the app's lock, if it brings what the policy has decided about. Raises: NoEnvironment."""
    try:
        files = bundle.read(archives.read(assignment.app_digest)) if assignment.from_bundle else {}
        packages = lock_summary.summarize(locks.of_files(files))
    except app_errors.AppError as error:
        raise NoEnvironment(str(error)) from error
    if packages != assignment.packages:
        raise NoEnvironment(
            "the app's lock lists other packages and files than the hub has announced; ask the hub "
            "administrator to upgrade Hanse"
        )
    return files.get(locks.FILE, b"")
