"""The models that a hub asks an edge to serve, as Python values, and what the edge reports about them."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
from collections.abc import Mapping

import pydantic

from federation.api import meta, service
from federation.api.statuses import kept_models, reasons
from federation.wire import hanse_pb2

_DIGEST = re.compile(meta.DIGEST_PATTERN)
_VERSION = re.compile(service.VERSION_PATTERN)
_MODULE = re.compile(meta.MODULE_PATTERN)
_MODEL = re.compile(kept_models.MODEL_PATTERN)
MOST_REPLICAS = 1000
MOST_VERSIONS = 8


class InvalidServedModel(Exception):
    """The hub sent a model that this agent cannot serve."""


@dataclasses.dataclass(frozen=True, slots=True)
class ModelVersion:
    """What a version consists of.

    name: TRAINING.VERSION. sha256: of its weights in the hub's store. code_digest: see `digest_code`.
    image: of its server; empty for the edge's client image.
    is_unedited: the hub has recorded it before any edit of its training. So a model that 0.8.0 has stored at
        an edge, without noting its run config, has the right one.
    """

    name: str
    sha256: str
    code_digest: str
    image: str = ""
    is_unedited: bool = False


def digest_code(app_digest: str, client_app: str | None, run_config: Mapping[str, object]) -> str:
    """Return the digest of an app with its overrides. The app's own digest covers its locked packages."""
    settings = {
        key: int(value) if isinstance(value, float) and value.is_integer() else value  # as an API server does
        for key, value in run_config.items()
    }
    content = json.dumps([app_digest, client_app or "", settings], sort_keys=True)
    return f"sha256:{hashlib.sha256(content.encode()).hexdigest()}"


@dataclasses.dataclass(frozen=True, slots=True)
class ServedModel:
    """One ModelService, as an edge needs it.

    namespace, name: of the ModelService.
    training, version: which model; `dataset` and `app_digest` are those of the training.
    app_digest: empty for an app that is installed in the image.
    image: empty for the edge's client image. predictor: empty for the one that the app names.
    rollout: spec.rollout as JSON; empty if the model always takes over.
    needs_comparison: the federation has not accepted it, so it must not be an edge's first model.
    is_pinned: it skips the service's rollout, so it answers only while it is wanted.
    versions: this model, the trial and the edge's baseline, as far as the hub has their records.
    trial_version, trial_app_digest: a newer version of the training, which the edge compares with its
        baseline but does not serve; empty if there is none.
    """

    namespace: str
    name: str
    training: str
    version: str
    dataset: str
    app_digest: str = ""
    image: str = ""
    predictor: str = ""
    minimum_replicas: int = 1
    maximum_replicas: int = 1
    cpu_utilization: int = 70
    limits: Mapping[str, str] = dataclasses.field(default_factory=dict)
    requests: Mapping[str, str] = dataclasses.field(default_factory=dict)
    rollout: str = ""
    needs_comparison: bool = False
    is_pinned: bool = False
    versions: tuple[ModelVersion, ...] = ()
    trial_version: str = ""
    trial_app_digest: str = ""

    def find_version(self, name: str) -> ModelVersion | None:
        return next((version for version in self.versions if version.name == name), None)

    @property
    def trial(self) -> ServedModel | None:
        """The trial, as the hub will send it if the federation accepts it; None if there is none."""
        version = self.find_version(f"{self.training}.{self.trial_version}")
        if version is None or not self.rollout:
            return None
        return dataclasses.replace(
            self,
            version=self.trial_version,
            app_digest=self.trial_app_digest,
            image=version.image,
            needs_comparison=True,
            trial_version="",
            trial_app_digest="",
        )

    @property
    def key(self) -> tuple[str, str]:
        """Namespace and name of the service."""
        return self.namespace, self.name

    @property
    def rule(self) -> service.Rollout | None:
        """When the model takes over from an earlier one; None: always."""
        return service.Rollout.model_validate_json(self.rollout) if self.rollout else None


@dataclasses.dataclass(frozen=True, slots=True)
class Status:
    """What an edge answers with.

    version: that of its ready pods; empty without any.
    needs_evaluation: the hub should have a model evaluated at this edge.
    answers: a pod answers requests, with any version.
    baseline: the last model that has passed rollout and has answered here, as TRAINING.VERSION. It is empty
        if there is none.
    rejected: the wanted model, if it has not passed here.
    needed: the model to evaluate; empty for the wanted one.
    verdicts: on the wanted model and on the trial, by name.
    has_weights: the needed model is stored here, so its evaluation need not carry the weights.
    """

    state: reasons.ServingState
    version: str = ""
    message: str = ""
    needs_evaluation: bool = False
    answers: bool = False
    baseline: str = ""
    rejected: str = ""
    needed: str = ""
    verdicts: Mapping[str, reasons.Verdict] = dataclasses.field(default_factory=dict)
    has_weights: bool = False


def to_wire(model: ServedModel) -> hanse_pb2.ServedModel:
    return hanse_pb2.ServedModel(
        namespace=model.namespace,
        name=model.name,
        training=model.training,
        version=model.version,
        dataset=model.dataset,
        app_digest=model.app_digest,
        image=model.image,
        predictor=model.predictor,
        minimum_replicas=model.minimum_replicas,
        maximum_replicas=model.maximum_replicas,
        cpu_utilization=model.cpu_utilization,
        resource_limits=dict(model.limits),
        resource_requests=dict(model.requests),
        rollout_json=model.rollout,
        needs_comparison=model.needs_comparison,
        is_pinned=model.is_pinned,
        versions=[hanse_pb2.ModelVersion(**dataclasses.asdict(version)) for version in model.versions],
        trial_version=model.trial_version,
        trial_app_digest=model.trial_app_digest,
    )


def from_wire(message: hanse_pb2.ServedModel) -> ServedModel:
    """Return the model in a message.

    Raises: InvalidServedModel. The names become names of objects, so they are checked.
    """
    title = f"model service {message.namespace[:63]}/{message.name[:63]}"
    for field in ("namespace", "name", "training", "dataset"):
        if not meta.is_dns_label(getattr(message, field)):
            raise InvalidServedModel(f"{title}: its {field} is not a DNS label")
    for version in (message.version, message.trial_version or message.version):
        if not _VERSION.fullmatch(version) or len(version) > 19:
            raise InvalidServedModel(f"{title}: {version[:40]!r} is not a version")
    if any(
        digest and not _DIGEST.fullmatch(digest) for digest in (message.app_digest, message.trial_app_digest)
    ):
        raise InvalidServedModel(f"{title}: the app's digest is not sha256: and 64 digits")
    if message.predictor and not _MODULE.fullmatch(message.predictor):
        raise InvalidServedModel(f"{title}: {message.predictor[:100]!r} is not module:function")
    if not 1 <= message.minimum_replicas <= message.maximum_replicas <= MOST_REPLICAS:
        raise InvalidServedModel(f"{title}: its replicas are not from 1 to {MOST_REPLICAS}")
    if len(message.versions) > MOST_VERSIONS or not all(map(_is_valid, message.versions)):
        raise InvalidServedModel(f"{title}: it has an invalid version, or more than {MOST_VERSIONS}")
    try:
        if message.rollout_json:
            service.Rollout.model_validate_json(message.rollout_json)
        for amounts in (message.resource_limits, message.resource_requests):
            for amount in amounts.values():
                meta.quantity(amount)
    except ValueError as error:  # pydantic's error is one
        why = error.errors()[0]["msg"] if isinstance(error, pydantic.ValidationError) else error
        raise InvalidServedModel(f"{title}: {why}") from error
    return ServedModel(
        namespace=message.namespace,
        name=message.name,
        training=message.training,
        version=message.version,
        dataset=message.dataset,
        app_digest=message.app_digest,
        image=message.image,
        predictor=message.predictor,
        minimum_replicas=message.minimum_replicas,
        maximum_replicas=message.maximum_replicas,
        cpu_utilization=message.cpu_utilization or service.Replicas().cpu_utilization,
        limits=dict(message.resource_limits),
        requests=dict(message.resource_requests),
        rollout=message.rollout_json,
        needs_comparison=message.needs_comparison,
        is_pinned=message.is_pinned,
        versions=tuple(
            ModelVersion(sent.name, sent.sha256, sent.code_digest, sent.image, sent.is_unedited)
            for sent in message.versions
        ),
        trial_version=message.trial_version,
        trial_app_digest=message.trial_app_digest,
    )


def _is_valid(version: hanse_pb2.ModelVersion) -> bool:
    digests = (version.code_digest, f"sha256:{version.sha256}")
    return bool(_MODEL.fullmatch(version.name)) and all(map(_DIGEST.fullmatch, digests))


def status_to_wire(key: tuple[str, str], status: Status) -> hanse_pb2.ServingStatus:
    """Return the message of a status. key: namespace and name of the service."""
    return hanse_pb2.ServingStatus(
        namespace=key[0],
        name=key[1],
        state=status.state.value,
        version=status.version,
        message=status.message,
        needs_evaluation=status.needs_evaluation,
        answers=status.answers,
        baseline=status.baseline,
        rejected=status.rejected,
        needed=status.needed,
        verdicts={name: verdict.value for name, verdict in status.verdicts.items()},
        has_weights=status.has_weights,
    )


def status_from_wire(message: hanse_pb2.ServingStatus) -> tuple[tuple[str, str], Status]:
    """Return a service's key and its status. Texts are as the edge sent them, except names of models.

    A state of a newer agent counts as Starting.
    """
    try:
        state = reasons.ServingState(message.state)
    except ValueError:
        state = reasons.ServingState.STARTING
    is_version = _VERSION.fullmatch(message.version) and len(message.version) <= 19
    version = message.version if is_version else ""
    status = Status(
        state,
        version,
        message.message,
        bool(message.needs_evaluation),
        message.answers,
        baseline=_read_name(message.baseline),
        rejected=_read_name(message.rejected),
        needed=_read_name(message.needed),
        verdicts=_read_verdicts(message.verdicts),
        has_weights=message.has_weights,
    )
    return (message.namespace, message.name), status


def _read_verdicts(sent: Mapping[str, str]) -> dict[str, reasons.Verdict]:
    """Return the valid verdicts among the first MOST_VERSIONS. One of a newer agent counts as Pending."""
    known = {verdict.value: verdict for verdict in reasons.Verdict}
    names = filter(_read_name, sorted(sent)[:MOST_VERSIONS])
    return {name: known.get(sent[name], reasons.Verdict.PENDING) for name in names}


def _read_name(text: str) -> str:
    return text if _MODEL.fullmatch(text) else ""
