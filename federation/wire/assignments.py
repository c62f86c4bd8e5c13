"""The hub's assignments as Python values. There is one Assignment for each training and data set.

An edge does not trust its hub. So the agent works only with the type `Checked`, and only `check` returns one.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Iterator, Mapping, MutableSequence, Sequence
from typing import Annotated, Any, NewType

import pydantic

from federation.api import app_packages, meta, service
from federation.api import training as training_api
from federation.wire import addresses, hanse_pb2

MAXIMUM_STATEMENT_CHARACTERS = training_api.MAXIMUM_PURPOSE_CHARACTERS
"""Of the purpose, and of the creator's name."""

_LABEL = (63, meta.LABEL_PATTERN, "no DNS label")
_FORMS = {
    "uid": (128, r"[A-Za-z0-9][-A-Za-z0-9_.:/]*", "no uid"),
    "namespace": _LABEL,
    "name": _LABEL,
    "dataset": _LABEL,
    "app_digest": (71, meta.DIGEST_PATTERN, "not sha256: and 64 hexadecimal digits"),
    "client_app": (512, meta.MODULE_PATTERN, "not module:attribute"),
    "aggregator_server_name": (253, meta.SUBDOMAIN_PATTERN, "no DNS name"),
    "image": (1024, r"[^\x00-\x1f]+", "no name of an image"),
    "strategy": (128, r"[A-Za-z_][A-Za-z0-9_.:]*", "no name of a strategy"),
}
"""For each text that becomes a path, a name or an argument: its most characters, its pattern, and what it is
otherwise. The hub's own API allows no more.
"""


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
class Identity:
    """What never changes under one uid, if the hub is honest. A client's certificate is for one identity."""

    namespace: str
    name: str
    dataset: str
    evaluates: EvaluatedModel | None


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

    @property
    def identity(self) -> Identity:
        return Identity(self.namespace, self.name, self.dataset, self.evaluates)


Checked = NewType("Checked", Assignment)
"""An assignment whose names are safe in paths and in objects. Its claims are still only the hub's word."""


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


def from_text(text: str) -> tuple[str, Checked]:
    """Return the hub's name and the assignment from the text that `to_text` returned.

    Raises: InvalidAssignment.
    """
    try:
        note = _NOTE.validate_json(text)
    except pydantic.ValidationError as error:
        raise InvalidAssignment(f"the note of an assignment cannot be read: {error}") from error
    return note.hub, check(note.assignment)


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


def from_wire(message: hanse_pb2.Assignment, hub_address: str = "") -> Checked:
    """Read one assignment. `hub_address` is the aggregator's address if the hub has one address for all.

    Raises: InvalidAssignment, which names the training and the field.
    """
    # What the hub has left out gets its default.
    sent = {field.name: _plain(value) for field, value in message.ListFields()}
    if message.same_address:
        sent.setdefault("aggregator_address", hub_address)
    copied: dict[str, Any] = dict.fromkeys(("uid", "namespace", "name", "dataset", "app_digest"), "")
    copied |= {name: sent[wire] for name, wire in _COPIED.items() if wire in sent}
    is_installed = message.app.WhichOneof("kind") == "installed"
    model, packages = message.evaluates, message.packages
    return check(
        Assignment(
            **copied,
            client_app=message.app.installed.client_app if is_installed else None,
            evaluates=EvaluatedModel(model.service, model.training, model.version)
            if message.HasField("evaluates")
            else None,
            packages=app_packages.Summary(tuple(packages.names), packages.size_bytes)
            if message.HasField("packages")
            else None,
        )
    )


def _plain(value: Any) -> Any:
    """Return a field's value without protobuf's containers."""
    if isinstance(value, Mapping):
        return dict(value)
    return tuple(value) if isinstance(value, MutableSequence) else value


def check(assignment: Assignment) -> Checked:
    """Return the assignment as `Checked`, or raise InvalidAssignment with the training and the field."""
    if problem := next(_find_problems(assignment), None):
        raise InvalidAssignment(f"training {assignment.namespace[:63]}/{assignment.name[:63]}: {problem}")
    return Checked(assignment)


def _find_problems(assignment: Assignment) -> Iterator[str]:
    source = "app_digest" if assignment.from_bundle else "client_app"
    for field in ("uid", "namespace", "name", "dataset", source):
        if not getattr(assignment, field):
            yield f"the hub sent no {field}"
    for field, (most_characters, pattern, fault) in _FORMS.items():
        text = getattr(assignment, field)
        if text and (len(text) > most_characters or not re.fullmatch(pattern, text)):
            yield f"its {field} {text[:100]!r} is {fault}"
    if assignment.aggregator_address and not addresses.is_host_port(assignment.aggregator_address):
        yield f"{assignment.aggregator_address[:100]!r} is no host:port"
    for field, text in (("run_config_json", assignment.run_config), ("privacy_json", assignment.privacy)):
        try:
            if text and not isinstance(json.loads(text), dict):
                yield f"{field} is no JSON object"
        except (ValueError, RecursionError) as error:
            yield f"{field} is not JSON: {error}"
    for amounts in (assignment.requests, assignment.limits):
        if _exceeds([*amounts, *amounts.values()], count=64, characters=meta.MAXIMUM_LABEL_KEY_CHARACTERS):
            yield "its resources are too many or too long"
    if _exceeds(
        assignment.signatures, training_api.MAXIMUM_SIGNATURES, training_api.MAXIMUM_SIGNATURE_CHARACTERS
    ):
        yield "its signatures are too many or too long"
    if max(len(assignment.purpose), len(assignment.creator)) > MAXIMUM_STATEMENT_CHARACTERS:
        yield "its purpose or the name of its creator is too long"
    packages, model = assignment.packages, assignment.evaluates
    if packages is not None and _exceeds(packages.names, app_packages.MAXIMUM_PACKAGES, characters=100):
        yield "the names of its packages are too many or too long"
    if model is not None:
        is_named = meta.is_dns_label(model.service) and meta.is_dns_label(model.training)
        if not is_named or not re.fullmatch(service.VERSION_PATTERN, model.version):
            yield "the model that it evaluates has an invalid name"


def _exceeds(texts: Sequence[str], count: int, characters: int) -> bool:
    return len(texts) > count or any(len(text) > characters for text in texts)
