"""Takes a program from a package of Debian or conda-forge, which is quicker than a build.

A package has the version that its distribution has, not the pinned one. So each program states the oldest
version that works. Nothing is installed: the program is copied out of the unpacked package.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from hanse.installation.distribution import debian
from hanse.simulation.lab import conda
from hanse.simulation.lab.releases import Packages

_PLACES = ("usr/bin", "usr/lib/cni", "bin", "lib/cni")
"""Where Debian and conda-forge put programs and CNI plugins."""


@dataclass(frozen=True, slots=True)
class Unpacked:
    directory: Path
    origin: str
    """Such as `Debian's package etcd-server 3.4.23-4`. It ends with the version."""


def version(origin: str) -> tuple[int, ...]:
    """Return the first two numbers of the version with which an origin ends, without Debian's epoch."""
    match = re.match(r"(?:\d+:)?(\d+)\.(\d+)", origin.rpartition(" ")[2])
    return () if match is None else (int(match[1]), int(match[2]))


class Unpacker:
    """Downloads each package once, into a directory that the caller removes."""

    def __init__(self, scratch: Path, apt_lists: Path, variables: Mapping[str, str]) -> None:
        self._scratch = scratch
        self._apt_lists = apt_lists
        self._variables = variables
        self._unpacked: dict[Packages, Unpacked | None] = {}

    def find(self, name: str, packages: Packages) -> tuple[Path, str] | None:
        """Return the program and its origin; None if no package that is new enough can be had."""
        if packages not in self._unpacked:
            self._unpacked[packages] = self._of_debian(packages) or self._of_conda_forge(packages)
        if unpacked := self._unpacked[packages]:
            for place in _PLACES:
                if (unpacked.directory / place / name).is_file():
                    return unpacked.directory / place / name, unpacked.origin
        return None

    def _of_debian(self, packages: Packages) -> Unpacked | None:
        if not debian.available():
            return None
        directory = self._scratch / f"debian-{packages.debian}"
        with contextlib.suppress(debian.PackagesMissing):
            for package in debian.download([packages.debian], directory, self._apt_lists):
                origin = f"Debian's package {package.name} {package.version}"
                if version(origin) >= packages.oldest:
                    debian.unpack([package], directory / "root")
                    return Unpacked(directory / "root", origin)
        return None

    def _of_conda_forge(self, packages: Packages) -> Unpacked | None:
        requirement = f"{packages.conda}>={'.'.join(map(str, packages.oldest))}"
        environment = conda.install([requirement], self._scratch / f"conda-{packages.conda}", self._variables)
        if environment is None:
            return None
        installed = conda.version(environment, packages.conda)
        return Unpacked(environment, f"conda-forge's package {packages.conda} {installed}")
