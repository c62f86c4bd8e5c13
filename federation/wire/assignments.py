"""The hub's assignments as Python values. There is one Assignment for each training and data set."""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Mapping, MutableSequence
from typing import Annotated, Any

import pydantic

from federation.api import app_packages, meta, service
from federation.api import training as training_api
from federation.wire import addresses, hanse_pb2

_DIGEST = re.compile(r"sha256:[0-9a-f]{64}")

MAXIMUM_STATEMENT_CHARACTERS = training_api.MAXIMUM_PURPOSE_CHARACTERS
"""Of the purpose, and of the creator's name."""


class InvalidAssignment(Exception):
    """The hub sent an assignment that this agent cannot use."""


@dataclasses.dataclass(frozen=True, slots=True)
class EvaluatedModel:
    """A model that is evaluated for a ModelService, and that the client keeps for it.

    service: in the assignment's namespace.
    training: that made the model.
    """

    service: str
    training: str
    version: str


@dataclasses.dataclass(frozen=True, slots=True)
class Assignment:
    """One training in which the hub asks this cluster to take part.

    app_digest: sha256:HEX of the bundle. For an installed app it is the digest that the hub sent, which may
        be empty.
    client_app: module:attribute of an installed app; None if the app is a bundle.
    run_config: JSON object as text, as received.
    privacy: JSON object as text, as received.
    on_hold: no client runs, but its saved state is kept. The training is suspended or waits for its turn.
    generation: the generation of the training's spec. It increases when the training is suspended and when it
        is resumed.
    evaluates: set if the training only evaluates a model.
    signatures: of the app, as received.
    packages: what the app's lock brings, as the hub says; None if it brings nothing.
    purpose, creator: as the hub says; empty if it does not.
    failed: the training has failed, and a user may continue it. It is on hold too. The owner limits how long
        the saved state is kept.
    """

    uid: str
    namespace: str
    name: str
    dataset: str
    app_digest: str
    client_app: str | None = None
    aggregator_address: str = ""
    aggregator_server_name: str = ""
    run_config: str = "{}"
    privacy: str = "{}"
    image: str = ""
    strategy: str = ""
    rounds: int = 0
    limits: Mapping[str, str] = dataclasses.field(default_factory=dict)
    requests: Mapping[str, str] = dataclasses.field(default_factory=dict)
    maximum_restarts: int = training_api.DEFAULT_MAXIMUM_RESTARTS
    on_hold: Annotated[bool, pydantic.Field(alias="resting")] = False  # its name in annotations
    generation: int = 0
    evaluates: EvaluatedModel | None = None
    signatures: tuple[str, ...] = ()
    confidential: bool = False
    packages: app_packages.Summary | None = None
    purpose: str = ""
    creator: str = ""
    failed: bool = False

    @property
    def has_gpu(self) -> bool:
        return app_packages.asks_for_gpu(self.requests, self.limits)

    @property
    def from_bundle(self) -> bool:
        """Whether the app must be fetched from the hub."""
        return self.client_app is None

    @property
    def proven_digest(self) -> str:
        """The digest that the app's bytes must have. Empty for an installed app, even if the hub
        sends.
        """
        return self.app_digest if self.from_bundle else ""

    @property
    def training(self) -> str:
        """The training as NAMESPACE/NAME. If a model is only evaluated, this is the training that made it,
        because the owner's policy names that one.
        """
        return f"{self.namespace}/{self.name if self.evaluates is None else self.evaluates.training}"


@dataclasses.dataclass(frozen=True, slots=True)
class _Note:
    hub: str
    assignment: Assignment


_NOTE = pydantic.TypeAdapter(_Note)


def to_text(hub: str, assignment: Assignment) -> str:
    """Return the assignment as JSON. It is stored with a workload, so that a restarted agent can read it with
    `from_text`.
    """
    return json.dumps(_NOTE.dump_python(_Note(hub, assignment), by_alias=True), sort_keys=True)


def from_text(text: str) -> tuple[str, Assignment]:
    """Return the hub's name and the assignment from the text that `to_text` returned.

    Raises: InvalidAssignment.
    """
    try:
        note = _NOTE.validate_json(text)
    except pydantic.ValidationError as error:
        raise InvalidAssignment(f"the note of an assignment cannot be read: {error}") from error
    return note.hub, note.assignment


_WIRE_NAMES = {
    "run_config": "run_config_json",
    "privacy": "privacy_json",
    "limits": "resource_limits",
    "requests": "resource_requests",
    "on_hold": "resting",
}
_COPIED = {
    field.name: _WIRE_NAMES.get(field.name, field.name)
    for field in dataclasses.fields(Assignment)
    if field.name not in ("client_app", "evaluates", "packages")
}
"""The fields that travel as they are, with their names in hanse.proto. A new field is one of them."""


def to_wire(assignment: Assignment, *, same_address: bool = False) -> hanse_pb2.Assignment:
    """Return the message of an assignment.

    same_address: the aggregator is reached where the agent reached the hub; `from_wire` fills that in.
    """
    message = hanse_pb2.Assignment(**{wire: getattr(assignment, name) for name, wire in _COPIED.items()})
    if same_address and assignment.aggregator_address:
        message.same_address, message.aggregator_address = True, ""
    if assignment.client_app is None:
        message.app.bundle = True
    else:
        message.app.installed.client_app = assignment.client_app
    if (packages := assignment.packages) is not None:
        message.packages.CopyFrom(hanse_pb2.LockSummary(names=packages.names, size_bytes=packages.size))
    if assignment.evaluates is not None:
        message.evaluates.CopyFrom(hanse_pb2.EvaluatedModel(**dataclasses.asdict(assignment.evaluates)))
    return message


def from_wire(message: hanse_pb2.Assignment, hub_address: str = "") -> Assignment:
    """Read one assignment. `hub_address` is the aggregator's address if the hub has one address for all.

    Raises: InvalidAssignment, which names the training and the field.
    """
    title = f"training {message.namespace}/{message.name}"
    for field in ("uid", "namespace", "name", "dataset"):
        if not getattr(message, field):
            raise InvalidAssignment(f"{title}: the hub sent no {field}")
    installed = message.app.WhichOneof("kind") == "installed"
    if not installed and not _DIGEST.fullmatch(message.app_digest):
        raise InvalidAssignment(
            f"{title}: app digest {message.app_digest[:100]!r} is not sha256: and 64 hexadecimal digits"
        )
    if message.aggregator_address and not addresses.is_host_port(message.aggregator_address):
        raise InvalidAssignment(f"{title}: {message.aggregator_address[:100]!r} is no host:port")
    for field, text in (("run_config_json", message.run_config_json), ("privacy_json", message.privacy_json)):
        try:
            if text and not isinstance(json.loads(text), dict):
                raise InvalidAssignment(f"{title}: {field} is no JSON object")
        except (ValueError, RecursionError) as error:
            raise InvalidAssignment(f"{title}: {field} is not JSON: {error}") from error
    if len(message.signatures) > training_api.MAXIMUM_SIGNATURES or any(
        len(signature) > training_api.MAXIMUM_SIGNATURE_CHARACTERS for signature in message.signatures
    ):
        raise InvalidAssignment(f"{title}: its signatures are too many or too long")
    if max(len(message.purpose), len(message.creator)) > MAXIMUM_STATEMENT_CHARACTERS:
        raise InvalidAssignment(f"{title}: its purpose or the name of its creator is too long")
    # What the hub has left out gets its default.
    sent = {field.name: _plain(value) for field, value in message.ListFields()}
    if message.same_address:
        sent.setdefault("aggregator_address", hub_address)
    copied: dict[str, Any] = {"app_digest": ""}
    copied |= {name: sent[wire] for name, wire in _COPIED.items() if wire in sent}
    return Assignment(
        **copied,
        client_app=message.app.installed.client_app if installed else None,
        evaluates=_evaluated(message, title),
        packages=_packages(message, title),
    )


def _plain(value: Any) -> Any:
    """Return a field's value without protobuf's containers."""
    if isinstance(value, Mapping):
        return dict(value)
    return tuple(value) if isinstance(value, MutableSequence) else value


def _packages(message: hanse_pb2.Assignment, title: str) -> app_packages.Summary | None:
    if not message.HasField("packages"):
        return None
    names = tuple(message.packages.names)
    if len(names) > app_packages.MAXIMUM_PACKAGES or any(len(name) > 100 for name in names):
        raise InvalidAssignment(f"{title}: the names of its packages are too many or too long")
    return app_packages.Summary(names, message.packages.size_bytes)


def _evaluated(message: hanse_pb2.Assignment, title: str) -> EvaluatedModel | None:
    """Return the model that an assignment evaluates, or None. Its names become names of objects and
    directories.

    Raises: InvalidAssignment.
    """
    if not message.HasField("evaluates"):
        return None
    model = message.evaluates
    named = meta.is_dns_label(model.service) and meta.is_dns_label(model.training)
    if not named or len(model.version) > 19 or not re.fullmatch(service.VERSION_PATTERN, model.version):
        raise InvalidAssignment(f"{title}: the model that it evaluates has an invalid name")
    return EvaluatedModel(model.service, model.training, model.version)
