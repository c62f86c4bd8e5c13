"""Divides a folder of images among edges. Each image keeps its path, and with it its class."""

from __future__ import annotations

import collections
import dataclasses
import re
import shutil
import unicodedata
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from federation.api import sentences
from hanse.apps.partitions import schemes
from hanse.common.session.errors import SimulationError

SUFFIXES = (".bmp", ".dcm", ".dicom", ".gif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp")
_FORMATS = "BMP, DICOM, GIF, JPEG, PNG, TIFF or WebP"
MAX_FILES = 1_000_000
_HELD_OUT = frozenset({"val", "valid", "validation", "test"})
_VOLUME = re.compile(r".*\.(nii|nii\.gz|mha|mhd|nrrd|mgz)", re.IGNORECASE)
_OTHER_FORMAT = re.compile(r".*\.(avif|cr2|dng|hei[cf]|j2k|jfif|jp2|jxl|ndpi|nef|p[bgp]m|svs)", re.IGNORECASE)
_MASK_FOLDER = re.compile(
    r"(masks?|labels?|annotations?|segmentations?|ground.?truth|gt)(tr|ts)?", re.IGNORECASE
)
_MASK_ENDING = re.compile(r"[_-](mask|seg|segmentation)([_-]?\d+)?$", re.IGNORECASE)
_DICOM_PREAMBLE, _DICOM_MARK = 128, b"DICM"
_BY_HAND = "omit --partition, and copy each edge's files into edges/NAME/data of the new directory"
_OWN_APP = f"write your own app (docs/guide/pytorch-app.md), pass it with --app, {_BY_HAND}"


class Partition:
    """Divides a folder of images.

    rows: the number of images at each edge, by its name. notes: sentences about what was left out.

    Raises: SimulationError, OSError.
    """

    label, task = "folder", "classification"

    def __init__(self, folder: Path, scheme: schemes.Scheme, *, for_template: bool = True) -> None:
        if scheme.by or scheme.label or scheme.person:
            raise SimulationError(
                "--by, --label and --person name columns; the class of an image is its folder"
            )
        self._folder, self._images, other_files = folder, list[Path](), list[Path]()
        for path in folder.rglob("*"):
            relative = path.relative_to(folder)
            if any(part.startswith((".", "__MACOSX", "lost+found")) for part in relative.parts):
                continue
            if path.is_symlink() and path.is_dir():
                raise SimulationError(f"{path} is a link to a folder; put the folder itself in its place")
            if path.is_file() and len(relative.parts) > 1 and _is_image(path):
                self._images.append(relative)
            elif path.is_file():
                other_files.append(relative)
            if len(self._images) + len(other_files) > MAX_FILES:
                raise SimulationError(f"--partition {folder}: the limit is {MAX_FILES:,} files; use a sample")
        self._images.sort()
        if for_template:
            _refuse_other_tasks(folder, self._images, other_files)
        else:
            _refuse_to_separate(folder, self._images, other_files)
        classes, groups = np.unique(classes_of(self._images), return_inverse=True)
        if len(classes) < 2:
            raise SimulationError(
                f"--partition {folder}: want a table's file, or a folder with one folder of images for each "
                f"class; found {len(classes)} such folder{'' if len(classes) == 1 else 's'} with {_FORMATS}"
            )
        names, self._owners = schemes.assign(
            dataclasses.replace(scheme, label=self.label), groups.astype(np.int64), classes.tolist()
        )
        self.rows: dict[str, int] = dict(zip(names, np.bincount(self._owners).tolist(), strict=True))
        self.classes = schemes.count_classes(names, self._owners, groups.astype(np.int64), classes.tolist())
        self.notes: list[str] = []
        if other_files:
            self.notes.append(f"files that are not images of a class were not copied: {len(other_files):,}")
        in_folders = [path for path in other_files if len(path.parts) > 1]
        every_class = classes_of([*self._images, *in_folders])
        if lost := sorted(set(every_class[len(self._images) :]) - set(every_class[: len(self._images)])):
            self.notes.append(
                f"{sentences.listed(lost)} is not a class, because it has no file in {_FORMATS}"
            )

    def write(self, directories: Sequence[Path]) -> None:
        """Copy each edge's images, in the order of `rows`. Raises: OSError."""
        for image, owner in zip(self._images, self._owners, strict=True):
            target = directories[owner] / image
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(self._folder / image, target)


def _is_image(path: Path) -> bool:
    """Scanners write DICOM files without a suffix."""
    if path.suffix.lower() in SUFFIXES:
        return True
    with path.open("rb") as file:
        return file.read(_DICOM_PREAMBLE + len(_DICOM_MARK))[_DICOM_PREAMBLE:] == _DICOM_MARK


def _refuse_other_tasks(folder: Path, images: Sequence[Path], other_files: Sequence[Path]) -> None:
    """The template would leave out volumes, and would learn to tell images from their masks."""
    if volumes := [path for path in other_files if _VOLUME.fullmatch(path.name)]:
        raise SimulationError(
            f"--partition {folder}: {min(volumes)} is a volume, such as NIfTI, and the template classifies "
            f"two-dimensional images; save slices as PNG, or {_OWN_APP}"
        )
    if unreadable := [path for path in other_files if path.parts[1:] and _OTHER_FORMAT.fullmatch(path.name)]:
        raise SimulationError(
            f"--partition {folder}: the template cannot read {len(unreadable):,} of the images, such as "
            f"{min(unreadable)}; convert them to {_FORMATS}, or remove them"
        )
    if (mask := _find_mask(images)) is not None:
        raise SimulationError(
            f"--partition {folder}: {mask} looks like a segmentation mask, and the template classifies whole "
            f"images; remove the masks, or {_OWN_APP}"
        )


def _refuse_to_separate(folder: Path, images: Sequence[Path], other_files: Sequence[Path]) -> None:
    """Only an own app knows which files belong together."""
    if not images and any(_VOLUME.fullmatch(path.name) for path in other_files):
        raise SimulationError(f"--partition {folder}: Hanse divides no volumes, such as NIfTI; {_BY_HAND}")
    if (mask := _find_mask(images)) is not None:
        raise SimulationError(
            f"--partition {folder}: {mask} looks like a segmentation mask, and could get to another edge "
            f"than its image; {_BY_HAND}"
        )


def _find_mask(images: Sequence[Path]) -> Path | None:
    """Return a file that has another image's name, with `_mask` or in a folder such as `masks`.

    Photos of people with and without a mask have such folders too, but no folder named `images`.
    """
    paths, names = set(images), collections.Counter(path.stem for path in images)
    has_image_folder = any(
        part.lower().startswith(("image", "img")) for path in images for part in path.parts[:-1]
    )
    for path in images:
        stem = _MASK_ENDING.sub("", path.stem)
        if stem and stem != path.stem and path.with_stem(stem) in paths:
            return path
        has_twin = names[stem] > 1 if stem == path.stem else stem in names
        if has_image_folder and has_twin and any(map(_MASK_FOLDER.fullmatch, path.parts[:-1])):
            return path
    return None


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
