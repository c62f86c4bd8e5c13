"""Tells the agent why the gate lets nothing of a route leave, so that the training's status can say it.

A hold makes the hub pause the training, which stops the client and the aggregator and closes the route.
Whatever ends a hold must therefore work without them; see `hold_watch`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import pathlib

import pydantic

from edge_agent.gate import routes
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.system import durable
from federation.telemetry import logs

_log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True, slots=True)
class Hold:
    """Why a route waits.

    message: a sentence with the next step. The hub receives it, so the app must have no part in it.
    stops_client: the agent stops the client and withdraws the route, as outside the owner's hours. The hold
        then lasts until `until` (UTC), until the route's terms change, or until the gate ends it.
    """

    reason: ClusterReason
    message: str
    stops_client: bool = False
    until: dt.datetime | None = None


NO_DISK = Hold(
    ClusterReason.STORAGE_FULL,
    "nothing leaves the edge because its gate cannot write the audit log or store messages; ask the edge's "
    "owner to free space on the gate's volume with `hanse audit archive DIR`, or to check the gate's log. "
    "The training then continues automatically",
    stops_client=True,
)

_FILE = "hold.json"
_STORED = pydantic.TypeAdapter(tuple[str, Hold])


def read_all(routes_directory: pathlib.Path) -> dict[str, Hold]:
    """Return the holds of all routes by name, including those that the agent has withdrawn."""
    holds = {}
    for path in routes_directory.glob(f"*/{_FILE}"):
        with contextlib.suppress(OSError, pydantic.ValidationError):
            _, holds[path.parent.name] = _STORED.validate_json(path.read_bytes())
    return holds


def remove(routes_directory: pathlib.Path, name: str) -> None:
    """End a route's hold. Raises: OSError."""
    (routes_directory / name / _FILE).unlink(missing_ok=True)


class HoldFile:
    """The hold of one route. The gate writes it and the agent reads it."""

    def __init__(self, routes_directory: pathlib.Path, route: routes.Route) -> None:
        self._path = routes_directory / route.name / _FILE
        self._route = route

    def read(self) -> Hold | None:
        """Return the hold; None if there is none, or if it was about other terms."""
        try:
            terms, hold = _STORED.validate_json(self._path.read_bytes())
        except (OSError, pydantic.ValidationError):
            return None
        return hold if terms == self._route.terms else None

    def show(self, hold: Hold) -> None:
        if hold != self.read():
            _log.warning("route held", name=self._route.name, reason=hold.reason, message=hold.message)
            with contextlib.suppress(OSError):  # the route waits even if only the log has the reason
                durable.replace(self._path, _STORED.dump_json((self._route.terms, hold)))

    def clear(self, reason: ClusterReason) -> None:
        """End the hold if it has this reason."""
        if (hold := self.read()) is not None and hold.reason == reason:
            self._path.unlink(missing_ok=True)
