"""Finds an edge's images and their classes: DATA/CLASS/…, or DATA/train/CLASS/… beside DATA/val/CLASS/…."""

import collections
import dataclasses
import hashlib
import os
import re
import unicodedata
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

SUFFIXES = (".bmp", ".dcm", ".dicom", ".gif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp")
OTHER_FORMATS = re.compile(r".*\.(avif|cr2|dng|hei[cf]|j2k|jfif|jp2|jxl|ndpi|nef|p[bgp]m|svs)", re.IGNORECASE)
"""Images that the template cannot read. Any other file is taken for a note."""
MAXIMUM_IMAGES = 1_000_000
VOLUME = re.compile(r".*\.(nii|nii\.gz|mha|mhd|nrrd|mgz)", re.IGNORECASE)
MASK = re.compile(r".+[_-](mask|seg|segmentation)([_-]?\d+)?\.\w+", re.IGNORECASE)
"""As in `case7_mask.png` beside `case7.png`."""
_VALIDATION = ("val", "valid", "validation")
_MADE_BY_SYSTEMS = (
    "lost+found",
    "__MACOSX",
    "Thumbs.db",
    "desktop.ini",
    "System Volume Information",
    "$RECYCLE.BIN",
)

Image = tuple[Path, str]


@dataclasses.dataclass
class Listing:
    """Lists the files of a data set.

    training, validation: paths with their classes. unused: by reason, the other files.

    persons: for each image, a text that is the same for all images of one person.
    """

    training: list[Image] = dataclasses.field(default_factory=list)
    validation: list[Image] = dataclasses.field(default_factory=list)
    unused: dict[str, list[Path]] = dataclasses.field(default_factory=lambda: collections.defaultdict(list))
    persons: dict[Path, str] = dataclasses.field(default_factory=dict)


def class_name(text: str) -> str:
    """`Cat`, `cat ` and `cat` are one class, on whichever system the folder was made."""
    return unicodedata.normalize("NFC", text).strip().casefold()


def read(
    directory: str | Path,
    validation_fraction: float,
    read_patient: Callable[[Path], str] = lambda _: "",
    *,
    subfolders_are_persons: bool = False,
) -> Listing:
    """List the images. read_patient: returns the patient's id in a file; empty if it has none."""
    root, listing = Path(directory), Listing()
    tops = {class_name(path.name) for path in root.iterdir() if _is_shown(path.name) and path.is_dir()}
    is_divided, has_validation = "train" in tops, not tops.isdisjoint(_VALIDATION)
    if is_divided and tops.isdisjoint((*_VALIDATION, "test")) and len(tops) > 1:
        is_divided = False  # a class of vehicles
    for count, path in enumerate(_files(root)):
        if count == MAXIMUM_IMAGES:
            raise ValueError(f"the data set has more than {MAXIMUM_IMAGES:,} files; use a sample")
        folders = [class_name(name) for name in path.relative_to(root).parts[:-1]]
        side = folders.pop(0) if is_divided and folders else "train"
        if VOLUME.fullmatch(path.name):
            listing.unused["a volume, such as NIfTI; write your own app for volumes"].append(path)
        elif _is_mask(path):
            listing.unused["a segmentation mask; write your own app for segmentation"].append(path)
        elif path.suffix.lower() not in SUFFIXES and not _is_dicom(path):
            listing.unused[f"only {', '.join(SUFFIXES)} are read"].append(path)
        elif side not in ("train", *_VALIDATION):
            listing.unused["outside the folders train and val"].append(path)
        elif not folders:
            listing.unused["not in the folder of a class"].append(path)
        else:
            subfolder = "".join(folders[1:2])
            person = subfolder if subfolders_are_persons and subfolder else read_patient(path)
            if is_divided and has_validation:
                is_held_back = side != "train"
            else:
                is_held_back = _draw_lot(path, person) < validation_fraction
            (listing.validation if is_held_back else listing.training).append((path, folders[0]))
            # If the owner counts by folders, all images outside of one are the same unknown person.
            listing.persons[path] = person if person or subfolders_are_persons else str(path)
    if not listing.training:
        causes = "".join(f" ({reason})" for reason in listing.unused)
        raise ValueError(
            f"the data set has no images to train on{causes}; want one folder of images for each class"
        )
    return listing


def describe_unreadable(listing: Listing, failures: Collection[str]) -> str:
    """Return why an edge refuses; empty if it can read all images. The hub reads it, so it names no file.

    failures: the reasons in `listing.unused` that stand for an image that could not be opened.
    """
    causes = []
    for reason, paths in listing.unused.items():
        is_image = [VOLUME.fullmatch(path.name) or OTHER_FORMATS.fullmatch(path.name) for path in paths]
        if count := len(paths) if reason in failures else sum(map(bool, is_image)):
            causes.append(f"{count:,} ({reason})")
    if not causes:
        return ""
    return (
        f"this edge would train on a selection, because it cannot read some images: {', '.join(causes)}; "
        "convert or remove them, or set `skip-unreadable: true` in training.yaml"
    )


def _files(root: Path) -> Iterator[Path]:
    visited = set[str]()
    for directory, subdirectories, names in os.walk(root, followlinks=True):
        is_new = os.path.realpath(directory) not in visited
        visited.add(os.path.realpath(directory))
        subdirectories[:] = sorted(filter(_is_shown, subdirectories)) if is_new else []
        yield from (Path(directory, name) for name in sorted(filter(_is_shown, names)) if is_new)


def _is_shown(name: str) -> bool:
    return not name.startswith(".") and name not in _MADE_BY_SYSTEMS


def _is_mask(path: Path) -> bool:
    """`with_mask.png` is a photo, unless there is a `with.png` too."""
    match = MASK.fullmatch(path.name)
    return match is not None and path.with_stem(path.name[: match.start(1) - 1]).exists()


def _is_dicom(path: Path) -> bool:
    """Scanners write files without a suffix. The mark follows a preamble of 128 bytes."""
    with path.open("rb") as file:
        return file.read(132)[128:] == b"DICM"


def _draw_lot(path: Path, person: str) -> float:
    """Return a number from 0 to 1 that depends only on the person, or without one on the file's content."""
    with path.open("rb") as file:
        digest = hashlib.sha256(person.encode()) if person else hashlib.file_digest(file, "sha256")
    return int.from_bytes(digest.digest()[:4]) / 2**32
