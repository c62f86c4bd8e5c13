"""The hub's assignments as Python values. There is one Assignment for each training and dataset.

An edge does not trust its hub. So the agent works only with the type `Checked`, and only `check` returns one.
Each field declares its check. This module cannot be imported if one does not.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Iterator, Mapping, MutableSequence
from typing import Annotated, Any, NewType

import pydantic

from federation.api import meta, service
from federation.api import training as training_api
from federation.api.fields import gpus
from federation.api.owner_rules import app_packages, statements
from federation.wire import hanse_pb2
from federation.wire.messages import assignment_fields as fields
from federation.wire.messages.assignment_fields import Declaration, Harmless, OnChange, Term

MAXIMUM_STATEMENT_CHARACTERS = training_api.MAXIMUM_PURPOSE_CHARACTERS
"""Of the purpose, and of the creator's name."""

_UID = fields.Text(128, r"[A-Za-z0-9][-A-Za-z0-9_.:/]*", "no uid", is_required=True)
_LABEL = fields.Text(63, meta.LABEL_PATTERN, "no DNS label", is_required=True)
_DIGEST = fields.Text(71, meta.DIGEST_PATTERN, "not sha256: and 64 hexadecimal digits")
_REFERENCE = fields.Text(512, meta.MODULE_PATTERN, "not module:attribute")
_DNS_NAME = fields.Text(253, meta.SUBDOMAIN_PATTERN, "no DNS name")
_IMAGE = fields.Text(1024, r"[^\x00-\x1f]+", "no name of an image")
_STRATEGY = fields.Text(128, r"[A-Za-z_][A-Za-z0-9_.:]*", "no name of a strategy")

_SAME_HOST = Harmless("The gate connects only to the host with which the edge joined.")
_ONLY_COMPARED = Harmless("The edge only reports whether its egress policy is in the way.")
_WITHIN_LIMITS = Harmless("The rule's limits bound it. Of a trainer's limits, only the devices count.")


class InvalidAssignmentError(Exception):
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


def _check_statement(name: str, text: str) -> str | None:
    if len(text) > MAXIMUM_STATEMENT_CHARACTERS:
        return "its purpose or the name of its creator is too long"
    return None


def _check_metric(name: str, metric: str) -> str | None:
    return f"its {name} is too long" if len(metric) > MAXIMUM_STATEMENT_CHARACTERS else None


def _check_needs(name: str, text: str) -> str | None:
    try:
        statements.parse(text)
    except ValueError:
        return f"its {name} is not a statement"
    return None


def _check_processes(name: str, count: object) -> str | None:
    if isinstance(count, int) and 1 <= count <= training_api.MAXIMUM_PROCESSES:
        return None
    return f"its number of {name} is not from 1 to {training_api.MAXIMUM_PROCESSES}"


def _check_idle_seconds(name: str, seconds: object) -> str | None:
    if isinstance(seconds, int) and 0 <= seconds <= training_api.MAXIMUM_IDLE_SECONDS:
        return None
    return f"its {name} is not from 0 to {training_api.MAXIMUM_IDLE_SECONDS}"


def _check_model(name: str, model: EvaluatedModel | None) -> str | None:
    if model is None:
        return None
    is_named = meta.is_dns_label(model.service) and meta.is_dns_label(model.training)
    if is_named and re.fullmatch(service.VERSION_PATTERN, model.version):
        return None
    return "the model that it evaluates has an invalid name"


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
    idle_seconds: how long a client may be idle before it is stopped; 0 if it keeps running.
    kept_metric, round_seconds: spec.model.keep.metric and spec.round.deadlineSeconds; empty and 0 if unknown.
    statement: spec.statement as JSON text; empty without one.
    """

    uid: Annotated[
        str,
        Declaration(
            _UID,
            OnChange.NEW_ASSIGNMENT,
            Harmless(
                "It names files and objects. The budget belongs to the dataset, whatever the training's uid."
            ),
        ),
    ]
    namespace: Annotated[str, Declaration(_LABEL, OnChange.NEW_ASSIGNMENT, Term("training"))]
    name: Annotated[str, Declaration(_LABEL, OnChange.NEW_ASSIGNMENT, Term("training"))]
    dataset: Annotated[str, Declaration(_LABEL, OnChange.NEW_ASSIGNMENT, Term("dataset"))]
    app_digest: Annotated[str, Declaration(_DIGEST, OnChange.REPLACE_CLIENT, Term("app_digest"))]
    client_app: Annotated[
        str | None, Declaration(_REFERENCE, OnChange.REPLACE_CLIENT, Term("client_app"))
    ] = None
    aggregator_address: Annotated[
        str, Declaration(fields.check_address, OnChange.KEEP_CLIENT, _SAME_HOST)
    ] = ""
    aggregator_server_name: Annotated[str, Declaration(_DNS_NAME, OnChange.KEEP_CLIENT, _SAME_HOST)] = ""
    run_config: Annotated[
        str,
        Declaration(
            fields.check_json_object, OnChange.REPLACE_CLIENT, Term("run_config"), wire_name="run_config_json"
        ),
    ] = "{}"
    privacy: Annotated[
        str,
        Declaration(
            fields.check_json_object, OnChange.REPLACE_CLIENT, Term("privacy"), wire_name="privacy_json"
        ),
    ] = "{}"
    image: Annotated[str, Declaration(_IMAGE, OnChange.REPLACE_CLIENT, Term("image"))] = ""
    strategy: Annotated[str, Declaration(_STRATEGY, OnChange.REPLACE_CLIENT, Term("strategy"))] = ""
    rounds: Annotated[int, Declaration(fields.check_integer, OnChange.DECIDE_AGAIN, Term("rounds"))] = 0
    limits: Annotated[
        Mapping[str, str],
        Declaration(
            fields.check_resources, OnChange.DECIDE_AGAIN, _WITHIN_LIMITS, wire_name="resource_limits"
        ),
    ] = dataclasses.field(default_factory=dict)
    requests: Annotated[
        Mapping[str, str],
        Declaration(
            fields.check_resources, OnChange.DECIDE_AGAIN, _WITHIN_LIMITS, wire_name="resource_requests"
        ),
    ] = dataclasses.field(default_factory=dict)
    maximum_restarts: Annotated[
        int,
        Declaration(
            fields.check_integer,
            OnChange.DECIDE_AGAIN,
            Harmless("It only repeats the same client. A private dataset's copies ignore it."),
        ),
    ] = training_api.DEFAULT_MAXIMUM_RESTARTS
    on_hold: Annotated[
        bool,
        Declaration(
            fields.check_flag,
            OnChange.KEEP_CLIENT,
            Harmless("It stops the client. A turn that it interrupts begins again."),
            wire_name="resting",
        ),
        pydantic.Field(alias="resting"),  # its name in annotations
    ] = False
    generation: Annotated[
        int,
        Declaration(
            fields.check_integer,
            OnChange.KEEP_CLIENT,
            Harmless("It only tells a resumed training from a suspended one."),
        ),
    ] = 0
    evaluates: Annotated[
        EvaluatedModel | None, Declaration(_check_model, OnChange.NEW_ASSIGNMENT, Term("use"))
    ] = None
    signatures: Annotated[
        tuple[str, ...],
        Declaration(
            fields.check_signatures,
            OnChange.KEEP_CLIENT,
            Harmless("The edge verifies them against the digest and the owner's keys."),
        ),
    ] = ()
    confidential: Annotated[
        bool,
        Declaration(
            fields.check_flag, OnChange.REPLACE_CLIENT, Harmless("It only makes the gate verify more.")
        ),
    ] = False
    packages: Annotated[
        app_packages.Summary | None,
        Declaration(
            fields.check_packages,
            OnChange.REPLACE_CLIENT,
            Harmless("The edge compares it with the lock, which the digest covers."),
        ),
    ] = None
    purpose: Annotated[str, Declaration(_check_statement, OnChange.REPLACE_CLIENT, Term("purpose"))] = ""
    creator: Annotated[str, Declaration(_check_statement, OnChange.REPLACE_CLIENT, Term("creator"))] = ""
    failed: Annotated[
        bool,
        Declaration(
            fields.check_flag,
            OnChange.REPLACE_CLIENT,
            Harmless("It only limits how long the saved state of a client on hold is kept."),
        ),
    ] = False
    processes: Annotated[
        int,
        Declaration(
            _check_processes,
            OnChange.REPLACE_CLIENT,
            Harmless("The ranks run the same app within the client's limits, and send one reply."),
        ),
    ] = 1
    idle_seconds: Annotated[
        int,
        Declaration(
            _check_idle_seconds,
            OnChange.REPLACE_CLIENT,
            Harmless("It only stops and starts the same client. A rule's limits.idleSeconds bounds it."),
        ),
    ] = 0
    discards_damaged_state: Annotated[
        bool,
        Declaration(
            fields.check_flag,
            OnChange.DECIDE_AGAIN,
            Harmless("It only removes saved state that no client can read."),
        ),
    ] = False
    kept_metric: Annotated[str, Declaration(_check_metric, OnChange.DECIDE_AGAIN, _ONLY_COMPARED)] = ""
    round_seconds: Annotated[
        int, Declaration(fields.check_integer, OnChange.DECIDE_AGAIN, _ONLY_COMPARED)
    ] = 0
    statement: Annotated[
        str,
        Declaration(
            _check_needs,
            OnChange.DECIDE_AGAIN,
            Harmless("It only makes the edge wait or warn, unless `release.limitsFrom` makes it a term."),
            wire_name="statement_json",
        ),
    ] = ""

    @property
    def has_gpu(self) -> bool:
        return gpus.count(self.requests, self.limits) > 0

    @property
    def from_bundle(self) -> bool:
        """Whether the app must be fetched from the hub."""
        return self.client_app is None

    @property
    def proven_digest(self) -> str:
        """The digest that the app's bytes must have. Empty for an installed app, even if the hub
        sends one.
        """
        return self.app_digest if self.from_bundle else ""

    @property
    def training(self) -> str:
        """The training as NAMESPACE/NAME. If a model is only evaluated, this is the training that made it,
        because the owner's policy names that one.
        """
        return f"{self.namespace}/{self.name if self.evaluates is None else self.evaluates.training}"

    @property
    def trains(self) -> bool:
        return self.evaluates is None and self.strategy != training_api.EVALUATION

    @property
    def current_statement(self) -> statements.Statement | None:
        """The statement, if it describes what this assignment will send."""
        statement = statements.parse(self.statement)
        if statement is None or statement.app_digest != self.proven_digest:
            return None
        return statement if self.trains else statement.without_arrays()

    @property
    def identity(self) -> Identity:
        return Identity(self.namespace, self.name, self.dataset, self.evaluates)


DECLARATIONS = fields.read_declarations(Assignment)

Checked = NewType("Checked", Assignment)
"""An assignment whose names are safe in paths and in objects. Its claims are still only the hub's word."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Note:
    hub: str
    assignment: Assignment


_NOTE = pydantic.TypeAdapter(_Note)


def to_text(hub: str, assignment: Assignment) -> str:
    """Return the assignment as JSON. It is stored with a workload, so that a restarted agent can read it with
    `from_text`. The statement may be too long for an annotation, and the hub sends it again.
    """
    note = _NOTE.dump_python(_Note(hub, assignment), by_alias=True, exclude={"assignment": {"statement"}})
    return json.dumps(note, sort_keys=True)


def from_text(text: str) -> tuple[str, Checked]:
    """Return the hub's name and the assignment from the text that `to_text` returned.

    Raises: InvalidAssignmentError.
    """
    try:
        note = _NOTE.validate_json(text)
    except pydantic.ValidationError as error:
        raise InvalidAssignmentError(f"the note of an assignment cannot be read: {error}") from error
    return note.hub, check(note.assignment)


_COPIED = {
    name: declaration.wire_name or name
    for name, declaration in DECLARATIONS.items()
    if name not in ("client_app", "evaluates", "packages")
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

    Raises: InvalidAssignmentError, which names the training and the field.
    """
    # What the hub has left out gets its default.
    sent = {field.name: _unwrap(value) for field, value in message.ListFields()}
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


def _unwrap(value: Any) -> Any:
    """Return a field's value without protobuf's containers."""
    if isinstance(value, Mapping):
        return dict(value)
    return tuple(value) if isinstance(value, MutableSequence) else value


def check(assignment: Assignment) -> Checked:
    """Return the assignment as `Checked`, or raise InvalidAssignmentError with the training and the field."""
    if problem := next(_find_problems(assignment), None):
        raise InvalidAssignmentError(
            f"training {assignment.namespace[:63]}/{assignment.name[:63]}: {problem}"
        )
    return Checked(assignment)


def _find_problems(assignment: Assignment) -> Iterator[str]:
    for name, declaration in DECLARATIONS.items():
        if problem := declaration.check(declaration.wire_name or name, getattr(assignment, name)):
            yield problem
    source = "app_digest" if assignment.from_bundle else "client_app"
    if not getattr(assignment, source):
        yield f"the hub sent no {source}"


def classify_change(before: Assignment, after: Assignment) -> OnChange:
    """Return the strongest effect that the changed fields declare."""
    effects = (
        declaration.on_change
        for name, declaration in DECLARATIONS.items()
        if getattr(before, name) != getattr(after, name)
    )
    return max(effects, default=OnChange.KEEP_CLIENT)
