"""Gives an app on this machine the environment of its lock. It is built once, and then cached."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import os
import shutil
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path

import pydantic

from federation.apps import contents, environment, errors, installing
from federation.apps import lock as locks
from federation.system import durable
from hanse.apps.packages import blobs, cache, needs, resolver
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session

_PACKAGES = pydantic.TypeAdapter(tuple[locks.Package, ...])
_GPU_DEVICES = ("/dev/nvidiactl", "/dev/dxg", "/dev/kfd")  # NVIDIA, WSL, AMD


def this_machine() -> needs.TargetEnvironment:
    """Return the packages beside Hanse. Those of an app's environment do not count."""
    path = [entry for entry in sys.path if not Path(entry).is_relative_to(cache.root())]
    return needs.TargetEnvironment("on this machine", contents.installed(path))


def for_this_machine(lock: locks.Lock) -> contents.Contents | None:
    """Return what this machine needs of a lock; None if it cannot use the lock's wheels."""
    target = contents.Target.here()
    if contents.fits(lock, target) or not lock.packages:
        with contextlib.suppress(errors.UnfitLock):  # its glibc is older than that of the images
            return contents.choose(lock, target, this_machine().packages, has_gpu=has_gpu())
    return None


def has_gpu() -> bool:
    is_hidden = os.environ.get("CUDA_VISIBLE_DEVICES") in ("", "-1")
    return not is_hidden and any(Path(device).exists() for device in _GPU_DEVICES)


@contextlib.contextmanager
def of_app(session: Session, app: Path | None, only: Collection[str] | None = None) -> Iterator[Path | None]:
    """Yield the app's environment, which stays in the cache until the block ends; None without a lock.

    only: install just these packages of the lock, and none of its files.

    Raises: Refused, Failed.
    """
    lock = None if app is None else locks.of_directory(app)
    if app is None or lock is None:
        yield None
        return
    target, present = contents.Target.here(), this_machine().packages
    if (chosen := for_this_machine(lock)) is None:
        source = resolver.Resolver(app, needs.read(app).for_lock(lock), resolver.built_packages(lock))
        other = _OtherMachine(session, source, lock, target)
        packages, fetch_wheels = contents.lacking(other.packages(), target, present), other.fetch
    else:
        packages, fetch_wheels = chosen.packages, None
    if only is not None:
        packages = tuple(package for package in packages if package.name in only)
        lock = dataclasses.replace(lock, files=(), models=())
    whole = contents.Contents(target.python, packages, lock.files, lock.models)
    # Packages and files are cached apart, so that a changed table does not unpack gigabytes again.
    of_packages, of_files = (
        contents.Contents(target.python, packages),
        dataclasses.replace(whole, packages=()),
    )

    def build_packages(directory: Path) -> None:
        if fetch_wheels is not None:
            fetch_wheels(packages)
        _build(session, app, of_packages, directory)

    with contextlib.ExitStack() as stack:
        directory = shared = stack.enter_context(_cached(session, of_packages.key, build_packages))

        def build_whole(directory: Path) -> None:
            with durable.replacing(directory) as fresh:
                _build(session, app, of_files, fresh)
                shutil.rmtree(fresh / environment.PREFIX)
                (fresh / environment.PREFIX).symlink_to(Path("..", shared.name, environment.PREFIX))

        if whole != of_packages:
            directory = stack.enter_context(_cached(session, whole.key, build_whole))
        if removed := cache.trim():
            session.note(removed)
        yield directory


@contextlib.contextmanager
def entered(session: Session, app: Path) -> Iterator[None]:
    """Run this process in the app's environment. It may start again: see `environment.activate`."""
    with of_app(session, app) as directory:
        if directory is not None:
            os.environ[environment.VARIABLE] = str(directory)
            environment.activate()
            environment.link_files(app)
        yield


def _cached(
    session: Session, key: str, build: Callable[[Path], None]
) -> contextlib.AbstractContextManager[Path]:
    # The scripts of an environment name the Python that has built it.
    key = hashlib.sha256(f"{key} {sys.prefix}".encode()).hexdigest()
    return cache.environment(key, build, lambda: session.note("another process builds the app's environment"))


def _build(session: Session, app: Path, chosen: contents.Contents, directory: Path) -> None:
    def fetch(on_arrival: blobs.OnArrival) -> None:
        blobs.fetch(session, app, chosen.blobs, on_arrival)
        if chosen.packages:
            session.note(f"unpacking the app's packages into {cache.root()}; later runs use them again")

    try:
        installing.build(
            chosen, cache.directory("blobs"), directory, fetch=fetch, show=blobs.progress(session)
        )
    except errors.InvalidBlob as error:
        raise Refused(str(error)) from error


@dataclasses.dataclass(frozen=True)
class _OtherMachine:
    """Finds wheels of the locked versions for a machine that is unlike the images, such as a Mac.

    They are not in the lock, because the app's digest must not depend on the machine that has locked it.
    """

    session: Session
    source: resolver.Resolver
    lock: locks.Lock
    target: contents.Target

    def packages(self) -> tuple[locks.Package, ...]:
        self.session.note(
            f"the lock has wheels for Python {', '.join(self.lock.pythons)} in Hanse's images; "
            f"this run takes the same versions for {self.target}"
        )
        key = hashlib.sha256(repr((self.lock.packages, str(self.target), self.target.tags[0])).encode())
        with cache.explained():
            file = cache.directory("resolutions") / f"{key.hexdigest()}.json"
            with contextlib.suppress(FileNotFoundError, pydantic.ValidationError):
                return _PACKAGES.validate_json(file.read_bytes())
            packages = tuple(
                locks.Package(wheel.package, wheel.version, (), (blobs.describe(self.source, wheel),))
                for wheel in self._offered().values()
            )
            file.write_bytes(_PACKAGES.dump_json(packages))
        return packages

    def fetch(self, packages: tuple[locks.Package, ...]) -> None:
        if missing := [package for package in packages if not cache.has(package.wheels[0])]:
            offered = self._offered(missing)
            blobs.download(self.session, self.source, [(offered[p.name], p.wheels[0]) for p in missing])

    def _offered(self, decided: list[locks.Package] | None = None) -> Mapping[str, resolver.Wheel]:
        if self.source.from_source:
            self.session.note(blobs.about_building(sorted(self.source.from_source)))
        first = [package for package in self.lock.packages if self.lock.machines[0] in package.machines]
        # A build such as 2.8.0+cpu exists only for some systems.
        pinned = [(package.name, package.version.partition("+")[0]) for package in (*first, *(decided or ()))]
        try:
            wheels = resolver.best_wheels(self.source.resolve(None, pinned=pinned), self.target)
        except resolver.Unresolvable as error:
            raise Refused(
                f"the app's locked versions have no wheels for {self.target}: {error}; or run Hanse with "
                f"Python {self.lock.python} on Linux"
            ) from error
        return {wheel.package: wheel for wheel in wheels}
