"""Brings the wheels, files and models of an app's lock into the cache on this machine.

A lock says what the bytes are, and not where. So uv looks for the locked versions on the user's indexes, and
each download is compared with the lock's hash.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, contents, fetch_progress
from federation.apps import lock as locks
from hanse.apps.packages import cache, hugging_face, needs, resolver, source_packages
from hanse.common.display import view
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session

DOWNLOADS_AT_ONCE = 4


OnArrival = Callable[[locks.Blob], None]


def fetch(
    session: Session, app: Path, blobs: Sequence[locks.Blob], on_arrival: OnArrival = lambda _: None
) -> Path:
    """Make sure that the cache has these blobs of the app's lock. Return its directory of blobs.

    Code of a package runs only if a wheel that Hanse builds is among the blobs (`resolver.is_built`).

    Raises: Refused, Failed.
    """
    with cache.explained():
        lock = locks.of_directory(app)
        missing = {blob.sha256: blob for blob in blobs if not cache.has(blob)}
        if missing and lock is not None:
            for file in (file for file in lock.declared_files if file.sha256 in missing):
                _copy_declared(app, file)
            for kind, listed in ((hugging_face.MODEL, lock.models), (hugging_face.DATASET, lock.datasets)):
                for repository in listed:
                    _fetch_files(
                        session, kind, repository, [f for f in repository.files if f.sha256 in missing]
                    )
            wheels = [blob for blob in missing.values() if not cache.has(blob)]
            source = resolver.Resolver(app, needs.read(app).for_lock(lock))
            _fetch_wheels(session, source, lock, wheels, on_arrival)
        return cache.directory("blobs")


def _copy_declared(app: Path, file: locks.Blob) -> None:
    try:
        cache.store(file.name, cache.chunks_of(app / file.name), file)
    except (FileNotFoundError, cache.OtherContent) as error:
        raise Refused(
            f"this machine does not have the app's file {bundle.shown(file.name)} as it was locked; use the "
            "app's directory with that file, and run `hanse app lock` there if it has changed"
        ) from error


def _fetch_files(
    session: Session, kind: str, model: locks.LockedRepository, files: Sequence[locks.Blob]
) -> None:
    if not files:
        return
    session.note(f"fetching the {kind} {model.name}, {sentences.size(sum(file.size for file in files))}")
    paths = hugging_face.download(session, kind, model, [file.name for file in files])
    for file, path in zip(files, paths, strict=True):
        try:
            cache.store(file.name, cache.chunks_of(path), file)
        except cache.OtherContent as error:
            raise Refused(f"{model.name}: {error}; remove {path.resolve()}, and try again") from error


def _fetch_wheels(
    session: Session,
    source: resolver.Resolver,
    lock: locks.Lock,
    wheels: Sequence[locks.Blob],
    on_arrival: OnArrival,
) -> None:
    offered: dict[str, resolver.Wheel] = {}
    built = resolver.built_packages(lock)
    source.from_source.update(
        p.name for p in lock.every_package if p.name in built and set(p.wheels) & set(wheels)
    )
    if source.from_source:
        session.note(about_building(sorted(source.from_source)))
    without = built - source.from_source
    # A variant for CPUs comes after the one that it changes, so only its own builds are left for it.
    for variant, machine in [(each, machine) for each in lock.variants for machine in each.machines]:
        packages = [package for package in variant.packages if machine in package.machines]
        target = contents.Target.of_image(machine, variant.python)
        names = {wheel.name for wheel in wheels if wheel.name not in offered and target.best([wheel.name])}
        if not (lacking := [p for p in packages if names & {wheel.name for wheel in p.wheels}]):
            continue
        of_python = dataclasses.replace(source, python=variant.python)
        pins = [f"{package.name}=={package.version}" for package in lacking]
        if variant.is_for_cpus:
            resolved = of_python.find(machine, pins)
        elif not source.needs.has_sources and not built:  # the index is asked only about what is missing
            others = [package.name for package in packages if package not in lacking]
            pinned = [(package.name, package.version) for package in lacking]
            resolved = of_python.resolve(machine, pinned=pinned, without=others, also=pins, is_alone=True)
        else:
            pinned = [(package.name, package.version) for package in packages]
            also = [f"{name}=={version}" for name, version in pinned if without and name not in without]
            resolved = of_python.resolve(machine, pinned=pinned, without=without, also=also)
        offered = {wheel.name: wheel for wheel in resolved} | offered
    if absent := [wheel.name for wheel in wheels if wheel.name not in offered]:
        raise Refused(
            f"the index does not have {sentences.listed(absent, 3)} of the app's lock; specify the index "
            "that has it in pyproject.toml, or run `hanse app lock`"
        )
    download(session, source, [(offered[wheel.name], wheel) for wheel in wheels], on_arrival)


def about_building(packages: Sequence[str]) -> str:
    return (
        f"building a wheel of {sentences.listed(packages)} from source, because the index has none; that "
        "runs the package's code on this machine"
    )


def download(
    session: Session,
    source: resolver.Resolver,
    wheels: Sequence[tuple[resolver.Wheel, locks.Blob]],
    on_arrival: OnArrival = lambda _: None,
) -> None:
    """Store each offered wheel as its blob. Raises: Refused, Failed, OSError."""
    if not wheels:
        return
    total, has_ended = sum(blob.size for _, blob in wheels), threading.Event()
    counter = fetch_progress.Counter("fetching the app's packages", 0, total, progress(session))
    session.note(
        f"fetching {sentences.listed([wheel.package for wheel, _ in wheels], 3)}: {sentences.size(total)}"
    )

    def counted(chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            if has_ended.is_set():
                raise concurrent.futures.CancelledError
            counter.advance(len(chunk))
            yield chunk

    def store(wheel: resolver.Wheel, blob: locks.Blob) -> locks.Blob:
        try:
            return cache.store(blob.name, counted(_chunks(source, wheel)), blob)
        except cache.OtherContent as error:
            if wheel.archive:
                raise Refused(
                    f"{wheel.archive} gives another wheel on this machine than the app's lock says; if you "
                    "trust the archive, run `hanse app lock`"
                ) from error
            raise Refused(f"{error}; if you trust the index's new file, run `hanse app lock`") from error

    threads = concurrent.futures.ThreadPoolExecutor(DOWNLOADS_AT_ONCE)
    try:
        for stored in concurrent.futures.as_completed([threads.submit(store, *pair) for pair in wheels]):
            on_arrival(stored.result())
    finally:
        has_ended.set()
        threads.shutdown(cancel_futures=True)


def progress(session: Session) -> Callable[[str], None]:
    return view.at_intervals(session.reporter.progress)


def describe(source: resolver.Resolver, wheel: resolver.Wheel) -> locks.Blob:
    """Return a wheel's hash and size. It is fetched only if the index does not tell them."""
    from hanse.apps.packages import wheel_downloads  # commands that fetch nothing do not wait for its library

    size = wheel_downloads.size(source, wheel) if wheel.sha256 and not wheel.archive else None
    if size is not None:
        return locks.Blob(wheel.name, wheel.sha256, size)
    return cache.store(wheel.name, _chunks(source, wheel))


def _chunks(source: resolver.Resolver, wheel: resolver.Wheel) -> Iterator[bytes]:
    from hanse.apps.packages import wheel_downloads  # commands that fetch nothing do not wait for its library

    chunks = wheel_downloads.chunks(source, wheel)
    return iter([source_packages.build(source, wheel, chunks)]) if wheel.archive else chunks
