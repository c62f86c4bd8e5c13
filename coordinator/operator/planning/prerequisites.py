"""Decides with what a training runs: its app, its first model, its image and its model store. Pure.

Clients and the journal belong to one app, and another app would lose the training's work. So a training keeps
the app with which it started. A source that changes, disappears or cannot be read is reported but ends
nothing. Only workloads that must be started wait, if the hub no longer has the app. An aggregator copies its
first model before the first round, so a started training does not need it any more.

On Kubernetes, models are stored in a claim of the training's namespace, or in an object store.
"""

from __future__ import annotations

import dataclasses
import ipaddress
import re
import urllib.parse
from collections.abc import Mapping
from typing import Any, Final

from coordinator.models.training_view import Training
from coordinator.operator.planning import snapshot
from federation.api import sentences
from federation.api import training as training_api
from federation.api.owner_rules import images
from federation.api.statuses import reasons

Reason = reasons.TrainingReason

_NOT_BEGUN = frozenset({"", Reason.NOT_STARTED, Reason.SUSPEND_REQUESTED})

BLOCKED_RECHECK_SECONDS = 15.0
"""After how long a missing app that a training needs is read again. No event reports its repair."""

WARNING_RECHECK_SECONDS = 60.0
"""After how long a changed source that blocks nothing is checked again."""


def began(status: training_api.FederatedTrainingStatus) -> bool:
    """Return whether the status shows that the training has started or is starting."""
    running = status.condition(reasons.TrainingCondition.RUNNING)
    return status.started_at is not None or running.reason not in _NOT_BEGUN


def has_journal_of_another_app(status: training_api.FederatedTrainingStatus) -> bool:
    """Return whether the journal belongs to another app than the one in the status."""
    return status.condition(reasons.TrainingCondition.RUNNING).reason == Reason.JOURNAL_OF_ANOTHER_APP


def app_to_keep(
    digest: str, resolved: snapshot.App | snapshot.Problem, stored_app: snapshot.App | None, place: str
) -> snapshot.App:
    """Return the app with which a training continues, and the problem with its source for the status.

    digest: of the app with which the training started.
    resolved: the current content of the source.
    stored_app: that app, if the hub itself has a copy.
    place: the name of the source for messages.
    """
    if isinstance(resolved, snapshot.App) and resolved.digest == digest:
        return resolved
    if isinstance(resolved, snapshot.App):
        reason: str = Reason.APP_CHANGED
        wrong = f"The app in {place} has changed since the training began; it is {resolved.digest} now."
    else:
        reason, wrong = resolved.reason, sentences.sentence(resolved.message)
        wrong = wrong if place in wrong else f"{place}: {wrong}"
    if stored_app is None:
        trouble = (
            f"{wrong} The hub no longer has the app that the training began with ({digest}): restore it "
            f"in {place}, and clients that wait for it start. Running clients continue."
        )
        return snapshot.App(digest, trouble=snapshot.Problem(reason, trouble), startable=False)
    goes_on = "The training continues with the app that it began with"
    if reason == Reason.APP_CHANGED:
        trouble = f"{wrong} {goes_on}; create another FederatedTraining for the new one."
    else:
        trouble = f"{wrong} {goes_on}, which the hub still has."
    return dataclasses.replace(stored_app, trouble=snapshot.Problem(reason, trouble))


def why_not_startable(app: snapshot.App | snapshot.Problem) -> snapshot.Problem | None:
    """Return why no aggregator can be started with this app; None if one can."""
    if isinstance(app, snapshot.Problem):
        return app
    if app.startable or app.trouble is None:
        return None
    return snapshot.Problem(app.trouble.reason, f"The aggregator has to be started. {app.trouble.message}")


def recheck_seconds(app: snapshot.App | snapshot.Problem) -> float | None:
    """Return after how long to check the source again; None if that is not needed."""
    if why_not_startable(app) is not None:
        return BLOCKED_RECHECK_SECONDS
    return WARNING_RECHECK_SECONDS if isinstance(app, snapshot.App) and app.trouble is not None else None


def first_model_training(training: snapshot.Training) -> str:
    """Return the training whose model this one starts with; empty if it names none."""
    first = training.spec.model.first
    return "" if first is None or first.training is None else first.training


def with_first_model(
    training: snapshot.Training, earlier: Mapping[str, Any] | None, *, started: bool
) -> snapshot.Training:
    """Return the training with its first model, or with the problem that delays its start.

    earlier: the training that it names, if that exists.
    started: whether the training has an aggregator.
    """
    first = training.spec.model.first
    if first is None or isinstance(training.app, snapshot.Problem):
        return training
    if first.url is not None:
        first_model = snapshot.FirstModel(first.url, first.sha256 or "", training.spec.model)
        return dataclasses.replace(training, first_model=first_model)
    assert first.training is not None
    model = Training(earlier or {}).model
    if first.training == training.name:  # its status has a model of this run later
        model = training.status.earlier_model
    if earlier is not None and model:
        output = training_api.read_spec(earlier["spec"])[0].model
        first_model = snapshot.FirstModel(model.uri, model.sha256, output, first.training)
        return dataclasses.replace(training, first_model=first_model)
    if started or began(training.status):
        return training
    return dataclasses.replace(training, app=_problem(training, first.training, earlier))


def _problem(training: snapshot.Training, name: str, earlier: Mapping[str, Any] | None) -> snapshot.Problem:
    if name == training.name:
        why = (
            "spec.model.from names this training itself, which has no model yet. To replace a training and "
            "start from its model, use `hanse apply`."
        )
        return snapshot.Problem(Reason.FIRST_MODEL_UNUSABLE, why)
    if earlier is None:
        why = (
            f"spec.model.from: there is no training {name} in namespace {training.namespace}. Fix the name, "
            "or refer to a deleted training's model by its url."
        )
        return snapshot.Problem(Reason.FIRST_MODEL_MISSING, why)
    status, phase = Training(earlier).status, Training(earlier).phase
    if snapshot.is_over(status):
        why = f"spec.model.from: training {name} is {phase} and has no model. Name another one."
        return snapshot.Problem(Reason.FIRST_MODEL_UNUSABLE, why)
    return snapshot.Problem(
        Reason.FIRST_MODEL_MISSING, f"It waits for the model of training {name}, which is {phase}."
    )


@dataclasses.dataclass(frozen=True, slots=True)
class ServerImages:
    """The images that aggregators may run.

    An aggregator has its training's model and identity, and its image contains the code that checks updates.
    So the hub administrator decides about images, as the owner of an edge does for clients.

    default: for trainings that name none; always allowed.
    allowed: patterns of other images, in which `*` matches any text.
    """

    default: str
    allowed: tuple[str, ...] = ()

    def choose(self, spec: training_api.FederatedTrainingSpec) -> str:
        """Return the image in a FederatedTraining's spec; empty if it names none."""
        return spec.server.image or self.default

    def refusal(self, spec: training_api.FederatedTrainingSpec) -> snapshot.Problem | None:
        """Return why this hub does not allow the image in a spec; None if it does."""
        image = spec.server.image
        if not image or self.allows(image):
            return None
        why = self.why_not("Aggregators", "spec.server.image")
        return snapshot.Problem(reasons.TrainingReason.IMAGE_NOT_ALLOWED, why)

    def allows(self, image: str) -> bool:
        """Return whether pods of this hub may run an image."""
        return image == self.default or any(images.matches(pattern, image) for pattern in self.allowed)

    def why_not(self, programs: str, field: str) -> str:
        """Return the sentence for an image that is not allowed."""
        hub_image = f"the hub's own image ({self.default})" if self.default else "the hub's own image"
        return (
            f"{programs} of this hub may run {' or '.join([hub_image, *self.allowed])} only; remove {field}, "
            "use an allowed one, or ask the hub administrator to add it to kubernetes.aggregator_images in "
            "the coordinator's configuration."
        )


MOUNT: Final = "/var/lib/hanse/models"
"""The directory at which an aggregator mounts the claim for models."""

FIRST_MOUNT: Final = "/var/lib/hanse/first-model"
"""The directory at which it mounts the claim of its first model, if that is another one."""

JOURNALS: Final = ".journals"
"""The directory of a claim with the aggregators' journals, each named after its training's uid."""

_CLAIM = re.compile(r"pvc://([a-z0-9]([-a-z0-9.]*[a-z0-9])?)((?:/[A-Za-z0-9][A-Za-z0-9._-]*)*)/?")


class UnusableStoreError(ValueError):
    """A hub on Kubernetes cannot use this store. The text says what to write instead."""


@dataclasses.dataclass(frozen=True, slots=True)
class ModelStore:
    """The store of a training's models.

    url: the URL that the aggregator opens.
    name: the name in statuses.
    claim: the claim that is mounted at MOUNT, if any.
    made: whether the hub creates that claim.
    secret: the Secret with the credentials of an object store, if it needs one.
    address: IP address and port of S3-compatible storage, if the manifest has them.
    """

    url: str
    name: str
    claim: str = ""
    made: bool = False
    secret: str = ""
    address: tuple[str, int] | None = None


def model_store(
    spec: training_api.FederatedTrainingSpec, default_claim: str, default_url: str = ""
) -> ModelStore:
    """Return the store for a FederatedTraining's spec.

    default_claim, default_url: the hub's defaults. The URL takes precedence.

    Raises: UnusableStoreError.
    """
    model = spec.model
    store_url = model.store or default_url
    secret = model.credentials.secret_name if model.credentials is not None else ""
    if not store_url:
        return ModelStore(f"file://{MOUNT}", f"pvc://{default_claim}", default_claim, made=True)
    if store_url.startswith("pvc://"):
        match = _CLAIM.fullmatch(store_url)
        if match is None:
            raise UnusableStoreError(
                f"spec.model.store {store_url}: "
                "want pvc://CLAIM or pvc://CLAIM/DIRECTORY with letters, digits, "
                "'.', '_' and '-'"
            )
        claim, prefix = match[1], match[3]
        is_default_claim = claim == default_claim
        return ModelStore(f"file://{MOUNT}{prefix}", f"pvc://{claim}{prefix}", claim, is_default_claim)
    if store_url.startswith("file://"):
        raise UnusableStoreError(
            f"spec.model.store {store_url}: file:// is for simulations; use pvc://CLAIM or an object store"
        )
    url, endpoint = store_url.rstrip("/"), model.endpoint or ""
    led_there = endpoint and url.startswith("s3://")  # only S3 uses the endpoint
    return ModelStore(url, url, secret=secret, address=ip_address(endpoint) if led_there else None)


@dataclasses.dataclass(frozen=True, slots=True)
class FirstModelStore:
    """The store of the model with which a training starts.

    url: the URL that the aggregator opens.
    claim: the claim that is mounted at FIRST_MOUNT, if any.
    secret, address: as in ModelStore.
    """

    url: str
    claim: str = ""
    secret: str = ""
    address: tuple[str, int] | None = None


def first_model_store(first: snapshot.FirstModel, mounted: str) -> FirstModelStore:
    """Return the store of a training's first model. mounted: the claim at MOUNT.

    Raises: UnusableStoreError.
    """
    if first.url.startswith("pvc://"):
        match = _CLAIM.fullmatch(first.url)
        if match is None:
            raise UnusableStoreError(
                f"spec.model.from.url {first.url}: want pvc://CLAIM/FILE with letters, digits, '.', '_' "
                "and '-'"
            )
        claim, path = match[1], match[3]
        if claim == mounted:
            return FirstModelStore(f"file://{MOUNT}{path}")
        return FirstModelStore(f"file://{FIRST_MOUNT}{path}", claim)
    if first.url.startswith("file://"):
        raise UnusableStoreError(
            f"spec.model.from: {first.url} is for simulations; use pvc://CLAIM/FILE or an object store"
        )
    credentials, endpoint = first.output.credentials, first.output.endpoint or ""
    secret = "" if credentials is None else credentials.secret_name
    is_there = endpoint and first.url.startswith("s3://")
    return FirstModelStore(first.url, secret=secret, address=ip_address(endpoint) if is_there else None)


def ip_address(endpoint: str) -> tuple[str, int] | None:
    """Return IP address and port of a URL; None for a name, whose addresses may change."""
    try:
        parts = urllib.parse.urlsplit(endpoint)
        host, port = parts.hostname or "", parts.port
    except ValueError as error:
        raise UnusableStoreError(
            f"spec.model.endpoint {endpoint}: want a URL like https://10.0.0.5:9000 ({error})"
        ) from error
    try:
        return str(ipaddress.ip_address(host)), port or (443 if parts.scheme == "https" else 80)
    except ValueError:
        return None
