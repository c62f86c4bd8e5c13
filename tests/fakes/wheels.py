"""Builds tiny wheels, and locks and blobs for them, so that tests of an app's packages need no network."""

from __future__ import annotations

import hashlib
import io
import tarfile
import zipfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.apps import lock as locks


def wheel(
    name: str,
    version: str = "1.0",
    files: Mapping[str, str] | None = None,
    *,
    tag: str = "py3-none-any",
    requires: Sequence[str] = (),
) -> tuple[str, bytes]:
    """Return the file name and the bytes of a wheel. By default, its module has only VERSION."""
    module = name.replace("-", "_")
    info = f"{module}-{version}.dist-info"
    needs = "".join(f"Requires-Dist: {requirement}\n" for requirement in requires)
    entries = {
        **({f"{module}/__init__.py": f"VERSION = {version!r}\n"} if files is None else files),
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\nLicense: MIT\n{needs}",
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: {tag}\n",
    }
    entries.setdefault(f"{info}/RECORD", "")
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for path, text in entries.items():
            archive.writestr(zipfile.ZipInfo(path), text)
    return f"{module}-{version}-{tag}.whl", buffer.getvalue()


_PROJECT = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'
_BACKEND = """
import os, pathlib, random, time, zipfile

def build_wheel(directory, *arguments, **options):
    if log := os.environ.get("BUILD_LOG"):
        pathlib.Path(log).touch()
    (ready,) = pathlib.Path().glob("*.whl")
    with zipfile.ZipFile(ready) as source, zipfile.ZipFile(pathlib.Path(directory, ready), "w") as target:
        for name in random.sample(source.namelist(), len(source.namelist())):
            more = f"Summary: {time.time()}\\n" if name.endswith("METADATA") else ""
            target.writestr(name, source.read(name).decode() + more)
    return ready.name
"""


def source_archive(name: str, more: Mapping[str, str] | None = None, **options: Any) -> tuple[str, bytes]:
    """Return the file name and the bytes of a source archive. Each build gives a `wheel` with other bytes.

    Its build needs no other package, and creates the file that the variable BUILD_LOG names.
    """
    texts = {"pyproject.toml": _PROJECT, "backend.py": _BACKEND, **(more or {})}
    files = dict([wheel(name, **options)]) | {path: text.encode() for path, text in texts.items()}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(f"{name}-1.0/{path}")
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return f"{name}-1.0.tar.gz", buffer.getvalue()


def blob(blobs: Path, name: str, content: bytes) -> locks.Blob:
    """Store the content in a directory of blobs."""
    sha256 = hashlib.sha256(content).hexdigest()
    blobs.mkdir(parents=True, exist_ok=True)
    (blobs / sha256).write_bytes(content)
    return locks.Blob(name, sha256, len(content))


def package(
    blobs: Path, name: str, version: str = "1.0", files: Mapping[str, str] | None = None
) -> locks.Package:
    """Store a pure wheel in a directory of blobs, and return its entry for a lock."""
    return locks.Package(name, version, locks.MACHINES, (blob(blobs, *wheel(name, version, files)),))
