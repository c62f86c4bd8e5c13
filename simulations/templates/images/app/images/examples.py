"""Reads an edge's images once, and chooses those that the owner's limits allow."""

import collections
import dataclasses
import functools
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch
from PIL import Image

from federation.tables.disclosure import images
from federation.tables.disclosure.limits import Limits, Withheld

from . import folders, network, pixels
from .options import Options

FILES_BETWEEN_LINES = 1000  # of the log


@dataclasses.dataclass(frozen=True)
class Side:
    """The images for training, or those for validation.

    features: no columns if all layers are trained. rare_classes: the edge may not name these.
    """

    loaders: list[network.Loader]
    classes: list[str]
    persons: list[str]
    features: torch.Tensor
    rare_classes: frozenset[str]


@dataclasses.dataclass(frozen=True)
class Examples:
    """unused: how many files are not used, by reason. stretched: see `pixels.Picture`."""

    training: Side
    validation: Side
    unused: dict[str, int]
    stretched: int
    shared_persons: int


@functools.cache
def read(directory: str, options: Options, limits: Limits) -> Examples:
    listing = folders.read(
        directory, options.validation_fraction, _read_patient, subfolders_are_persons=bool(limits.person)
    )
    readable, features, stretched = _open_all([*listing.training, *listing.validation], listing, options)
    if not readable:
        raise Withheld(f"no image can be used: {'; '.join(listing.unused)}")
    # On a private dataset, a refusal would depend on the files, and cost the other people their images.
    if not (options.skips_unreadable or limits.is_private):
        failures = {reason.value for reason in pixels.Reason} - {pixels.Reason.NO_IMAGE.value}
        if refusal_text := folders.describe_unreadable(listing, failures):
            raise Withheld(refusal_text)
    training = set(listing.training)
    is_training = np.array([image in training for image in readable])
    classes, persons = [name for _, name in readable], [listing.persons[path] for path, _ in readable]
    # The listing has named each image's person, so the check counts by these names.
    limits = dataclasses.replace(limits, person="person")
    rare_classes = images.list_rare_classes(classes, persons, limits)
    try:
        is_kept = images.choose(classes, persons, is_training, limits, keeps_rare_classes=True)
    except Withheld as refusal:
        raise Withheld(f"{refusal}. DICOM files with the same patient's id count as one person") from None

    unused = collections.Counter({reason: len(paths) for reason, paths in listing.unused.items()})
    unused += collections.Counter({images.LEFT_OUT: int((~is_kept).sum())})
    for reason, count in unused.items():  # the end of a log can reach the hub, so it names no file
        print(f"not used ({reason}): {count:,} files", flush=True)

    def select(is_chosen: np.ndarray) -> Side:
        rows = np.flatnonzero(is_chosen).tolist()
        loaders: list[network.Loader] = [functools.partial(_load, readable[row][0], options) for row in rows]
        side_classes, side_persons = [classes[row] for row in rows], [persons[row] for row in rows]
        return Side(loaders, side_classes, side_persons, features[rows], rare_classes)

    sides = select(is_kept & is_training), select(is_kept & ~is_training)
    return Examples(*sides, dict(unused), stretched, len(set(sides[0].persons) & set(sides[1].persons)))


def _open_all(
    files: Sequence[folders.Image], listing: folders.Listing, options: Options
) -> tuple[list[folders.Image], torch.Tensor, int]:
    """Return the images that can be read, their features, and how many are stretched."""
    readable, features, stretched = [], [], 0
    extractor = None if options.tunes_all else network.share(options.base_model)
    for number, (path, name) in enumerate(files, start=1):
        try:
            with path.open("rb") as file:
                picture = pixels.read(file, options.value_range)
        except pixels.Unreadable as error:
            listing.unused[error.reason.value].append(path)
            continue
        readable.append((path, name))
        stretched += picture.is_stretched
        if extractor is not None:
            features.append(network.apply(extractor, [picture.image]))
        if number % FILES_BETWEEN_LINES == 0:
            print(f"{number:,} of {len(files):,} images read", flush=True)
    return readable, torch.cat(features) if features else torch.empty(len(readable), 0), stretched


def _read_patient(path: Path) -> str:
    with path.open("rb") as file:
        return pixels.read_patient(file)


def _load(path: Path, options: Options) -> Image.Image:
    with path.open("rb") as file:
        return pixels.read(file, options.value_range).image
