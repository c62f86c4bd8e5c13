"""The files that an app writes into its working directory: finds, packs and unpacks them.

A ServerApp's files are results, such as `adapter_config.json` or a table. In a simulation they are moved to
the run's directory. On a cluster the aggregator stores them beside the model as one archive, because the
pod's disk is removed with the pod.
"""

from __future__ import annotations

import dataclasses
import os
import pathlib
import shutil
import stat
import zipfile
from collections.abc import Iterator, Mapping

from federation.api import sentences
from federation.apps import bundle

ARCHIVE = "files.zip"
"""The archive's name beside the stored model."""
SURPLUS_ARCHIVE = "surplus-files.zip"
"""Has the files above the limits, which nothing fetches or serves with the model."""
DIRECTORY = "files"
"""The directory for the files beside a model that was fetched."""

MAXIMUM_BYTES = 2**30
"""How many bytes of files are stored with a model. A ServerApp that saves a checkpoint in each round writes
more than its users want to keep.
"""
MAXIMUM_FILES = 1000


@dataclasses.dataclass(frozen=True)
class Packed:
    """The stored files with their sizes in bytes, and the names of those above the limits."""

    sizes: Mapping[str, int] = dataclasses.field(default_factory=dict)
    left_out: tuple[str, ...] = ()

    def about_left_out(self) -> str:
        """Describe the files above the limits, without a last full stop; empty if there are none."""
        if not self.left_out:
            return ""
        names = sentences.listed([bundle.shown(name) for name in self.left_out], 1)
        return (
            f"The model is incomplete, because it can have at most {MAXIMUM_FILES} files with "
            f"{MAXIMUM_BYTES // 2**20} MiB. Of the files that the ServerApp wrote, it does not have {names}"
        )


def find(directory: pathlib.Path, packed: Mapping[str, bytes]) -> Iterator[pathlib.Path]:
    """Yield the files below a working directory that the app has written.

    Links are excluded, because they may lead anywhere, and so is bytecode.

    packed: the app's own files by name, which count only if they have changed.
    """
    for parent, directories, names in os.walk(directory):
        directories[:] = sorted(name for name in directories if name != "__pycache__")
        for path in (pathlib.Path(parent, name) for name in sorted(names)):
            if path.is_symlink() or not path.is_file():
                continue
            original = packed.get(path.relative_to(directory).as_posix())
            if original is None or path.read_bytes() != original:
                yield path


def pack(directory: pathlib.Path, packed: Mapping[str, bytes], to: pathlib.Path) -> Packed:
    """Write the files that the app has written into one archive. Without any, no archive is created.

    If they exceed the limits, the smallest ones are stored. Equal files give equal archives.

    Raises: OSError.
    """
    sizes = {path.relative_to(directory).as_posix(): path.stat().st_size for path in find(directory, packed)}
    chosen, left_out, total = dict[str, int](), list[str](), 0
    for name in sorted(sizes, key=lambda name: (sizes[name], name)):
        total += sizes[name]
        if total > MAXIMUM_BYTES or len(chosen) == MAXIMUM_FILES or not _is_text(name):
            left_out.append(name)
        else:
            chosen[name] = sizes[name]
    if chosen:
        with zipfile.ZipFile(to, "w", zipfile.ZIP_DEFLATED) as archive:
            for name in sorted(chosen):
                entry = zipfile.ZipInfo(name, bundle.ENTRY_DATE)
                entry.create_system, entry.compress_type = 3, zipfile.ZIP_DEFLATED
                entry.external_attr = (stat.S_IFREG | bundle.ENTRY_MODE) << 16
                with (
                    (directory / name).open("rb") as source,
                    archive.open(entry, "w", force_zip64=True) as sink,
                ):
                    shutil.copyfileobj(source, sink)
    return Packed(dict(sorted(chosen.items())), tuple(left_out))


def move_surplus(directory: pathlib.Path, packed: Packed, to: pathlib.Path) -> None:
    """Move the files above the limits into an archive, so that the disk need not hold them twice.

    Raises: OSError.
    """
    with zipfile.ZipFile(to, "w", strict_timestamps=False) as archive:
        for name in packed.left_out:
            archive.write(directory / name, name.encode("utf-8", "backslashreplace").decode())
            (directory / name).unlink()


def _is_text(name: str) -> bool:
    """Whether the name is valid UTF-8, which an archive needs."""
    return name.encode("utf-8", "replace").decode() == name


def unpack(archive: pathlib.Path, to: pathlib.Path) -> None:
    """Write the files of an archive below `to`, which is created.

    Raises: ValueError if it is damaged or too large; OSError.
    """
    try:
        with zipfile.ZipFile(archive) as packed:
            if sum(entry.file_size for entry in packed.infolist()) > MAXIMUM_BYTES:
                raise ValueError(f"its files have more than {MAXIMUM_BYTES} bytes")
            packed.extractall(to)  # which removes .. and a leading slash from names
    except (zipfile.BadZipFile, NotImplementedError, EOFError) as error:
        raise ValueError(f"it is damaged: {error}") from error
