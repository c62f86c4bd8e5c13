"""Keeps copies of a script's smaller files, each under the digest of its content.

The copies are not encrypted, like the app's directory next to them. They are synced before a listing refers
to them, and checked against their digest before they are used.
"""

from __future__ import annotations

import collections
import contextlib
import pathlib
import shutil
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from edge_agent.client.scripts import listings
from federation.runtime import processes
from federation.system import durable

COPIED_BYTES: Final = 64 * 2**20
"""The limit for the copies of the files after the load, and separately for those of changed files."""

_BLOCK_BYTES: Final = 4096
"""The disk space of the smallest file. Counting at least this much also limits the number of copies."""


def order_loaded(listing: listings.Listing, changed: Collection[str]) -> list[str]:
    """Return the files that a load has left, beginning with those that most need a copy.

    Not all of them may fit into COPIED_BYTES, and only those that a message will change need a copy. Files
    that messages have already changed come first. For the others, the guess is that state is a single file,
    whereas data consists of many similar files. Each file is therefore ranked by its size times the number of
    files with its suffix in its top-level folder. For example, a `model.pt` of 5 MB comes before each of
    10,000 images of 20 kB in `data/`.
    """
    kinds = {name: _find_kind(name) for name, entry in listing.items() if entry.is_file}
    counts = collections.Counter(kinds.values())

    def rank(name: str) -> tuple[bool, int, str]:
        return name not in changed, max(listing[name].size_bytes, _BLOCK_BYTES) * counts[kinds[name]], name

    return sorted(kinds, key=rank)


def order_changed(listing: listings.Listing, rewritten: Collection[str]) -> list[str]:
    """Return the files that messages have changed, beginning with those that most need a copy.

    Files that are overwritten in place, such as `latest.pt`, come first, from small to large, because an
    interrupted message would destroy their only version. The others, such as `round-7.pt`, follow from new to
    old.
    """

    def rank(name: str) -> tuple[bool, int, str]:
        entry = listing[name]
        return (False, entry.size_bytes, name) if name in rewritten else (True, -entry.modified_ns, name)

    return sorted((name for name, entry in listing.items() if entry.is_file), key=rank)


def _find_kind(name: str) -> tuple[str, str]:
    return name.partition("/")[0] if "/" in name else "", pathlib.PurePath(name).suffix


class Copies:
    """The directory with the copies. All methods may raise OSError."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self._whole: set[str] = set()
        """The digests of the copies that this process has written or checked."""

    def add(
        self, source: listings.Directory, listing: listings.Listing, order: Sequence[str]
    ) -> listings.Listing:
        """Copy the files in `order` that fit into COPIED_BYTES, and return the listing with their digests."""
        with_digests, written, remaining_bytes = dict(listing), [], COPIED_BYTES
        for name in order:
            digest, size_bytes = "", max(listing[name].size_bytes, _BLOCK_BYTES)
            try:
                if size_bytes <= remaining_bytes:
                    digest = source.read_digest(name)
                    if not self.has(digest):
                        written.append(self._write(source.path / name, digest))
                    remaining_bytes -= size_bytes
                with_digests[name] = listing[name]._replace(content=digest)
            except FileNotFoundError:  # a thread of the script has removed it since the scan
                with_digests[name] = listings.REMOVED
        if written:
            durable.sync_several(self.directory, [*written, self.directory])
        return with_digests

    def has(self, digest: str) -> bool:
        if digest and digest not in self._whole:
            with contextlib.suppress(FileNotFoundError):
                if listings.compute_digest(self.directory / digest) == digest:
                    self._whole.add(digest)
        return digest in self._whole

    def keep_only(self, needed: Iterable[listings.Listing]) -> None:
        self._whole &= (digests := {entry.content for listing in needed for entry in listing.values()})
        for path in self.directory.glob("*"):
            if path.name not in digests:
                path.unlink()

    def remove(self) -> None:
        self._whole.clear()
        processes.remove_tree(self.directory)

    def _write(self, file: pathlib.Path, digest: str) -> pathlib.Path:
        processes.make_private_directory(self.directory)
        shutil.copyfile(file, self.directory / digest)
        self._whole.add(digest)
        return self.directory / digest
