"""The model with which a training starts, if spec.model.from names one: it replaces the app's own.

It is copied beside the journal before the app starts. So an aggregator that restarts uses the same one, even
if the store has deleted or replaced it.
"""

from __future__ import annotations

import dataclasses
import json
import pathlib
import shutil
import threading
import urllib.parse
from collections.abc import Sequence

import numpy as np
from flwr.app import Array, ArrayRecord

from coordinator.aggregator import config as aggregator_config
from coordinator.models import model_store
from federation.api import sentences
from federation.flower import messages as flower_messages
from federation.flower import model_files
from federation.models import cards, stored_models
from federation.system import durable
from federation.telemetry import logs

log = logs.get_logger(__name__)

DIRECTORY = "first-model"
"""The copy's directory, within the journal's."""

ORIGIN = "origin.json"

_SUFFIX = ".safetensors"
_SHOWN_NAMES = 5


class UnusableModelError(Exception):
    """The training cannot start with this model. The text is one sentence with the next step."""


@dataclasses.dataclass(frozen=True)
class Copy:
    """A copied model, and where it came from, for the new model's card."""

    model: stored_models.StoredModel
    origin: cards.Parent

    @property
    def title(self) -> str:
        """Its name in messages."""
        return str(self.origin.get("training") or self.origin["url"])


def open_copy(first_model: aggregator_config.FirstModel | None, beside: pathlib.Path) -> Copy:
    """Return the model, from the copy in the journal's directory. It is copied there if that is missing.

    first_model: None if an earlier aggregator has made the copy, and the model no longer exists.

    Raises: UnusableModelError.
    """
    place = beside / DIRECTORY
    title = "" if first_model is None else first_model.training or first_model.name or first_model.url
    try:
        if not place.exists():
            if first_model is None:
                raise ValueError("it was deleted before it was copied")
            _copy(first_model, place)
        card = stored_models.read_card(place) if (place / stored_models.CARD).exists() else {}
        arrays = stored_models.read_arrays(place / stored_models.MODEL, card)
        origin = json.loads((place / ORIGIN).read_bytes())
    except FileNotFoundError as error:
        raise UnusableModelError(
            f"spec.model.from: the model of {title} no longer exists in its store; name another one"
        ) from error
    except (OSError, ValueError, model_store.BlobError) as error:
        which = f"the model of {title}" if title else "the model"
        raise UnusableModelError(f"spec.model.from: {which} cannot be read: {error}") from error
    return Copy(stored_models.StoredModel(arrays, card), origin)


def remove_copy(beside: pathlib.Path) -> None:
    """Delete the copy. The training is over."""
    shutil.rmtree(beside / DIRECTORY, ignore_errors=True)


def _copy(first_model: aggregator_config.FirstModel, place: pathlib.Path) -> None:
    key = model_store.Key(endpoint=first_model.endpoint)
    if first_model.credentials is not None:
        key = model_store.key_from(first_model.credentials, first_model.endpoint)
    url = first_model.url.rstrip("/")
    if url.startswith("file://") and not pathlib.Path(url.removeprefix("file://")).exists():
        url = urllib.parse.unquote(url)  # fsspec reads %20 as three characters
    directory, _, name = url.rpartition("/") if url.endswith(_SUFFIX) else (url, "", stored_models.MODEL)
    with durable.replacing(place) as unfinished:
        unfinished.mkdir()
        model_store.fetch(directory, name, unfinished / stored_models.MODEL, key)
        sha256 = model_files.sha256_of(unfinished / stored_models.MODEL)
        if first_model.sha256 and sha256 != first_model.sha256:
            raise ValueError(
                f"its SHA-256 is {sha256}, not {first_model.sha256}; correct sha256, or restore the file"
            )
        if name == stored_models.MODEL:
            try:
                model_store.fetch(directory, stored_models.CARD, unfinished / stored_models.CARD, key)
            except FileNotFoundError:  # a file that no training has made
                (unfinished / stored_models.CARD).unlink(missing_ok=True)
        card = stored_models.read_card(unfinished) if (unfinished / stored_models.CARD).exists() else {}
        if training := card.get("training") or first_model.training:
            parent = cards.Parent(training=training, round=card.get("round"), sha256=sha256)
        else:
            parent = cards.Parent(url=first_model.name or url, sha256=sha256)
        (unfinished / ORIGIN).write_text(json.dumps(parent), encoding="utf-8")


class FirstModel:
    """Replaces the app's first model in each strategy or message that begins with it. Thread-safe."""

    def __init__(self, copy: Copy) -> None:
        self._stored = model_files.record_of(copy.model)
        self._title = copy.title
        self._app_digests: Sequence[tuple[str, bytes]] | None = None
        self._lock = threading.Lock()

    @property
    def is_used(self) -> bool:
        """Whether the app has shown its first model."""
        return self._app_digests is not None

    def instead_of(self, app_model: ArrayRecord) -> ArrayRecord:
        """Return the arrays with which a strategy starts.

        An app may start several strategies. Each one that would start with the app's first model starts with
        this one. The others continue with a result of the app.

        Raises: UnusableModelError.
        """
        digests = [(name, flower_messages.digest_of(array)) for name, array in app_model.items()]
        with self._lock:
            if self._app_digests is None:
                self._app_digests = digests
            if digests != self._app_digests:
                return app_model
        return fitted(self._stored, app_model, self._title)

    def fill(self, sent: ArrayRecord, *, trains: bool) -> None:
        """Replace the values of the app's first model in a record that the app sends without a strategy.

        The record is changed in place, because the app may compute its next model from it.
        trains: for training. Otherwise arrays that do not fit are something else, and stay as they are.

        Raises: UnusableModelError.
        """
        try:
            instead = self.instead_of(sent)
        except UnusableModelError:
            if trains:
                raise
            self._app_digests = None
            return
        if instead is not sent:
            for name, array in instead.items():
                sent[name] = array


def fitted(stored: ArrayRecord, app_model: ArrayRecord, title: str) -> ArrayRecord:
    """Return stored arrays with the names, order and types of the app's own model.

    An app without a first model gets them as they are. Numbered arrays are a list, and match by position. An
    empty array is a placeholder, and matches any shape.

    Raises: UnusableModelError.
    """
    if not any(array.shape or array.data for array in app_model.values()):
        return stored
    names = {name: name for name in app_model}
    if len(app_model) == len(stored) and (_is_list(app_model) or _is_list(stored)):
        names = dict(zip(app_model, stored, strict=True))
    missing = [name for name in app_model if names[name] not in stored]
    surplus = [name for name in stored if name not in names.values()]
    if missing or surplus:
        raise UnusableModelError(
            f"spec.model.from: the model of {title} does not fit the app: "
            + " and ".join(
                f"{which} {sentences.listed(names, _SHOWN_NAMES)}"
                for which, names in (("it lacks", missing), ("the app's model lacks", surplus))
                if names
            )
            + "; name a model of the same kind"
        )
    return ArrayRecord(
        {name: _like(stored[names[name]], array, name, title) for name, array in app_model.items()}
    )


def _is_list(record: ArrayRecord) -> bool:
    return list(record) == [str(number) for number in range(len(record))]


def _like(stored: Array, app_array: Array, name: str, title: str) -> Array:
    """Return a stored array with the type of the app's own one. Raises: UnusableModelError."""
    # Apps store texts and trees as flat arrays of bytes, whose length says nothing about the kind of model.
    are_bytes = all(array.dtype == "uint8" and len(array.shape) == 1 for array in (stored, app_array))
    if 0 in app_array.shape or stored.stype != app_array.stype or are_bytes:
        return stored
    if stored.stype == stored_models.NUMPY and not all(map(model_files.read_numbers, (stored, app_array))):
        return stored  # the description of opaque bytes may say anything
    if tuple(stored.shape) != tuple(app_array.shape):
        raise UnusableModelError(
            f"spec.model.from: array {name} of {title} has the shape {tuple(stored.shape)}, and the app's "
            f"has {tuple(app_array.shape)}; name a model of the same kind, or correct the app's configuration"
        )
    if stored.dtype == app_array.dtype:
        return stored
    values, dtype = model_files.values(stored), np.dtype(app_array.dtype)
    if not np.can_cast(values.dtype, dtype, "same_kind"):
        raise UnusableModelError(
            f"spec.model.from: array {name} of {title} has the type {stored.dtype}, and the app's has "
            f"{app_array.dtype}; name a model of the same kind"
        )
    return Array(np.asarray(values, dtype))
