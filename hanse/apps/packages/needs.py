"""Reads what an app asks for in its `pyproject.toml`: packages, indexes and pretrained models.

    [project]
    dependencies = ["flwr>=1.22", "lifelines"]

    [tool.hanse]
    models = ["org/name", {name = "org/other", revision = "v2", files = ["*.json", "*.safetensors"]}]
    datasets = ["org/pictures"]
    cpu-index = "https://download.pytorch.org/whl/cpu"

`bundle.declared_files` reads the files.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from federation.apps import bundle, config, errors, flower_versions
from federation.apps import lock as locks
from hanse.apps.packages import stock_images

UV_LOCK = "uv.lock"
CPU_INDEX = "cpu-index"


@dataclasses.dataclass(frozen=True)
class NeededRepository:
    """A model or a dataset. files: patterns for its files; empty for Hanse's own choice."""

    name: str
    revision: str = "main"
    files: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True)
class Needs:
    """Holds what an app declares.

    requirements: the dependencies except Flower and Hanse, by normalised name; a name may occur twice.

    provided: the dependencies on Flower and Hanse. uv: the table `[tool.uv]`.
    uv_versions: the names and versions in the app's `uv.lock`.
    of_extras: those of the requirements that an extra of Flower or Hanse brings, such as `flwr[dp]`.
    cpu_index: the URL of an index with PyTorch's builds for machines without a GPU.
    flower_package: the name under which the app asks for Flower. locks_flower: its lock brings that package.
    """

    requirements: tuple[Requirement, ...]
    provided: tuple[Requirement, ...]
    models: tuple[NeededRepository, ...]
    uv: Mapping[str, Any]
    uv_versions: tuple[tuple[str, str], ...]
    of_extras: tuple[Requirement, ...] = ()
    datasets: tuple[NeededRepository, ...] = ()
    cpu_index: str = ""
    flower_package: str = flower_versions.RELEASE
    locks_flower: bool = False

    @property
    def flower(self) -> Requirement:
        """The Flower that the app asks for, without extras. Hanse takes the place of Flower's engine."""
        clauses = (
            str(needed.specifier) for needed in self.provided if needed.name == flower_versions.RELEASE
        )
        return Requirement(self.flower_package + ",".join(filter(None, clauses)))

    def requires_newer_flower(self, version: str) -> bool:
        """Whether all versions of Flower that the app allows are newer than this one."""
        return flower_versions.requires_newer(self.flower, version)

    def for_lock(self, lock: locks.Lock | None) -> Needs:
        """Return the needs from which this lock's wheels were chosen."""
        if lock is None or lock.flower is None:
            return self
        return dataclasses.replace(self, flower_package=lock.flower.name, locks_flower=True)

    @property
    def digest(self) -> str:
        """A hash of everything but the declared files, for `Lock.inputs`."""
        models = [dataclasses.astuple(model) for model in self.models]
        described = [sorted(map(str, self.requirements)), models, self.uv, self.uv_versions]
        if self.datasets or self.cpu_index:  # the locks of other apps stay valid
            described += [[dataclasses.astuple(dataset) for dataset in self.datasets], self.cpu_index]
        return hashlib.sha256(json.dumps(described, sort_keys=True, default=str).encode()).hexdigest()

    @property
    def has_sources(self) -> bool:
        """Whether the app says where a package comes from. Only a resolution of the whole app obeys that."""
        return bool(self.uv.get("sources")) or any(needed.url for needed in self.requirements)

    def added_since(self, lock: locks.Lock) -> tuple[Requirement, ...]:
        """Return the dependencies on packages that a lock lacks; none if anything else has changed too."""
        locked = {package.name for package in lock.every_package}
        before = tuple(needed for needed in self.requirements if needed.name in locked)
        if dataclasses.replace(self, requirements=before).digest != lock.inputs:
            return ()
        return tuple(needed for needed in self.requirements if needed.name not in locked)

    def absent(self, present: Mapping[str, str], markers: Mapping[str, str] | None = None) -> list[str]:
        """Return the names of the dependencies that are not present.

        markers: the values of environment markers (default: this machine's).
        """
        return sorted({needed.name for needed in self._applying(markers) if needed.name not in present})

    def other_versions(
        self, present: Mapping[str, str], markers: Mapping[str, str] | None = None
    ) -> list[str]:
        """Return `numpy 2.4.6 in place of numpy<2` for each dependency outside its range."""
        return other_versions(self._applying(markers), present)

    def _applying(self, markers: Mapping[str, str] | None) -> tuple[Requirement, ...]:
        values = {"extra": "", **(markers or {})}
        return tuple(
            needed for needed in self.requirements if not needed.marker or needed.marker.evaluate(values)
        )


@dataclasses.dataclass(frozen=True)
class TargetEnvironment:
    """Where an app is to run. packages: the versions that are there. markers: None for this machine."""

    name: str
    packages: Mapping[str, str]
    markers: Mapping[str, str] | None = None

    @classmethod
    def of_images(cls, *parts: str) -> TargetEnvironment:
        return cls("in Hanse's images", stock_images.packages(*parts), stock_images.marker_values())


def other_versions(requirements: tuple[Requirement, ...], present: Mapping[str, str]) -> list[str]:
    return [
        f"{needed.name} {present[needed.name]} instead of {needed.name}{needed.specifier}"
        for needed in requirements
        if needed.name in present and not needed.specifier.contains(present[needed.name], prereleases=True)
    ]


def read(app: Path) -> Needs:
    """Read an app's `pyproject.toml`. Raises: AppError, OSError."""
    file = app / config.PROJECT_FILE
    dependencies = [_requirement(text, file) for text in config.load(app, needs_component=False).dependencies]
    tool = config.read_project(file).get("tool", {})
    settings, uv = (table if isinstance(table := tool.get(name), dict) else {} for name in ("hanse", "uv"))
    nightlies = [needed for needed in dependencies if needed.name == flower_versions.NIGHTLY]
    for needed in nightlies:  # Hanse's Flower takes the place of that build too
        needed.name = flower_versions.RELEASE
    provided = tuple(needed for needed in dependencies if needed.name in locks.PROVIDED)
    of_extras = tuple(
        needed
        for package in provided
        for extra in sorted(package.extras - {"simulation"})  # Hanse takes the place of Flower's engine
        for needed in stock_images.requirements(package.name, extra)
        if needed not in stock_images.requirements(package.name) and needed.name not in locks.PROVIDED
    )
    cpu_index = settings.get(CPU_INDEX, "")
    if not isinstance(cpu_index, str) or not cpu_index.startswith(
        ("http://", "https://") if cpu_index else ""
    ):
        raise errors.InvalidProject(f"{CPU_INDEX} in [tool.hanse] of {file} must be the URL of an index")
    return Needs(
        requirements=(*(needed for needed in dependencies if needed not in provided), *of_extras),
        provided=provided,
        models=_repositories(settings, "models", file),
        uv=uv,
        uv_versions=_uv_versions(app / UV_LOCK),
        of_extras=of_extras,
        datasets=_repositories(settings, "datasets", file),
        cpu_index=cpu_index,
        flower_package=flower_versions.NIGHTLY if nightlies else flower_versions.RELEASE,
    )


class UnreadableDependency(errors.InvalidProject):
    """A dependency is no requirement. Flower ignores that, so an app without a lock still runs."""


def _requirement(text: str, file: Path) -> Requirement:
    try:
        requirement = Requirement(text)
    except InvalidRequirement as error:
        raise UnreadableDependency(
            f'{file} has the dependency "{bundle.shown(text)}"; write it as in "numpy" or "numpy>=1.26"'
        ) from error
    requirement.name = canonicalize_name(requirement.name)
    return requirement


def _repositories(settings: Mapping[str, Any], key: str, file: Path) -> tuple[NeededRepository, ...]:
    declared = settings.get(key, [])
    if not isinstance(declared, list) or len(declared) > locks.MAXIMUM_MODELS:
        raise errors.InvalidProject(
            f"{key} in [tool.hanse] of {file} must be a list of at most {locks.MAXIMUM_MODELS} {key}"
        )
    return tuple(_repository(entry, key, file) for entry in declared)


def _repository(entry: object, key: str, file: Path) -> NeededRepository:
    table = entry if isinstance(entry, dict) else {"name": entry}
    match {"revision": "main", "files": [], **table}:
        case {"name": str(name), "revision": str(revision), "files": list(files), **unknown} if not unknown:
            has_patterns = all(isinstance(pattern, str) for pattern in files)
            if has_patterns and locks.MODEL_NAME.fullmatch(name) and not bundle.why_unsafe(revision):
                return NeededRepository(name, revision, tuple(files))
    raise errors.InvalidProject(
        f"{key} in [tool.hanse] of {file} has {bundle.shown(repr(entry))}; write a name of Hugging Face, "
        'as in "org/name" or {name = "org/name", revision = "main", files = ["*.json"]}'
    )


def _uv_versions(file: Path) -> tuple[tuple[str, str], ...]:
    if not file.is_file():
        return ()
    try:
        packages = tomllib.loads(file.read_text(encoding="utf-8")).get("package", [])
        return tuple(
            sorted((str(row["name"]), str(row["version"])) for row in packages if "registry" in row["source"])
        )
    except (ValueError, KeyError, TypeError) as error:
        raise UnreadableDependency(f"{file} is damaged; run `uv lock`, or remove it") from error
