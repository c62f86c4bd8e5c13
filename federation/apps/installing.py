"""Builds an app's environment from blobs: unpacks its wheels, copies its files, and compiles the modules.

No code of a package runs. Each blob's size and hash are checked before it is unpacked. `environment`
describes the result.

Source: the binary distribution format (wheel) of the Python packaging specifications.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import pathlib
import re
import shutil
import stat
import subprocess
import sys
import zipfile
import zlib
from collections.abc import Iterator
from typing import BinaryIO

from packaging import utils as package_names

from federation.api import sentences
from federation.apps import bundle, config, environment, errors
from federation.apps import contents as app_contents
from federation.apps import lock as locks
from federation.system import durable

MAXIMUM_FILES = 300_000  # in all wheels; TensorFlow has 15,000
MAXIMUM_UNPACKED_BYTES = 40 * 10**9  # of all wheels; torch with CUDA has 7 GB
COMPILE_LIMIT_SECONDS = 900.0

_RESERVED = frozenset({*config.HANSE_PACKAGES, "flwr"})
_SHADOWING = frozenset({*sys.stdlib_module_names, "sitecustomize", "usercustomize"})
"""Python's own modules come first in an ordinary installation. An environment precedes them, so it leaves
out modules with these names, such as old backports.
"""
_DAMAGED = (
    zipfile.BadZipFile,
    zlib.error,
    EOFError,
    NotImplementedError,
    RuntimeError,
    ValueError,
    IndexError,
)
_CLASHES = (FileExistsError, IsADirectoryError, NotADirectoryError)


def build(
    contents: app_contents.Contents,
    blobs: pathlib.Path,
    directory: pathlib.Path,
    *,
    maximum_unpacked_bytes: int = MAXIMUM_UNPACKED_BYTES,
    synced: bool = True,
) -> None:
    """Build an environment. The directory appears when it is complete, and a failure leaves nothing.

    blobs: a directory with each of `contents.blobs`, named by its SHA-256 in hexadecimal digits.
    directory: its parent must exist. Only one process may build it at a time. All users can read it.
    synced: the environment also survives a power failure.

    Modules are compiled only if this process is the Python of `contents`.

    Raises: InvalidBlob; OSError, for example if the disk is full.
    """
    with durable.replacing(directory, synced=synced) as fresh:
        site_packages = environment.site_packages(contents.python)
        prefix = fresh / environment.PREFIX
        (prefix / site_packages).mkdir(parents=True)
        files, size = 0, 0
        for wheel in (wheel for package in contents.packages for wheel in package.wheels):
            with _opened_wheel(blobs, wheel) as archive:
                files += len(archive.infolist())
                size += sum(entry.file_size for entry in archive.infolist())
                if files > MAXIMUM_FILES or size > maximum_unpacked_bytes:
                    raise errors.InvalidBlob(
                        f"with {wheel.name}, the app's packages unpack to more than {MAXIMUM_FILES} files or "
                        f"{sentences.size(maximum_unpacked_bytes)}; remove a dependency of the app"
                    )
                _unpack(archive, wheel, prefix, site_packages)
        for file in contents.files:
            _copy(blobs, file, fresh / environment.FILES)
        for model in contents.models:
            _add_model(blobs, model, fresh / environment.MODELS)
        if contents.packages and contents.python == "{}.{}".format(*sys.version_info[:2]):
            _compile(prefix / site_packages)
        _make_readable(fresh)


@contextlib.contextmanager
def verified(blobs: pathlib.Path, blob: locks.Blob) -> Iterator[BinaryIO]:
    """Yield a blob's file, at its beginning, after a check of its size and hash. Raises: InvalidBlob."""
    path = blobs / blob.sha256
    if not path.is_file():
        raise errors.InvalidBlob(f"{bundle.shown(blob.name)} of the app's lock is missing in {blobs}")
    with path.open("rb") as stream:
        is_whole = os.fstat(stream.fileno()).st_size == blob.size
        if not is_whole or hashlib.file_digest(stream, "sha256").hexdigest() != blob.sha256:
            raise errors.InvalidBlob(
                f"{bundle.shown(blob.name)} has another hash than the app's lock says; remove {path}, so "
                "that it is fetched again"
            )
        stream.seek(0)
        yield stream


@contextlib.contextmanager
def _opened_wheel(blobs: pathlib.Path, wheel: locks.Blob) -> Iterator[zipfile.ZipFile]:
    with verified(blobs, wheel) as stream:
        try:
            with zipfile.ZipFile(stream) as archive:
                yield archive
        except (*_DAMAGED, *_CLASHES) as error:
            raise _unusable(wheel, bundle.shown(str(error))) from error


def _unusable(wheel: locks.Blob, why: str) -> errors.InvalidBlob:
    return errors.InvalidBlob(
        f"{wheel.name} cannot be unpacked: {why}; choose another version of the package"
    )


def _unpack(
    archive: zipfile.ZipFile, wheel: locks.Blob, prefix: pathlib.Path, site_packages: pathlib.PurePosixPath
) -> None:
    for entry in archive.infolist():
        if entry.is_dir():
            continue
        mode = entry.external_attr >> 16
        if why := bundle.why_unsafe(entry.orig_filename):
            raise _unusable(wheel, f"the name {bundle.shown(entry.orig_filename)} {why}")
        if stat.S_IFMT(mode) not in (0, stat.S_IFREG):
            raise _unusable(wheel, f"{bundle.shown(entry.filename)} is a link or a device")
        if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
            raise _unusable(wheel, f"{bundle.shown(entry.filename)} has a compression that is not allowed")
        place = _place(pathlib.PurePosixPath(entry.filename), site_packages)
        if place.is_relative_to(site_packages) and place != site_packages:
            top = place.relative_to(site_packages).parts[0]
            module = top.partition(".")[0]
            if module in _RESERVED or _is_metadata_of_another(top, wheel):
                raise _unusable(wheel, f"it would replace {bundle.shown(top)}")
            if (module in _SHADOWING and not top.endswith(".pth")) or "__pycache__" in place.parts:
                continue
        path = prefix / place
        path.parent.mkdir(parents=True, exist_ok=True)
        with archive.open(entry) as source, path.open("wb") as target:  # it yields at most the declared size
            shutil.copyfileobj(source, target, 1024 * 1024)
        path.chmod(0o755 if mode & 0o111 or place.parts[0] == "bin" else 0o644)


def _is_metadata_of_another(top: str, wheel: locks.Blob) -> bool:
    """Whether a wheel claims to be another package than the one that an owner saw in the lock."""
    names = {package_names.canonicalize_name(name.partition("-")[0]) for name in (top, wheel.name)}
    return top.endswith(".dist-info") and len(names) > 1


def _place(name: pathlib.PurePosixPath, site_packages: pathlib.PurePosixPath) -> pathlib.PurePosixPath:
    """Return the path of a wheel's file within the prefix. Raises: ValueError."""
    if not name.parts[0].endswith(".data") or len(name.parts) < 3:
        return site_packages / name
    places = {
        "purelib": site_packages,
        "platlib": site_packages,
        "scripts": "bin",
        "headers": "include",
        "data": "",
    }
    if name.parts[1] not in places:
        raise ValueError(f"{name} is in no known directory")
    return pathlib.PurePosixPath(str(places[name.parts[1]]), *name.parts[2:])


def _copy(blobs: pathlib.Path, file: locks.Blob, directory: pathlib.Path) -> None:
    path = directory / file.name
    path.parent.mkdir(parents=True, exist_ok=True)
    with verified(blobs, file) as source, path.open("xb") as target:
        shutil.copyfileobj(source, target, 1024 * 1024)
    path.chmod(0o444)


def _add_model(blobs: pathlib.Path, model: locks.Model, cache: pathlib.Path) -> None:
    repository = cache / f"models--{model.name.replace('/', '--')}"
    for file in model.files:
        _copy(blobs, file, repository / "snapshots" / model.commit)
    # `from_pretrained` without a revision asks for main.
    for revision in {model.revision} if model.revision.startswith("main/") else {model.revision, "main"}:
        reference = repository / "refs" / revision
        reference.parent.mkdir(parents=True, exist_ok=True)
        reference.write_text(model.commit)


def _compile(packages: pathlib.Path) -> None:
    """Compile in a child, whose memory is freed. A module that is not compiled still works.

    No app imports the tests of a package, which are more than half of the code of pandas and scipy.
    """
    tests = f"^{re.escape(str(packages))}/.+/tests/"
    options = ("-q", "-j", "2", "--invalidation-mode", "unchecked-hash", "-x", tests)
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(
            [sys.executable, "-I", "-S", "-m", "compileall", *options, str(packages)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=COMPILE_LIMIT_SECONDS,
        )


def _make_readable(directory: pathlib.Path) -> None:
    """Undo the umask, because a client runs as another user than the builder."""
    for parent, _, names in os.walk(directory):
        pathlib.Path(parent).chmod(0o755)
        for path in (pathlib.Path(parent, name) for name in names):
            if (mode := stat.S_IMODE(path.stat().st_mode)) & 0o444 != 0o444:
                path.chmod(mode | 0o444)
