"""Downloads Debian packages and unpacks them into a directory, without installing anything on this machine.

They provide missing host tools and the base of the images, from the machine's own package sources.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

_KINDS = ("recommends", "suggests", "conflicts", "breaks", "replaces", "enhances")


class PackagesMissing(Exception):
    """The packages are not available. The text is a sentence that says what to do."""


@dataclass(frozen=True, slots=True)
class Package:
    """One downloaded package, as described in its control file."""

    name: str
    version: str
    architecture: str
    source: str
    file: Path


def available() -> bool:
    """Whether this machine can download and unpack Debian packages."""
    return all(shutil.which(name) for name in ("apt-get", "apt-cache", "dpkg-deb"))


def candidate(name: str, lists: Path) -> str:
    """Return the version of a package that apt-get would download; empty if its lists have none."""
    match = re.search(r"^Version: (\S+)", _run(["apt-cache", "show", "--no-all-versions", name], lists), re.M)
    return match[1] if match else ""


def closure(names: Iterable[str], without: Iterable[str], lists: Path) -> list[str]:
    """Return these packages and all their dependencies, except `without`, which may contain *.

    Raises: PackagesMissing.
    """
    packages = list(names)
    command = [
        "apt-cache", "depends", "--recurse", "--important", *(f"--no-{kind}" for kind in _KINDS), *packages,
    ]  # fmt: skip
    text = _run(command, lists)
    if any(name not in parse_closure(text) for name in packages):
        _update(lists)
        text = _run(command, lists)
    resolved = parse_closure(text)
    missing = [name for name in packages if name not in resolved]
    if missing:
        raise PackagesMissing(
            f"The package sources of this machine have no {', '.join(missing)}; run apt-get update "
            "and try again."
        )
    return sorted(name for name in resolved if not any(fnmatch(name, pattern) for pattern in without))


def parse_closure(text: str) -> set[str]:
    """Return the real packages in the output of `apt-cache depends --recurse`: lines that are not
    indented. Those of the machine's foreign architectures, such as `libc6:i386`, are left out.
    """
    return {line.strip() for line in text.splitlines() if re.fullmatch(r"[a-z0-9][a-z0-9+.-]*", line)}


def download(names: Sequence[str], directory: Path, lists: Path) -> list[Package]:
    """Download these packages into `directory`.

    Raises: PackagesMissing.
    """
    directory.mkdir(parents=True, exist_ok=True)
    command = ["apt-get", "-q", "download", *names]
    if not _succeeds(command, lists, directory):
        # Outdated lists may contain versions that no longer exist.
        _update(lists)
        if not _succeeds(command, lists, directory):
            raise PackagesMissing(
                f"The package sources of this machine cannot be reached; install "
                f"{', '.join(names)} yourself, or try again later."
            )
    return sorted((describe(file) for file in directory.glob("*.deb")), key=lambda package: package.name)


def describe(file: Path) -> Package:
    """Return the content of a package's control file."""
    form = "${Package}\t${Version}\t${Architecture}\t${source:Package}"
    done = subprocess.run(
        ["dpkg-deb", "--show", f"--showformat={form}", str(file)], capture_output=True, text=True, check=True
    )
    name, version, architecture, source = done.stdout.split("\t")
    return Package(name, version, architecture, source, file)


def unpack(packages: Iterable[Package], directory: Path) -> None:
    """Unpack the files of these packages into `directory`, without running their scripts."""
    directory.mkdir(parents=True, exist_ok=True)
    for package in packages:
        subprocess.run(["dpkg-deb", "-x", str(package.file), str(directory)], check=True)


def _options(lists: Path) -> list[str]:
    if not (lists / "lists").is_dir():
        return []
    return ["-o", f"Dir::State::lists={lists / 'lists'}", "-o", f"Dir::Cache={lists / 'cache'}"]


def _update(lists: Path) -> None:
    """Download the package lists into a separate directory. The machine's own lists do not change.

    Raises: PackagesMissing.
    """
    for name in ("lists/partial", "cache/archives/partial"):
        (lists / name).mkdir(parents=True, exist_ok=True)
    done = subprocess.run(
        ["apt-get", "-q", *_options(lists), "update"],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
    )
    if done.returncode != 0:
        shutil.rmtree(lists, ignore_errors=True)
        raise PackagesMissing(
            "The package sources of this machine cannot be reached; apt-get update shows the cause."
        )


def _run(command: list[str], lists: Path) -> str:
    done = subprocess.run([command[0], *_options(lists), *command[1:]], capture_output=True, text=True)
    return done.stdout


def _succeeds(command: list[str], lists: Path, directory: Path) -> bool:
    done = subprocess.run(
        [command[0], *_options(lists), *command[1:]],
        cwd=directory,
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
    )
    return done.returncode == 0
