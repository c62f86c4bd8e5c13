"""Writes an app's lock, and keeps it in step with the app.

`write` is `hanse app lock`. `ensure` is what other commands do first: it writes a lock if the app lacks a
package or declares files, and writes it again if it is stale. An app that needs no lock gets none, so it
keeps its digest.
"""

from __future__ import annotations

import dataclasses
import hashlib
import os
from collections.abc import Iterator
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, contents, errors, flower_versions
from federation.apps import lock as locks
from federation.system import durable
from hanse.apps.checks import flower_checks, public_data
from hanse.apps.packages import (
    cache,
    cpu_builds,
    hugging_face,
    needs,
    platform_variants,
    resolver,
    stock_images,
)
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session

AUTOMATIC = "HANSE_AUTO_LOCK"
"""With the value 0, only `hanse app lock` writes a lock."""


def ensure(
    session: Session,
    app: Path,
    place: needs.TargetEnvironment | None,
    *,
    is_pinned: bool = False,
    is_strict: bool = False,
) -> None:
    """Give an app the lock that it needs.

    place: None if its packages are unknown, as in the user's own image.
    is_pinned: whether a signature or a digest outside the app names the app as it is.
    is_strict: dependencies without wheels are an error, and not only a note.

    Raises: Error if the app cannot run as it is: its lock is stale, or its declared files are not locked.
    """
    lock, files = locks.of_directory(app), bundle.declared_files(app)
    try:
        app_needs = needs.read(app)
    except needs.UnreadableDependency as error:
        if lock is not None or files:
            raise
        session.note(str(error))
        return
    absent = app_needs.absent(place.packages, place.markers) if place else []
    if lock is not None:
        cause = staleness(lock, app_needs, app)
    elif files or app_needs.models:
        cause = "the app declares files or models"
    elif app_needs.datasets:
        cause = "the app declares datasets"
    elif place is not None and absent:
        cause = f"{sentences.listed(absent)} {'is' if len(absent) == 1 else 'are'} missing {place.name}"
    else:
        if place is not None and (others := app_needs.other_versions(place.packages, place.markers)):
            session.note(
                f"the app gets {sentences.listed(others, 3)} {place.name}; `hanse app lock {app}` gives it "
                "the versions that it asks for"
            )
        return
    if not cause:
        return
    try:
        if obstacle := _obstacle(app, lock, is_pinned):
            raise Refused(f"{cause}, and {obstacle}; run `hanse app lock {app}`")
        session.note(f"{cause}, so Hanse writes {app / locks.FILE}; that changes the app's digest")
        session.note(summary(_write(session, app, app_needs, lock, renews=False)))
    except Error as error:
        if (
            lock is not None
            or files
            or app_needs.models
            or app_needs.datasets
            or (is_strict and isinstance(error, resolver.Unresolvable))
        ):
            raise
        # The app may never import the package, or the hub's operator may have put it into the images.
        session.note(f"the app stays without a lock: {error}")


def _obstacle(app: Path, lock: locks.Lock | None, is_pinned: bool) -> str:
    if os.environ.get(AUTOMATIC) == "0":
        return f"{AUTOMATIC} is 0"
    if lock is None and os.path.lexists(app / locks.FILE):
        return f"another tool wrote its {locks.FILE}"
    if lock is None and (is_pinned or signature_files.of_app(app)):
        return "a lock would change the digest that is signed or pinned"
    return ""


def staleness(lock: locks.Lock, app_needs: needs.Needs, app: Path) -> str:
    """Return why a lock does not fit its app; empty if it does. Raises: AppError, Refused."""
    if lock.inputs != app_needs.digest:
        return "the app's dependencies or models have changed since it was locked"
    if (flower := lock.flower) and not _may_keep(flower, app_needs):
        return f"the app's lock has {flower.name} {flower.version}, but the app requires {app_needs.flower}"
    changed = sorted({file.name for file in set(lock.declared_files) ^ set(_files(app))})
    if changed:
        names = sentences.listed([bundle.shown(name) for name in changed], 3)
        return f"{names} {'has' if len(changed) == 1 else 'have'} changed since the app was locked"
    return ""


def _may_keep(flower: locks.Package, app_needs: needs.Needs) -> bool:
    required = app_needs.flower
    return flower.name == required.name and required.specifier.contains(flower.version, prereleases=True)


def check(app: Path) -> locks.Lock:
    """Return an app's lock. Raises: Refused if it has none, or a stale one."""
    app_needs, lock = needs.read(app), locks.of_directory(app)
    cause = "the app has no lock" if lock is None else staleness(lock, app_needs, app)
    if lock is None or cause:
        raise Refused(f"{cause}; run `hanse app lock {app}`")
    return lock


def write(session: Session, app: Path, *, upgrade: bool = False) -> locks.Lock:
    """Lock an app. Without `upgrade`, the versions and commits of its lock stay where they still fit.

    Raises: Refused, Failed.
    """
    app_needs, earlier = needs.read(app), None
    try:
        earlier = locks.of_directory(app)
    except errors.InvalidLock:
        session.note(f"{app / locks.FILE} cannot be read, so its versions are not kept")
    else:
        if earlier is None and os.path.lexists(app / locks.FILE):
            session.note(f"another tool wrote {app / locks.FILE}; Hanse's lock replaces it")
    return _write(session, app, app_needs, None if upgrade else earlier, renews=True)


def _write(
    session: Session, app: Path, app_needs: needs.Needs, earlier: locks.Lock | None, *, renews: bool
) -> locks.Lock:
    """Resolve what has changed, and write the lock.

    renews: ask the indexes about all packages, also about those that have not changed. Only then may a lock
        gain a Flower, because that would change how an app runs that has worked on Hanse's.
    """
    earlier_flower = earlier.flower if earlier else None
    is_newer = app_needs.requires_newer_flower(stock_images.packages()[flower_versions.RELEASE])
    app_needs = dataclasses.replace(app_needs, locks_flower=is_newer and (renews or bool(earlier_flower)))
    if earlier_flower is not None:
        renews = renews or not _may_keep(earlier_flower, app_needs) or not app_needs.locks_flower
    try:
        files = tuple(_files(app))
    except errors.InvalidProject as error:
        try:  # the user shall not learn of the next problem only after mending this one
            platform_variants.resolve(session, resolver.Resolver(app, app_needs), earlier)
        except resolver.Unresolvable as unresolvable:
            raise resolver.Unresolvable(str(error), *unresolvable.problems) from error
        raise
    with cache.explained():
        if earlier is not None and earlier.inputs == app_needs.digest and not renews:
            of_datasets = tuple(file for file in earlier.files if file not in earlier.declared_files)
            lock = dataclasses.replace(earlier, files=files + of_datasets)
        else:
            source, variants = resolver.Resolver(app, app_needs), None
            if earlier is not None and not renews:
                variants = platform_variants.extend(session, source, earlier)
            first, *further = variants or platform_variants.resolve(session, source, earlier)
            if taken := [
                d.name for d in app_needs.datasets if any(f.name.startswith(f"{d.name}/") for f in files)
            ]:
                raise Refused(f"the dataset {taken[0]} needs the app's directory of that name; rename it")
            models, datasets = hugging_face.lock_all(session, app_needs, earlier)
            lock = locks.Lock(
                first.python, first.machines, first.packages, files, models, app_needs.digest, tuple(further)
            ).with_datasets(datasets)
        data = locks.dump(lock)
        locks.parse(data)  # no hub would accept a lock above its limits
        _store(session, app, data, lock, checks_flower=renews or lock.flower != earlier_flower)
    return lock


def _store(session: Session, app: Path, data: bytes, lock: locks.Lock, *, checks_flower: bool) -> None:
    """Write the lock, and restore the earlier file if the lock's Flower does not pass its check."""
    file = app / locks.FILE
    earlier_data = file.read_bytes() if file.is_file() else None
    durable.replace(file, data)
    try:
        if checks_flower:
            flower_checks.verify(session, app, lock)
    except BaseException:
        if earlier_data is None:
            file.unlink()
        else:
            durable.replace(file, earlier_data)
        raise


def summary(lock: locks.Lock) -> str:
    """Return what a lock holds, and how much of it travels to an edge with Hanse's plain image."""
    target = contents.Target.of_image(lock.machines[0], lock.python)
    plain, with_gpu = (
        contents.choose(lock, target, stock_images.packages(), has_gpu=has_gpu) for has_gpu in (False, True)
    )
    counts = {
        "package": len({package.name for package in lock.packages}),
        "file": len(lock.declared_files),
        "model": len(lock.models),
        "dataset": len(lock.datasets),
    }
    parts = [f"{count} {noun}{'' if count == 1 else 's'}" for noun, count in counts.items() if count]
    size = sentences.size(plain.size)
    text = f"locked {', '.join(parts) or 'no packages'}; {size} beyond Hanse's plain image"
    return text + (
        f", and {sentences.size(with_gpu.size)} for a client with a GPU" if with_gpu != plain else ""
    )


def remarks(lock: locks.Lock, app: Path) -> list[str]:
    """Return what edges get although they may not need it. Raises: AppError."""
    return list(filter(None, [*public_data.about_declared(lock), cpu_builds.advice(lock, needs.read(app))]))


def document(lock: locks.Lock) -> dict[str, object]:
    """Return a lock for programs."""
    return {
        "python": lock.python,
        "pythons": list(lock.pythons),
        "machines": list(lock.machines),
        "packages": [
            {"name": package.name, "version": package.version, "machines": list(package.machines)}
            for package in lock.packages
        ],
        "files": [{"path": file.name, "sha256": file.sha256, "bytes": file.size} for file in lock.files],
        "models": [{"name": model.name, "commit": model.commit} for model in lock.models],
        "datasets": [{"name": dataset.name, "commit": dataset.commit} for dataset in lock.datasets],
    }


def _files(app: Path) -> Iterator[locks.Blob]:
    """Yield the files that an app declares, with their hashes. Raises: AppError."""
    for name, path in bundle.declared_files(app, must_match=True).items():
        with cache.explained(), path.open("rb") as stream:
            yield locks.Blob(name, hashlib.file_digest(stream, "sha256").hexdigest(), stream.tell())
