"""Opens a stored model: its arrays, its card, and the app that made it.

    DIRECTORY/model.safetensors  card.json  app.fab (only if the app was packed)

The directory is one round of a model store, the results of a simulation, or what `hanse models` has fetched.
Models that older releases have stored can be opened too. This module does not import Flower.
"""

from __future__ import annotations

import dataclasses
import hashlib
import pathlib
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import safetensors

from federation.api import user_errors
from federation.apps import bundle, written_files
from federation.apps import errors as app_errors
from federation.models import cards, older_cards

if TYPE_CHECKING:
    import numpy.typing as npt

MODEL = "model.safetensors"
CARD = "card.json"
APP = "app.fab"
DECLARED_FILES = "declared-files"
"""Only in MLflow: the directory with the files that the app's lock lists, by their paths in the app."""

NUMPY = "numpy.ndarray"
"""The serialisation of arrays that numpy can read."""

Arrays = dict[str, "npt.NDArray[Any]"]


class ModelUnreadable(user_errors.Refused, ValueError):
    """A directory has no model that can be opened. The text is one sentence with the next step."""


@dataclasses.dataclass(frozen=True)
class StoredModel:
    """A model as it was stored.

    arrays: by the names that the app gave them, in the app's order.
    card: the content of card.json.
    app: the packed app (see federation/apps/bundle.py); None if it was installed in an image, or if an older
        release has stored the model.
    """

    arrays: Arrays
    card: cards.Card
    app: bytes | None = None
    directory: pathlib.Path | None = None

    @property
    def run_config(self) -> Mapping[str, Any]:
        """That of its training, with the app's defaults. Empty in the oldest cards."""
        return (self.card.get("configuration") or {}).get("runConfig") or {}

    def open_files(self, place: pathlib.Path) -> pathlib.Path:
        """Return the directory with the files that the ServerApp wrote. Raises: ModelUnreadable, OSError.

        place: an empty directory, into which a store's archive is unpacked.
        """
        if self.directory is not None and (self.directory / written_files.DIRECTORY).is_dir():
            return self.directory / written_files.DIRECTORY
        if not self.card.get("files"):
            return place
        if self.directory is None or not (self.directory / written_files.ARCHIVE).is_file():
            raise ModelUnreadable(
                "the files that the ServerApp wrote are not beside the model; fetch them with "
                f"`hanse models`, and copy its directory {written_files.DIRECTORY} there"
            )
        try:
            written_files.unpack(self.directory / written_files.ARCHIVE, place)
        except ValueError as error:
            raise ModelUnreadable(f"{written_files.ARCHIVE}: {error}; fetch the model again") from error
        return place


def open_model(directory: pathlib.Path) -> StoredModel:
    """Open the model in a directory, and check that its files belong together.

    Raises: ModelUnreadable; OSError if a file cannot be read.
    """
    card = read_card(directory)
    file = directory / MODEL
    if not file.is_file():
        raise ModelUnreadable(f"{directory}: there is no {MODEL} beside {CARD}; copy it there as well")
    with file.open("rb") as stream:
        sha256 = hashlib.file_digest(stream, "sha256").hexdigest()
    if sha256 != card.get("sha256"):
        raise ModelUnreadable(
            f"{file} has SHA-256 {sha256}, and its card says {card.get('sha256')}; fetch both files again"
        )
    return StoredModel(
        read_arrays(file, card), card, _app(directory, str(card.get("app_digest") or "")), directory
    )


def read_card(directory: pathlib.Path) -> cards.Card:
    """Return the card in a directory, in today's format. Raises: ModelUnreadable, OSError."""
    file = directory / CARD
    if not file.is_file():
        raise ModelUnreadable(f"{directory}: there is no {CARD}; pass the directory of a stored model")
    try:
        card = cards.parse(file.read_bytes())
    except ValueError as error:
        raise ModelUnreadable(f"{file} {error}; fetch the model again") from error
    return older_cards.migrate(card, directory)


def read_arrays(file: pathlib.Path, card: cards.Card | None = None) -> Arrays:
    """Return the arrays of a safetensors file, in the order and with the names of its card, if it has one.

    Raises: ModelUnreadable, OSError.
    """
    from federation.models import tensor_files  # most commands read only cards, and need not wait for numpy

    try:
        stored = tensor_files.load(file)
    except (safetensors.SafetensorError, TypeError, ValueError) as error:
        why = str(error).rstrip(".")
        raise ModelUnreadable(f"{file} cannot be read as safetensors: {why}; see what wrote it") from error
    card = card or {}
    described: Mapping[str, Any] = card.get("arrays") or {name: {} for name in stored}
    names = card.get("array_names") or _natural_order(list(described))
    arrays = {}
    try:
        for name in names:
            array = stored[described[name].get("name", name)]
            is_npy = described[name].get("serialization") == NUMPY
            arrays[name] = tensor_files.from_npy(array) if is_npy else array
    except (KeyError, ValueError) as error:
        raise ModelUnreadable(f"{file} is not the model of its card: {error}; fetch both again") from error
    return arrays


def _natural_order(names: Sequence[str]) -> Sequence[str]:
    """Return names whose order no card has. Numbers are the positions of a list: 2 comes before 10."""
    return sorted(names, key=int) if all(name.isascii() and name.isdigit() for name in names) else names


def _app(directory: pathlib.Path, digest: str) -> bytes | None:
    file = directory / APP
    if not file.is_file():
        return None
    try:
        return bundle.read_file(file, digest)
    except app_errors.AppError as error:
        raise ModelUnreadable(f"{error}; fetch the model again") from error
