"""Writes an app's lock, and keeps it in step with the app.

`write` is `hanse app lock`. `ensure` is what other commands do first: it writes a lock if the app lacks a
package or declares files, and writes it again if it is stale. An app that needs no lock gets none, so it
keeps its digest.
"""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, contents, errors
from federation.apps import lock as locks
from federation.system import durable
from hanse.apps import blobs, cache, hugging_face, needs, resolver, signature_files, stock_images
from hanse.session.errors import Error, Refused
from hanse.session.session import Session

AUTOMATIC = "HANSE_AUTO_LOCK"
"""With the value 0, only `hanse app lock` writes a lock."""

_GPU_PACKAGES = ("nvidia-", "cuda-", "triton")


@dataclasses.dataclass(frozen=True)
class Place:
    """Where an app is to run. packages: the versions that are there. markers: None for this machine."""

    name: str
    packages: Mapping[str, str]
    markers: Mapping[str, str] | None = None

    @classmethod
    def of_images(cls, *parts: str) -> Place:
        return cls("in Hanse's images", stock_images.packages(*parts), stock_images.marker_values())


def ensure(
    session: Session, app: Path, place: Place | None, *, is_pinned: bool = False, is_strict: bool = False
) -> None:
    """Give an app the lock that it needs.

    place: None if its packages are unknown, as in the user's own image.
    is_pinned: whether a signature or a digest outside the app names the app as it is.
    is_strict: dependencies without wheels are an error, and not only a note.

    Raises: Error if the app cannot run as it is: its lock is stale, or its declared files are not locked.
    """
    lock, files = locks.of_directory(app), bundle.declared_files(app)
    try:
        asked = needs.read(app)
    except needs.UnreadableDependency as error:
        if lock is not None or files:
            raise
        session.note(str(error))
        return
    absent = asked.absent(place.packages, place.markers) if place else []
    if lock is not None:
        cause = staleness(lock, asked, app)
    elif files or asked.models:
        cause = "the app declares files or models"
    elif place is not None and absent:
        cause = f"{sentences.listed(absent)} {'is' if len(absent) == 1 else 'are'} missing {place.name}"
    else:
        if place is not None and (others := asked.other_versions(place.packages, place.markers)):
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
        session.note(summary(_write(session, app, asked, lock, renews=False)))
    except Error as error:
        if (
            lock is not None
            or files
            or asked.models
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


def staleness(lock: locks.Lock, asked: needs.Needs, app: Path) -> str:
    """Return why a lock does not fit its app; empty if it does. Raises: AppError, Refused."""
    if lock.inputs != asked.digest:
        return "the app's dependencies or models have changed since it was locked"
    changed = sorted({file.name for file in set(lock.files) ^ set(_files(app))})
    if changed:
        names = sentences.listed([bundle.shown(name) for name in changed], 3)
        return f"{names} {'has' if len(changed) == 1 else 'have'} changed since the app was locked"
    return ""


def check(app: Path) -> locks.Lock:
    """Return an app's lock. Raises: Refused if it has none, or a stale one."""
    asked, lock = needs.read(app), locks.of_directory(app)
    cause = "the app has no lock" if lock is None else staleness(lock, asked, app)
    if lock is None or cause:
        raise Refused(f"{cause}; run `hanse app lock {app}`")
    return lock


def write(session: Session, app: Path, *, upgrade: bool = False) -> locks.Lock:
    """Lock an app. Without `upgrade`, the versions and commits of its lock stay where they still fit.

    Raises: Refused, Failed.
    """
    asked, earlier = needs.read(app), None
    try:
        earlier = locks.of_directory(app)
    except errors.InvalidLock:
        session.note(f"{app / locks.FILE} cannot be read, so its versions are not kept")
    else:
        if earlier is None and os.path.lexists(app / locks.FILE):
            session.note(f"another tool wrote {app / locks.FILE}; Hanse's lock replaces it")
    return _write(session, app, asked, None if upgrade else earlier, renews=True)


def _write(
    session: Session, app: Path, asked: needs.Needs, earlier: locks.Lock | None, *, renews: bool
) -> locks.Lock:
    """renews: ask the indexes even if only declared files have changed."""
    try:
        files = tuple(_files(app))
    except errors.InvalidProject as error:
        try:  # the user shall not learn of the next problem only after mending this one
            _packages(session, resolver.Resolver(app, asked), earlier)
        except resolver.Unresolvable as further:
            raise resolver.Unresolvable(str(error), *further.problems) from error
        raise
    with cache.explained():
        if earlier is not None and earlier.inputs == asked.digest and not renews:
            lock = dataclasses.replace(earlier, files=files)
        else:
            machines, packages = _packages(session, resolver.Resolver(app, asked), earlier)
            models = tuple(_model(session, model, earlier) for model in asked.models)
            lock = locks.Lock(contents.IMAGE_PYTHON, machines, packages, files, models, asked.digest)
        data = locks.dump(lock)
        locks.parse(data)  # no hub would accept a lock above its limits
        durable.replace(app / locks.FILE, data)
    return lock


def summary(lock: locks.Lock) -> str:
    """Return what a lock holds, and how much of it travels to an edge with Hanse's plain image."""
    target = contents.Target.of_image(lock.machines[0], lock.python)
    travelling = contents.choose(lock, target, stock_images.packages())
    counts = {
        "package": len({package.name for package in lock.packages}),
        "file": len(lock.files),
        "model": len(lock.models),
    }
    parts = [f"{count} {noun}{'' if count == 1 else 's'}" for noun, count in counts.items() if count]
    size = sentences.size(travelling.size)
    text = f"locked {', '.join(parts) or 'no packages'}; {size} beyond Hanse's plain image"
    of_gpus = sum(
        package.wheels[0].size for package in travelling.packages if package.name.startswith(_GPU_PACKAGES)
    )
    if of_gpus:
        text += (
            f", of which {sentences.size(of_gpus)} serve only GPUs (without a GPU, depend on xgboost-cpu, or "
            "take torch from its index for CPUs)"
        )
    return text


def document(lock: locks.Lock) -> dict[str, object]:
    """Return a lock for programs."""
    return {
        "python": lock.python,
        "machines": list(lock.machines),
        "packages": [
            {"name": package.name, "version": package.version, "machines": list(package.machines)}
            for package in lock.packages
        ],
        "files": [{"path": file.name, "sha256": file.sha256, "bytes": file.size} for file in lock.files],
        "models": [{"name": model.name, "commit": model.commit} for model in lock.models],
    }


def _files(app: Path) -> Iterator[locks.Blob]:
    """Raises: AppError."""
    for name, path in bundle.declared_files(app, must_match=True).items():
        with cache.explained(), path.open("rb") as stream:
            yield locks.Blob(name, hashlib.file_digest(stream, "sha256").hexdigest(), stream.tell())


def _packages(
    session: Session, source: resolver.Resolver, earlier: locks.Lock | None
) -> tuple[tuple[str, ...], tuple[locks.Package, ...]]:
    """Return the processors for which the app has wheels, and its packages."""
    if others := needs.other_versions(source.needs.provided, stock_images.packages()):
        session.note(f"an app cannot replace Flower, so it gets {', '.join(others)}")
    if not source.needs.requirements:
        return locks.MACHINES, ()
    preferred = [
        source.needs.uv_versions,
        [(package.name, package.version) for package in (earlier.packages if earlier else ())],
        list(stock_images.packages(*stock_images.PARTS).items()),
    ]
    chosen, failures = _for_each_machine(source, preferred)
    building = dataclasses.replace(source, on_source=lambda name: session.note(blobs.about_building([name])))
    if not chosen:  # a package with wheels for only one processor is not pure Python, and is never built
        with contextlib.suppress(resolver.Unresolvable):
            building.resolve(locks.MACHINES[0], preferred=_first_of_each(preferred))
        if source.from_source:  # both resolvers share it
            chosen, failures = _for_each_machine(source, preferred)
    for machine, failure in failures.items():
        if not chosen:
            raise building.causes(machine, failure)
        session.note(f"the app is not locked for {machine}, so it cannot run on such machines: {failure}")
    packages = _merged(source, chosen)
    of_uv = source.needs.uv_versions
    if moved := [
        f"{p.name} {p.version}"
        for p in packages
        if p.name in dict(of_uv) and (p.name, p.version) not in of_uv
    ]:
        session.note(
            f"the lock has {sentences.listed(moved)}, because the versions in {needs.UV_LOCK} do not fit "
            "Hanse, its images or pyproject.toml"
        )
    return tuple(chosen), packages


def _for_each_machine(
    source: resolver.Resolver, preferences: Sequence[Sequence[tuple[str, str]]]
) -> tuple[dict[str, list[resolver.Wheel]], dict[str, resolver.Unresolvable]]:
    """Return the wheels of each processor that has all, and why the others have not."""
    preferred = list(preferences)
    chosen: dict[str, list[resolver.Wheel]] = {}
    failures: dict[str, resolver.Unresolvable] = {}
    for machine in locks.MACHINES:
        try:
            offered = source.resolve(machine, preferred=_first_of_each(preferred))
            chosen[machine] = best_wheels(offered, contents.Target.of_image(machine))
        except resolver.Unresolvable as error:
            failures[machine] = error
        else:
            preferred.insert(1, [(wheel.package, wheel.version) for wheel in chosen[machine]])
    return chosen, failures


def _first_of_each(preferences: Sequence[Sequence[tuple[str, str]]]) -> list[tuple[str, str]]:
    """Return each package's versions from the first list that has it."""
    versions: list[tuple[str, str]] = []
    for preference in preferences:
        decided = dict(versions)
        versions += [(name, version) for name, version in preference if name not in decided]
    return versions


def best_wheels(offered: Sequence[resolver.Wheel], target: contents.Target) -> list[resolver.Wheel]:
    """Return one wheel of each package. Raises: Unresolvable."""
    chosen = []
    for package in sorted({wheel.package for wheel in offered}):
        wheels = {wheel.name: wheel for wheel in offered if wheel.package == package}
        if (best := target.best(wheels)) is None:
            raise resolver.Unresolvable(f"{package} has no wheel for {target}")
        chosen.append(wheels[best])
    return chosen


def _merged(
    source: resolver.Resolver, chosen: Mapping[str, Sequence[resolver.Wheel]]
) -> tuple[locks.Package, ...]:
    by_version: dict[tuple[str, str], dict[str, resolver.Wheel]] = {}
    for machine, wheels in chosen.items():
        for wheel in wheels:
            by_version.setdefault((wheel.package, wheel.version), {})[machine] = wheel
    return tuple(
        locks.Package(
            name,
            version,
            tuple(by_machine),
            tuple(sorted(blobs.describe(source, wheel) for wheel in set(by_machine.values()))),
        )
        for (name, version), by_machine in sorted(by_version.items())
    )


def _model(session: Session, model: needs.Model, earlier: locks.Lock | None) -> locks.Model:
    locked = {(known.name, known.revision): known for known in (earlier.models if earlier else ())}
    known = locked.get((model.name, model.revision))
    commit, listed = hugging_face.list_files(model.name, known.commit if known else model.revision)
    names = hugging_face.choose(listed, model.files)
    if not names:
        raise Refused(
            f"the files of the model {model.name} in pyproject.toml match none of {sentences.listed(listed)}"
        )
    if known is not None and names == [file.name for file in known.files]:
        return known
    left_out = [name for name in listed if name not in names and not name.startswith(".")]
    without = f", without {sentences.listed(left_out, 3)} (`files` chooses others)" if left_out else ""
    session.note(f"fetching the model {model.name}{without}")
    paths = hugging_face.download(model.name, commit, names)
    files = (cache.store(name, cache.chunks_of(path)) for name, path in zip(names, paths, strict=True))
    return locks.Model(model.name, model.revision, commit, tuple(files))
