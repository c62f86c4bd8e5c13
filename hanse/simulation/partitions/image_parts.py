"""Divides a folder of images among edges. Each image keeps its path, and with it its class."""

from __future__ import annotations

import dataclasses
import shutil
import unicodedata
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from hanse.session.errors import SimulationError
from hanse.simulation.partitions import schemes

SUFFIXES = (".bmp", ".gif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp")
MAX_FILES = 1_000_000
_HELD_OUT = frozenset({"val", "valid", "validation", "test"})


class Partition:
    """Divides a folder of images.

    rows: the number of images at each edge, by its name. notes: sentences about what was left out.

    Raises: SimulationError, OSError.
    """

    label, task = "folder", "classification"

    def __init__(self, folder: Path, scheme: schemes.Scheme) -> None:
        if scheme.by or scheme.label or scheme.person:
            raise SimulationError(
                "--by, --label and --person name columns; the class of an image is its folder"
            )
        self._folder, self._images, others = folder, list[Path](), 0
        for path in folder.rglob("*"):
            relative = path.relative_to(folder)
            if any(part.startswith((".", "__MACOSX")) for part in relative.parts):
                continue
            if path.is_symlink() and path.is_dir():
                raise SimulationError(f"{path} is a link to a folder; put the folder itself in its place")
            if path.is_file() and path.suffix.lower() in SUFFIXES and len(relative.parts) > 1:
                self._images.append(relative)
            elif path.is_file():
                others += 1
            if len(self._images) + others > MAX_FILES:
                raise SimulationError(f"--partition {folder}: the limit is {MAX_FILES:,} files; use a sample")
        self._images.sort()
        classes, groups = np.unique(classes_of(self._images), return_inverse=True)
        if len(classes) < 2:
            raise SimulationError(
                f"--partition {folder}: want a table's file, or a folder with one folder of images for each "
                f"class; found {len(classes)} such folder{'' if len(classes) == 1 else 's'}"
            )
        names, self._owners = schemes.assign(
            dataclasses.replace(scheme, label=self.label), groups.astype(np.int64), classes.tolist()
        )
        self.rows: dict[str, int] = dict(zip(names, np.bincount(self._owners).tolist(), strict=True))
        self.notes: list[str] = []
        if others:
            self.notes.append(f"files that are no images of a class were not copied: {others:,}")

    def write(self, directories: Sequence[Path]) -> None:
        """Copy each edge's images, in the order of `rows`. Raises: OSError."""
        for image, owner in zip(self._images, self._owners, strict=True):
            target = directories[owner] / image
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(self._folder / image, target)


def classes_of(images: Sequence[Path]) -> list[str]:
    """Return each image's class as the template for images finds it, whose app cannot import Hanse.

    The first folder is the class, unless the images are divided into `train` and other sides.
    """
    paths = [
        [unicodedata.normalize("NFC", part).strip().casefold() for part in path.parts] for path in images
    ]
    tops = {path[0] for path in paths}
    is_divided = "train" in tops and (len(tops) == 1 or not tops.isdisjoint(_HELD_OUT))
    return [second if is_divided and deeper else first for first, second, *deeper in paths]
