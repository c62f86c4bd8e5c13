"""Chooses an app's wheels for each Python and architecture of the images, with and without a GPU."""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from packaging.version import Version

from federation.api import sentences
from federation.apps import contents, fetch_progress
from federation.apps import lock as locks
from hanse.apps.packages import blobs, cpu_builds, needs, resolver, stock_images
from hanse.common.session.session import Session

REQUESTS_AT_ONCE = 8
RESOLUTIONS_AT_ONCE = len(contents.IMAGE_PYTHONS)

_Preferences = Sequence[Sequence[tuple[str, str]]]


@dataclasses.dataclass
class _Resolution:
    """For one Python: the wheels of each architecture that has all, and why the others have not."""

    source: resolver.Resolver
    chosen: dict[str, list[resolver.Wheel]] = dataclasses.field(default_factory=dict)
    failures: dict[str, resolver.Unresolvable] = dataclasses.field(default_factory=dict)

    @property
    def failure(self) -> resolver.Unresolvable:
        return next(iter(self.failures.values()))


def resolve(session: Session, source: resolver.Resolver, earlier: locks.Lock | None) -> list[locks.Variant]:
    """Return the variants of a lock. The first is complete, and for the oldest Python that has wheels.

    Raises: Unresolvable, Failed.
    """
    locks_flower = source.needs.locks_flower
    if not locks_flower and (others := needs.other_versions(source.needs.provided, stock_images.packages())):
        session.note(f"the app runs on Hanse's Flower, so it gets {', '.join(others)}")
    if not source.needs.requirements and not locks_flower:
        return [locks.Variant(contents.IMAGE_PYTHON, locks.MACHINES, ())]
    resolutions = _for_each_python(session, source, earlier)
    # A package with wheels for only one architecture or Python is not pure Python, and is never built.
    if not any(resolution.chosen for resolution in resolutions):
        resolutions = _with_built_packages(session, resolutions, earlier)
    usable = [resolution for resolution in resolutions if resolution.chosen]
    wheels = []
    with concurrent.futures.ThreadPoolExecutor(RESOLUTIONS_AT_ONCE) as threads:
        without_gpus = list(threads.map(_choose_for_cpus, usable))
    for resolution, for_cpus in zip(usable, without_gpus, strict=True):
        wheels.append((resolution.source.python, resolution.chosen, False))
        if for_cpus != resolution.chosen:
            wheels.append((resolution.source.python, for_cpus, True))
    described = _described(session, source, [chosen for _, chosen, _ in wheels], earlier)
    for note in (*_about_gaps(resolutions, usable[0]), *_about_versions(usable[0], earlier)):
        session.note(note)
    return [
        locks.Variant(python, tuple(chosen), _merged(chosen, described), is_for_cpus)
        for python, chosen, is_for_cpus in wheels
    ]


def extend(session: Session, source: resolver.Resolver, earlier: locks.Lock) -> list[locks.Variant] | None:
    """Return the variants of a lock with the dependencies that were added since; None if `resolve` is needed.

    uv is asked only about the added packages. For an app with torch, `resolve` asks about all in 24 runs.

    Raises: Failed.
    """
    added = source.needs.added_since(earlier)
    if not added or not earlier.packages or source.needs.has_sources or earlier.flower:
        return None
    resolutions = _for_each_python(session, dataclasses.replace(source, only=tuple(map(str, added))), earlier)
    needed = {resolution.source.python: resolution.chosen for resolution in resolutions}
    additions = {}
    for python in earlier.pythons:
        variant = earlier.variant(python, has_gpu=True)
        if (new_wheels := _select_new(variant, needed.get(python, {}))) is None:
            return None
        additions[python] = new_wheels
    described = _described(session, source, list(additions.values()), earlier)
    first = _Resolution(dataclasses.replace(source, python=earlier.python), additions[earlier.python])
    for note in _about_versions(first, earlier):
        session.note(note)
    variants = []
    for variant in earlier.variants:
        packages = [*variant.packages, *_merged(additions[variant.python], described)]
        packages.sort(key=lambda package: (package.name, package.version))
        variants.append(dataclasses.replace(variant, packages=tuple(packages)))
    return variants


def _select_new(
    variant: locks.Variant, needed: Mapping[str, Sequence[resolver.Wheel]]
) -> dict[str, list[resolver.Wheel]] | None:
    """Return the wheels that a variant lacks, by architecture; None if its own packages would change."""
    names, new_wheels = {package.name for package in variant.packages}, {}
    for machine in variant.machines:
        if machine not in needed or any(cpu_builds.may_change(wheel.package) for wheel in needed[machine]):
            return None
        locked = {
            package.name: package.version for package in variant.packages if machine in package.machines
        }
        needed_versions = {wheel.package: wheel.version for wheel in needed[machine]}
        has_moved = any(locked.get(name) != needed_versions[name] for name in names & needed_versions.keys())
        if has_moved or resolver.find_undeclared_limits(locked | needed_versions):
            return None
        new_wheels[machine] = [wheel for wheel in needed[machine] if wheel.package not in names]
    return new_wheels


def _choose_for_cpus(resolution: _Resolution) -> dict[str, list[resolver.Wheel]]:
    return {
        machine: cpu_builds.replace(resolution.source, machine, wheels)
        for machine, wheels in resolution.chosen.items()
    }


def _preferences(source: resolver.Resolver, earlier: locks.Lock | None) -> list[Sequence[tuple[str, str]]]:
    locked = earlier.variant(source.python, has_gpu=True).packages if earlier else ()
    return [
        source.needs.uv_versions,
        [(package.name, package.version) for package in locked],
        list(stock_images.packages(*stock_images.PARTS).items()),
    ]


def _for_each_python(
    session: Session, source: resolver.Resolver, earlier: locks.Lock | None
) -> list[_Resolution]:
    """All prefer the versions of the first that has wheels, so that the edges compute the same."""
    show, first = blobs.progress(session), list[tuple[str, str]]()

    def resolve_for(python: str) -> _Resolution:
        resolution = _Resolution(dataclasses.replace(source, python=python))
        of_uv, *others = _preferences(resolution.source, earlier)
        for machine in locks.MACHINES:
            show(f"choosing the app's packages for Python {python} on {machine}")
            try:
                offered = resolution.source.resolve(
                    machine, preferred=_first_of_each([of_uv, first, *others])
                )
                resolution.chosen[machine] = resolution.source.for_image(machine, offered)
            except resolver.Unresolvable as error:
                resolution.failures[machine] = error
            else:
                if not first:
                    first.extend((wheel.package, wheel.version) for wheel in resolution.chosen[machine])
        return resolution

    resolutions, waiting = [], list(contents.IMAGE_PYTHONS)
    while waiting and not first:
        resolutions.append(resolve_for(waiting.pop(0)))
    with concurrent.futures.ThreadPoolExecutor(RESOLUTIONS_AT_ONCE) as threads:
        return [*resolutions, *threads.map(resolve_for, waiting)]


def _with_built_packages(
    session: Session, failed: Sequence[_Resolution], earlier: locks.Lock | None
) -> list[_Resolution]:
    """Resolve again, with the source archives of the packages that have no wheel. Raises: Unresolvable."""
    # A package that only one Python misses has wheels for the others, and is no reason to build.
    counts = collections.Counter(resolution.failure.without_wheel for resolution in failed)
    start = max(failed, key=lambda resolution: counts[resolution.failure.without_wheel])
    building = dataclasses.replace(
        start.source, on_source=lambda name: session.note(blobs.about_building([name]))
    )
    with contextlib.suppress(resolver.Unresolvable):
        building.resolve(locks.MACHINES[0], preferred=_first_of_each(_preferences(building, earlier)))
    if building.from_source:  # all resolvers share it
        failed = _for_each_python(session, start.source, earlier)
        if any(resolution.chosen for resolution in failed):
            return failed
    failure = next(attempt.failure for attempt in failed if attempt.source.python == building.python)
    raise building.causes(locks.MACHINES[0], failure)


def _first_of_each(preferences: _Preferences) -> list[tuple[str, str]]:
    """Return each package's versions from the first list that has it."""
    versions: list[tuple[str, str]] = []
    for preference in preferences:
        decided = dict(versions)
        versions += [(name, version) for name, version in preference if name not in decided]
    return versions


def _about_gaps(resolutions: Sequence[_Resolution], first: _Resolution) -> Iterator[str]:
    for machine, failure in first.failures.items():
        yield f"the app is not locked for {machine}, so it cannot run on such machines: {failure}"
    for resolution in (resolution for resolution in resolutions if not resolution.chosen):
        python, lacking = resolution.source.python, resolution.failure.without_wheel
        why = f"the allowed versions of {lacking} have no wheel for it" if lacking else resolution.failure
        if requirement := resolution.failure.without_python:
            why = f"{requirement} has no wheel for it"
        if python == contents.IMAGE_PYTHON:
            yield (
                f"the app cannot run in Hanse's released images, which have Python {python}: {why}. It is "
                f"locked for Python {first.source.python}; lower the bound in pyproject.toml, or let "
                "the hub and the edges use images with that Python"
            )
        else:
            yield (
                f"the app is not locked for images with Python {python}: {why}. That matters only if you "
                f"build such images; Hanse's own have Python {contents.IMAGE_PYTHON}"
            )


def _about_versions(resolution: _Resolution, earlier: locks.Lock | None) -> Iterator[str]:
    """Yield a sentence for each version that the user would not expect."""
    source, (machine, wheels) = resolution.source, next(iter(resolution.chosen.items()))
    versions, of_uv = {wheel.package: wheel.version for wheel in wheels}, source.needs.uv_versions
    if moved := [f"{n} {v}" for n, v in versions.items() if n in dict(of_uv) and (n, v) not in of_uv]:
        yield (
            f"the lock has {sentences.listed(moved)}, because the versions in {needs.UV_LOCK} do not fit "
            "Hanse, its images or pyproject.toml"
        )
    preferred = {pair for preference in _preferences(source, earlier) for pair in preference}
    fresh = [name for name, version in versions.items() if (name, version) not in preferred]

    def about(name: str) -> str:
        newer = [f"{name}>{Version(versions[name]).public}"]
        # A newer version may only need a newer Python. The last question shows whether the app allows one.
        later = contents.IMAGE_PYTHONS[contents.IMAGE_PYTHONS.index(source.python) :]
        questions = [(dataclasses.replace(source, python=python), True) for python in later]
        for trial_source, is_alone in (*questions, (source, False)):
            try:
                trial_source.resolve(machine, also=newer, is_alone=is_alone, preferred=versions.items())
                return ""
            except resolver.Unresolvable as error:
                if not (lacking := error.without_wheel):
                    return ""
        latest = "a newer version"
        with contextlib.suppress(resolver.Unresolvable):
            latest = source.find(machine, newer)[0].version
        return (
            f"the lock has {name} {versions[name]}, because {latest} needs a source "
            f'archive of {lacking}; with "{newer[0]}" in dependencies, Hanse tries to build that'
        )

    with concurrent.futures.ThreadPoolExecutor(REQUESTS_AT_ONCE) as threads:
        yield from filter(None, threads.map(about, fresh))
    requirements = (*source.needs.requirements, source.needs.flower)
    with_prereleases = {needed.name for needed in requirements if needed.specifier.prereleases}
    if early := [
        f"{n} {versions[n]}"
        for n in fresh
        if Version(versions[n]).is_prerelease and n not in with_prereleases
    ]:
        yield (
            f"the lock has the pre-release {sentences.listed(early)}, because no release with wheels fits; "
            "to use a release, pin its version in dependencies"
        )


def _described(
    session: Session,
    source: resolver.Resolver,
    variants: Sequence[Mapping[str, Sequence[resolver.Wheel]]],
    earlier: locks.Lock | None,
) -> dict[str, locks.Blob]:
    """Return each wheel's blob by its file name. The index is not asked about those of the earlier lock."""
    packages = earlier.every_package if earlier else ()
    locked = {(blob.name, blob.sha256): blob for package in packages for blob in package.wheels}
    wheels = {
        wheel.name: wheel
        for chosen in reversed(variants)
        for machine_wheels in chosen.values()
        for wheel in machine_wheels
    }
    title = "asking the index about the app's packages"
    counter = fetch_progress.Counter(title, 0, len(wheels), blobs.progress(session), unit="wheels")

    def describe(wheel: resolver.Wheel) -> locks.Blob:
        blob = locked.get((wheel.name, wheel.sha256)) or blobs.describe(source, wheel)
        counter.advance(1)
        return blob

    with concurrent.futures.ThreadPoolExecutor(REQUESTS_AT_ONCE) as threads:
        return dict(zip(wheels, threads.map(describe, wheels.values()), strict=True))


def _merged(
    chosen: Mapping[str, Sequence[resolver.Wheel]], described: Mapping[str, locks.Blob]
) -> tuple[locks.Package, ...]:
    by_version: dict[tuple[str, str], dict[str, locks.Blob]] = {}
    for machine, wheels in chosen.items():
        for wheel in wheels:
            by_version.setdefault((wheel.package, wheel.version), {})[machine] = described[wheel.name]
    return tuple(
        locks.Package(name, version, tuple(by_machine), tuple(sorted(set(by_machine.values()))))
        for (name, version), by_machine in sorted(by_version.items())
    )
