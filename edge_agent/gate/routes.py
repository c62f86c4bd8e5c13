"""What the agent tells the gate about each running client, through a directory that both see.

DIR/server/             the gate's certificate for its clients (`local_certificates`)
DIR/NAME/route.json     exists while the client NAME may reach its aggregator
DIR/NAME/credentials/   the certificate that the aggregator accepts
DIR/NAME/hold.json      written by the gate (`holds`)
DIR/NAME/activity.json  written by the gate (`activity`)
"""

from __future__ import annotations

import hashlib
import pathlib
from typing import Annotated, Literal

import pydantic

from edge_agent.policy.privacy import budget
from federation.api.owner_rules.release import Release
from federation.api.owner_rules.statements import Sharing
from federation.policy.aggregators import Demand
from federation.policy.members import Masks
from federation.system import durable
from federation.telemetry import logs

_log = logs.get_logger(__name__)

SERVER = "server"
SPOOL, TALLY = "spool", "tally.json"
"""In the durable files of a route that filters: the directory of its messages, and its counts there."""
_FILE = "route.json"


class Route(pydantic.BaseModel):
    """The way of one client to its aggregator, with the owner's limits.

    An unknown field is an error, because it may be a limit that this gate would not enforce.
    """

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    name: Annotated[str, pydantic.Field(pattern=r"^[a-z0-9][a-z0-9-]{0,62}$")]
    """The name of the client's workload."""
    hub: str = ""
    namespace: str
    training: str
    """The training's name in `namespace`."""
    uid: str
    rounds: int = 0
    """0 if the training does not state them."""
    dataset: str
    app_digest: str = ""
    """Empty for an app that is installed in the client's image."""
    policy: str = ""
    rule: str
    aggregator_address: str
    aggregator_server_name: str
    credential_directory: pathlib.Path
    egress_bytes_per_day: Annotated[int, pydantic.Field(ge=0)] | None = None
    """The lowest daily limit."""
    egress_rule: tuple[str, str] | None = None
    """The policy and the rule that set it, if that is another rule."""
    higher_limits: tuple[tuple[str, str, int], ...] = ()
    release: Release | None = None
    """None: all that the client sends leaves."""
    approved_replies: int | None = None
    """Bounds the replies of a route that filters, beside `release`."""
    approval: Annotated[str, pydantic.Field(pattern=r"^[0-9a-f]{64}$")] | None = None
    """All routes with this approval, also earlier ones, share the bound of their replies."""
    allowance: int | None = None
    """That shared bound for the runs of a project; None if it is the bound of one training."""
    sharing: Sharing | None = None
    """Set if the gate keeps the model that the app evaluates; see `shared_models`."""
    privacy: budget.PrivateTraining | None = None
    """Set for a private dataset, always together with `release`."""
    examples: int | None = None
    """The dataset's declared count, for a route that filters."""
    masks: Masks | None = None
    run_config: str | None = None
    """Of a route with masks, whose members must all have the same, or with attestation."""
    attestation: Demand | None = None
    strategy: str | None = None
    """Of a route with attestation; empty for an app with its own ServerApp."""
    data_revision: int | None = None
    """How often the data have changed during this assignment; None: never."""
    only_message_type: str | None = None
    """A route that filters gives the app no other type of message; None: all."""
    sends_output: Literal[True] | None = None
    """Set if what the app prints and logs may leave."""
    idles: Literal[True] | None = None
    """Set if the agent stops the client when it is idle."""

    @pydantic.model_validator(mode="after")
    def _require_filtering(self) -> Route:
        if (self.masks or self.privacy) is not None and self.release is None:
            raise ValueError("a route with masks or privacy needs a release")
        return self

    @property
    def daily_limits(self) -> tuple[tuple[str, str, int], ...]:
        """Policy, rule and bytes of each limit, the lowest first. All routes of a rule share its bytes."""
        if self.egress_bytes_per_day is None:
            return ()
        policy, rule = self.egress_rule or (self.policy, self.rule)
        return ((policy, rule, self.egress_bytes_per_day), *self.higher_limits)

    @property
    def terms(self) -> str:
        """A digest of all fields except the aggregator's place, which a paused training does not have."""
        text = self.model_dump_json(exclude={"aggregator_address", "aggregator_server_name"})
        return hashlib.sha256(text.encode()).hexdigest()


def locate_state(state_directory: pathlib.Path, name: str = "") -> pathlib.Path:
    """Return the directory of a route's durable files. The agent removes it with the assignment."""
    return state_directory / "routes" / name


def locate_failure_mark(state_directory: pathlib.Path, name: str) -> pathlib.Path:
    """Return the file that exists while the agent has given up a client and does not tell the hub."""
    return locate_state(state_directory, name) / "client-failed"


def locate_last_filtered(state_directory: pathlib.Path, name: str) -> pathlib.Path:
    """Return the file with the last route that had a `release`, while messages of it may be open."""
    return locate_state(state_directory, name) / "last-filtered-route.json"


class RouteDirectory:
    """The routes as files. One process may write them; any number may read."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self._parsed: dict[tuple[str, bytes], Route | None] = {}

    def publish(self, route: Route) -> None:
        """Add or replace a route. Raises: OSError."""
        (self.path / route.name).mkdir(mode=0o700, parents=True, exist_ok=True)
        content = route.model_dump_json(indent=1, by_alias=True, exclude_none=True).encode()
        durable.replace(self.path / route.name / _FILE, content, mode=0o600)

    def withdraw(self, name: str) -> None:
        (self.path / name / _FILE).unlink(missing_ok=True)

    def read(self) -> dict[str, Route]:
        """Return the routes by name, without those that cannot be read."""
        parsed = {}
        for file in self.path.glob(f"*/{_FILE}"):
            try:
                key = file.parent.name, file.read_bytes()
            except OSError:  # it was just withdrawn
                continue
            parsed[key] = self._parsed[key] if key in self._parsed else _parse(*key)
        self._parsed = parsed
        return {name: route for (name, _), route in parsed.items() if route and route.name == name}


def _parse(name: str, content: bytes) -> Route | None:
    try:
        return Route.model_validate_json(content)
    except pydantic.ValidationError as error:
        _log.error("route not understood, so it is closed", name=name, error=str(error))
        return None
