"""Brings the wheels, files and models of an app's lock into the cache on this machine.

A lock says what the bytes are, and not where. So uv looks for the locked versions on the user's indexes, and
each download is compared with the lock's hash.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle
from federation.apps import lock as locks
from hanse.apps import cache, hugging_face, needs, resolver, source_packages
from hanse.session.errors import Refused
from hanse.session.session import Session

PROGRESS_SECONDS = 5.0


def fetch(session: Session, app: Path, blobs: Sequence[locks.Blob]) -> Path:
    """Make sure that the cache has these blobs of the app's lock. Return its directory of blobs.

    Code of a package runs only if a wheel that Hanse builds is among the blobs (`resolver.is_built`).

    Raises: Refused, Failed.
    """
    with cache.explained():
        lock = locks.of_directory(app)
        missing = {blob.sha256: blob for blob in blobs if not cache.has(blob)}
        if missing and lock is not None:
            for file in (file for file in lock.files if file.sha256 in missing):
                _copy_declared(app, file)
            for model in lock.models:
                _fetch_model(session, model, [file for file in model.files if file.sha256 in missing])
            wheels = [blob for blob in missing.values() if not cache.has(blob)]
            _fetch_wheels(session, resolver.Resolver(app, needs.read(app)), lock, wheels)
        return cache.directory("blobs")


def _copy_declared(app: Path, file: locks.Blob) -> None:
    try:
        cache.store(file.name, cache.chunks_of(app / file.name), file)
    except (FileNotFoundError, cache.OtherContent) as error:
        raise Refused(
            f"this machine lacks the app's file {bundle.shown(file.name)} as it was locked; use the app's "
            "directory with that file, and run `hanse app lock` there if it has changed"
        ) from error


def _fetch_model(session: Session, model: locks.Model, files: Sequence[locks.Blob]) -> None:
    if not files:
        return
    session.note(f"fetching the model {model.name}, {sentences.size(sum(file.size for file in files))}")
    paths = hugging_face.download(model.name, model.commit, [file.name for file in files])
    for file, path in zip(files, paths, strict=True):
        try:
            cache.store(file.name, cache.chunks_of(path), file)
        except cache.OtherContent as error:
            raise Refused(f"{model.name}: {error}; remove {path.resolve()}, and try again") from error


def _fetch_wheels(
    session: Session, source: resolver.Resolver, lock: locks.Lock, wheels: Sequence[locks.Blob]
) -> None:
    offered: dict[str, resolver.Wheel] = {}
    built = resolver.built_packages(lock)
    wanted = {package.name for package in lock.packages if set(package.wheels) & set(wheels)}
    source.from_source.update(built & wanted)
    if source.from_source:
        session.note(about_building(sorted(source.from_source)))
    without = built - source.from_source
    for machine in lock.machines:
        packages = [package for package in lock.packages if machine in package.machines]
        locked = {wheel.name for package in packages for wheel in package.wheels}
        if any(wheel.name in locked and wheel.name not in offered for wheel in wheels):
            pinned = [(package.name, package.version) for package in packages]
            also = [pin for pin in pinned if pin[0] not in without] if without else []
            resolved = source.resolve(machine, pinned=pinned, without=without, also=also)
            offered |= {wheel.name: wheel for wheel in resolved}
    if absent := [wheel.name for wheel in wheels if wheel.name not in offered]:
        raise Refused(
            f"the index lacks {sentences.listed(absent, 3)} of the app's lock; name the index that has it in "
            "pyproject.toml, or run `hanse app lock`"
        )
    download(session, source, [(offered[wheel.name], wheel) for wheel in wheels])


def about_building(packages: Sequence[str]) -> str:
    return (
        f"building a wheel of {sentences.listed(packages)} from source, because the index has none; that "
        "runs the package's code on this machine"
    )


def download(
    session: Session, source: resolver.Resolver, wheels: Sequence[tuple[resolver.Wheel, locks.Blob]]
) -> None:
    """Store each offered wheel as its blob. Raises: Refused, Failed, OSError."""
    if not wheels:
        return
    total, done, shown_at = sum(blob.size for _, blob in wheels), 0, time.monotonic()
    session.note(
        f"fetching {sentences.listed([wheel.package for wheel, _ in wheels], 3)}: {sentences.size(total)}"
    )

    def counted(chunks: Iterator[bytes]) -> Iterator[bytes]:
        nonlocal done, shown_at
        for chunk in chunks:
            done += len(chunk)
            if time.monotonic() - shown_at >= PROGRESS_SECONDS:
                shown_at = time.monotonic()
                session.reporter.progress(f"fetched {sentences.size(done)} of {sentences.size(total)}")
            yield chunk

    for wheel, blob in wheels:
        try:
            cache.store(blob.name, counted(_chunks(source, wheel)), blob)
        except cache.OtherContent as error:
            if wheel.archive:
                raise Refused(
                    f"{wheel.archive} gives another wheel on this machine than the app's lock says; if you "
                    "trust the archive, run `hanse app lock`"
                ) from error
            raise Refused(f"{error}; if you trust the index's new file, run `hanse app lock`") from error


def describe(source: resolver.Resolver, wheel: resolver.Wheel) -> locks.Blob:
    """Return a wheel's hash and size. It is fetched only if the index does not tell them."""
    from hanse.apps import wheel_downloads  # commands that fetch nothing do not wait for its library

    size = wheel_downloads.size(source, wheel) if wheel.sha256 and not wheel.archive else None
    if size is not None:
        return locks.Blob(wheel.name, wheel.sha256, size)
    return cache.store(wheel.name, _chunks(source, wheel))


def _chunks(source: resolver.Resolver, wheel: resolver.Wheel) -> Iterator[bytes]:
    from hanse.apps import wheel_downloads  # commands that fetch nothing do not wait for its library

    chunks = wheel_downloads.chunks(source, wheel)
    return iter([source_packages.build(source, wheel, chunks)]) if wheel.archive else chunks
