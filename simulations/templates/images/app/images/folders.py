"""Finds an edge's images and their classes: DATA/CLASS/…, or DATA/train/CLASS/… beside DATA/val/CLASS/…."""

import collections
import dataclasses
import hashlib
import os
import unicodedata
from collections.abc import Iterator
from pathlib import Path

SUFFIXES = (".bmp", ".gif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp")
MAXIMUM_IMAGES = 1_000_000
_VALIDATION = ("val", "valid", "validation")

Image = tuple[Path, str]


@dataclasses.dataclass
class Listing:
    """Lists the files of a data set.

    training, validation: paths with their classes. unused: by reason, the other files.

    subfolders: for each image, its folder below that of the class; empty if it has none.
    """

    training: list[Image] = dataclasses.field(default_factory=list)
    validation: list[Image] = dataclasses.field(default_factory=list)
    unused: dict[str, list[Path]] = dataclasses.field(default_factory=lambda: collections.defaultdict(list))
    subfolders: dict[Path, str] = dataclasses.field(default_factory=dict)


def class_name(text: str) -> str:
    """`Cat`, `cat ` and `cat` are one class, on whichever system the folder was made."""
    return unicodedata.normalize("NFC", text).strip().casefold()


def read(directory: str | Path, validation_fraction: float) -> Listing:
    root, listing = Path(directory), Listing()
    tops = {class_name(path.name) for path in root.iterdir() if path.is_dir()}
    is_divided, has_validation = "train" in tops, not tops.isdisjoint(_VALIDATION)
    if is_divided and tops.isdisjoint((*_VALIDATION, "test")) and len(tops) > 1:
        is_divided = False  # a class of vehicles
    for count, path in enumerate(_files(root)):
        if count == MAXIMUM_IMAGES:
            raise ValueError(f"the data set has more than {MAXIMUM_IMAGES:,} files; use a sample")
        folders = [class_name(name) for name in path.relative_to(root).parts[:-1]]
        side = folders.pop(0) if is_divided and folders else "train"
        if path.suffix.lower() not in SUFFIXES:
            listing.unused[f"only {', '.join(SUFFIXES)} are read"].append(path)
        elif side not in ("train", *_VALIDATION):
            listing.unused["outside the folders train and val"].append(path)
        elif not folders:
            listing.unused["not in the folder of a class"].append(path)
        else:
            is_held_back = (
                side != "train" if is_divided and has_validation else _share(path) < validation_fraction
            )
            (listing.validation if is_held_back else listing.training).append((path, folders[0]))
            listing.subfolders[path] = "".join(folders[1:2])
    if not listing.training:
        raise ValueError("the data set has no images to train on; want one folder of images for each class")
    return listing


def _files(root: Path) -> Iterator[Path]:
    visited = set[str]()
    for directory, subdirectories, names in os.walk(root, followlinks=True):
        is_new = os.path.realpath(directory) not in visited
        visited.add(os.path.realpath(directory))
        subdirectories[:] = sorted(filter(_is_shown, subdirectories)) if is_new else []
        yield from (Path(directory, name) for name in sorted(filter(_is_shown, names)) if is_new)


def _is_shown(name: str) -> bool:
    return not name.startswith(".") and name not in ("__MACOSX", "Thumbs.db", "desktop.ini")


def _share(path: Path) -> float:
    """Return a number from 0 to 1 that depends only on the file's content."""
    with path.open("rb") as file:
        return int.from_bytes(hashlib.file_digest(file, "sha256").digest()[:4]) / 2**32
