"""Reads and writes an app's lock: its wheels, declared files and pretrained models, each by hash and size.

The lock is the file `pylock.toml` (PEP 751) in the app. It is packed like any other file, so the app's digest
covers every byte that it lists. Files and models are in its table `[tool.hanse]`. A lock names no index and
no path of a machine, so the digest does not depend on a mirror.

A *variant* has the packages for one Python, with or without the libraries for GPUs. The first is in
`packages`, where other tools and older releases read it. Each further one is in `[tool.hanse]`, and
lists how it differs from the last variant for GPUs before it. A dataset's files are declared files below its
name, which is where `load_dataset` looks first.

A *blob* is one wheel or file, stored under its SHA-256. Hubs and edges read locks of all users, so `parse`
trusts nothing. A `pylock.toml` that another tool wrote is no lock for Hanse: it stays an ordinary file.
"""

from __future__ import annotations

import dataclasses
import pathlib
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import tomli_w
from packaging import utils as package_names
from packaging.version import Version

from federation.api import sentences
from federation.apps import bundle, config, errors, flower_versions, hidden_code

FILE = bundle.LOCK_FILE
FORMAT = 1
FORMAT_WITH_FLOWER = 2
"""Of a lock that brings Flower."""
MACHINES = ("x86_64", "aarch64")
"""The architectures of Hanse's images, as `platform.machine()` names them on Linux."""

MAXIMUM_LOCK_BYTES = 512 * 1024
MAXIMUM_PACKAGES = 500
MAXIMUM_WHEELS = 4  # of one package
MAXIMUM_FILES = 2000  # declared files and the files of all models
MAXIMUM_MODELS = 32
MAXIMUM_VARIANTS = 11
MAXIMUM_BLOB_BYTES = 32 * 10**9
MAXIMUM_TOTAL_BYTES = 128 * 10**9

PROVIDED = frozenset({"flwr", "hanse"})
"""The process that runs an app brings these packages. A lock may replace only Flower, with a newer one."""

MODEL_NAME = re.compile(r"(?!.*(--|\.\.))(\w[\w.-]{0,95}/)?\w[\w.-]{0,95}", re.ASCII)
_SHA256 = re.compile(r"[0-9a-f]{64}")
_COMMIT = re.compile(r"[0-9a-f]{40}")
_PACKAGE_NAME = re.compile(r"(?=.{1,100}$)[a-z0-9]+(-[a-z0-9]+)*")
_VERSION = re.compile(r"[0-9][0-9a-z.!+]{0,63}")
_WHEEL_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.!+-]{0,240}\.whl")
_PYTHON = re.compile(r"==(3\.[0-9]{1,2})\.\*")
_ANY = re.compile(r".{1,512}")


@dataclasses.dataclass(frozen=True, order=True)
class Blob:
    """Describes a file by its hash.

    name: a wheel's file name, or a file's path within the app or the model.
    """

    name: str
    sha256: str
    size: int


@dataclasses.dataclass(frozen=True)
class Package:
    """Describes one version of a package, with its wheels.

    machines: the architectures on which the app needs this version.
    """

    name: str
    version: str
    machines: tuple[str, ...]
    wheels: tuple[Blob, ...]


@dataclasses.dataclass(frozen=True)
class LockedRepository:
    """A repository of Hugging Face.

    revision: the branch, tag or commit that the app declares. commit: what that was when the app was locked.
    """

    name: str
    revision: str
    commit: str
    files: tuple[Blob, ...]


@dataclasses.dataclass(frozen=True)
class Variant:
    """Lists an app's packages for one further Python or kind of machine.

    is_for_cpus: it lacks what only a GPU needs, and follows a variant of its Python that has all.
    """

    python: str
    machines: tuple[str, ...]
    packages: tuple[Package, ...]
    is_for_cpus: bool = False


@dataclasses.dataclass(frozen=True)
class Lock:
    """Lists all that an app needs beside its code.

    python: as `3.11`. inputs: a hash of what `pyproject.toml` asked for; it shows a stale lock.

    python, machines, packages: of the first variant. files: also those of the datasets.
    """

    python: str
    machines: tuple[str, ...]
    packages: tuple[Package, ...] = ()
    files: tuple[Blob, ...] = ()
    models: tuple[LockedRepository, ...] = ()
    inputs: str = ""
    further_variants: tuple[Variant, ...] = ()
    datasets: tuple[LockedRepository, ...] = ()

    @property
    def variants(self) -> tuple[Variant, ...]:
        return (Variant(self.python, self.machines, self.packages), *self.further_variants)

    def variant(self, python: str, *, has_gpu: bool) -> Variant:
        """Return the variant for a machine; the first if there is none for its Python."""
        fitting = [
            variant
            for variant in self.variants
            if variant.python == python and not (has_gpu and variant.is_for_cpus)
        ]
        return fitting[-1] if fitting else self.variants[0]

    @property
    def pythons(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(variant.python for variant in self.variants))

    @property
    def every_package(self) -> tuple[Package, ...]:
        """Each version that some machine may get, with its wheels of all variants. Owners see these."""
        merged: dict[tuple[str, str], Package] = {}
        for package in (package for variant in self.variants for package in variant.packages):
            first_package = merged.setdefault((package.name, package.version), package)
            wheels = tuple(dict.fromkeys(first_package.wheels + package.wheels))
            merged[package.name, package.version] = dataclasses.replace(first_package, wheels=wheels)
        return tuple(merged[key] for key in sorted(merged))

    @property
    def flower(self) -> Package | None:
        """The Flower that replaces Hanse's; None if the app runs on Hanse's."""
        return next((package for package in self.packages if package.name in flower_versions.PACKAGES), None)

    @property
    def declared_files(self) -> tuple[Blob, ...]:
        """The files that come from the app's directory."""
        prefixes = tuple(f"{dataset.name}/" for dataset in self.datasets)
        return tuple(file for file in self.files if not file.name.startswith(prefixes))

    def with_datasets(self, datasets: Sequence[LockedRepository]) -> Lock:
        files = (
            dataclasses.replace(f, name=f"{dataset.name}/{f.name}")
            for dataset in datasets
            for f in dataset.files
        )
        return dataclasses.replace(self, files=(*self.files, *files), datasets=tuple(datasets))

    @property
    def data_blobs(self) -> tuple[Blob, ...]:
        """The blobs that are no wheels. Each hash occurs once."""
        return distinct([*self.files, *(file for model in self.models for file in model.files)])

    @property
    def blobs(self) -> tuple[Blob, ...]:
        """The wheels for all machines, and all files. Each hash occurs once."""
        packages = (package for variant in self.variants for package in variant.packages)
        return distinct([*(wheel for package in packages for wheel in package.wheels), *self.data_blobs])

    @property
    def commits(self) -> dict[str, str]:
        """The commit of each pretrained model, by its name."""
        return {model.name: model.commit for model in self.models}

    @property
    def versions(self) -> dict[str, str]:
        """The first variant's versions by name, as `1.0, 1.1` if the architectures have different ones."""
        names = sorted({package.name for package in self.packages})
        return {name: ", ".join(p.version for p in self.packages if p.name == name) for name in names}


def distinct(blobs: Iterable[Blob]) -> tuple[Blob, ...]:
    return tuple({blob.sha256: blob for blob in blobs}.values())


def of_directory(app: pathlib.Path) -> Lock | None:
    """Return the lock of an app's directory; None if it has none. Raises: InvalidLock, OSError."""
    path = app / FILE
    if path.is_symlink() or not path.is_file():  # links are not packed
        return None
    with path.open("rb") as stream:
        return parse(stream.read(MAXIMUM_LOCK_BYTES + 1))


def of_bundle(archive: bytes) -> Lock | None:
    """Return the lock of a packed app; None if it has none. Raises: AppError."""
    return of_files(bundle.read(archive))


def of_files(files: Mapping[str, bytes]) -> Lock | None:
    """As `of_bundle`, for a bundle that was read."""
    lock = parse(files.get(FILE, b""))
    if lock is None:
        return None
    declared = [file.name for file in lock.files]
    if sentence := hidden_code.replacement([*files, *declared]) or hidden_code.find_imported_file(
        files, declared
    ):
        raise errors.InvalidLock(f"in the app's lock, {sentence}")
    return lock


def parse(data: bytes) -> Lock | None:
    """Return the lock in a `pylock.toml`; None if Hanse did not write it. Raises: InvalidLock."""
    if not bundle.is_lock(data[:MAXIMUM_LOCK_BYTES]):
        return None
    try:
        if len(data) > MAXIMUM_LOCK_BYTES:
            raise ValueError(f"it has more than {MAXIMUM_LOCK_BYTES // 1024} KiB")
        text = data.decode("utf-8-sig")
        if any(line.count(".") > config.MAXIMUM_DOTS for line in text.split("\n")):
            raise ValueError(f"it has a line with more than {config.MAXIMUM_DOTS} dots")
        lock = _lock(tomllib.loads(text))
        _check_whole(lock)
    except (ValueError, RecursionError) as error:
        why = sentences.bounded(str(error), 300)
        raise errors.InvalidLock(f"{FILE} cannot be used: {why}; `hanse app lock` writes it again") from error
    return lock


def dump(lock: Lock) -> bytes:
    """Return the bytes of a `pylock.toml`. Invariant: equal locks give equal bytes, which `parse` reads."""
    form = FORMAT if lock.flower is None else FORMAT_WITH_FLOWER
    of_hanse: dict[str, Any] = {"format": form, "inputs": lock.inputs}
    if lock.files:
        of_hanse["files"] = [_file_table(file) for file in lock.files]
    if lock.models:
        of_hanse["models"] = [
            dataclasses.asdict(model) | {"files": [_file_table(file) for file in model.files]}
            for model in lock.models
        ]
    if lock.datasets:
        of_hanse["datasets"] = [
            {"name": d.name, "revision": d.revision, "commit": d.commit} for d in lock.datasets
        ]
    if lock.further_variants:
        of_hanse["variants"] = list(_variant_tables(lock))
    document = {
        "lock-version": "1.0",
        "created-by": "hanse",
        "requires-python": f"=={lock.python}.*",
        "environments": [_environment(machine) for machine in lock.machines],
        "packages": [_package_table(package, lock.machines) for package in lock.packages],
        "tool": {"hanse": of_hanse},
    }
    return f"# `hanse app lock` writes this file. Do not edit it.\n{tomli_w.dumps(document)}".encode()


def _variant_tables(lock: Lock) -> Iterator[dict[str, Any]]:
    earlier = lock.packages
    for variant in lock.further_variants:
        changed = {package.name for package in set(earlier) ^ set(variant.packages)}
        yield {
            "requires-python": f"=={variant.python}.*",
            "environments": [_environment(machine) for machine in variant.machines],
            "for-cpus": variant.is_for_cpus,
            "without": sorted(changed & {package.name for package in earlier}),
            "packages": [_package_table(p, variant.machines) for p in variant.packages if p.name in changed],
        }
        earlier = earlier if variant.is_for_cpus else variant.packages


def _environment(machine: str) -> str:
    return f"sys_platform == 'linux' and {_marker(machine)}"


def _marker(machine: str) -> str:
    return f"platform_machine == '{machine}'"


def _file_table(file: Blob) -> dict[str, Any]:
    return {"path": file.name, "size": file.size, "hashes": {"sha256": file.sha256}}


def _package_table(package: Package, machines: tuple[str, ...]) -> dict[str, Any]:
    marker = {} if package.machines == machines else {"marker": _marker(package.machines[0])}
    # The standard requires a URL or a path. A relative path names no mirror.
    wheels = [
        {"name": wheel.name, **_file_table(wheel), "path": f"wheels/{wheel.name}"} for wheel in package.wheels
    ]
    return {"name": package.name, "version": package.version, **marker, "wheels": wheels}


# Each function below raises ValueError with a part of a sentence.


def _lock(document: Mapping[str, Any]) -> Lock:
    of_hanse = _table(_table(document, "tool"), "hanse")
    if of_hanse.get("format") not in (FORMAT, FORMAT_WITH_FLOWER) or document.get("lock-version") != "1.0":
        raise ValueError("another version of Hanse wrote it, in a format that this version does not read")
    first, files = _variant(document), _files(of_hanse)
    return Lock(
        python=first.python,
        machines=first.machines,
        packages=first.packages,
        files=files,
        models=tuple(_model(row) for row in _rows(of_hanse, "models", MAXIMUM_MODELS)),
        inputs=_text(of_hanse, "inputs", re.compile(r"[0-9a-f]{0,64}")),
        further_variants=tuple(_further_variants(of_hanse, first.packages)),
        datasets=tuple(_dataset(_model(row), files) for row in _rows(of_hanse, "datasets", MAXIMUM_MODELS)),
    )


def _variant(table: Mapping[str, Any]) -> Variant:
    environments = table.get("environments")
    machines = tuple(
        m for m in MACHINES if isinstance(environments, list) and _environment(m) in environments
    )
    if not machines:
        raise ValueError(f"its environments name neither {' nor '.join(MACHINES)} on Linux")
    python = _text(table, "requires-python", _PYTHON).removeprefix("==").removesuffix(".*")
    return Variant(
        python, machines, tuple(_package(row, machines) for row in _rows(table, "packages", MAXIMUM_PACKAGES))
    )


def _further_variants(of_hanse: Mapping[str, Any], earlier: tuple[Package, ...]) -> Iterator[Variant]:
    for row in _rows(of_hanse, "variants", MAXIMUM_VARIANTS):
        added, without, is_for_cpus = _variant(row), row.get("without"), row.get("for-cpus")
        if not isinstance(without, list) or not isinstance(is_for_cpus, bool):
            raise ValueError("a variant lacks the list without, or for-cpus")
        remaining = (package for package in earlier if package.name not in without)
        packages = tuple(
            sorted((*remaining, *added.packages), key=lambda package: (package.name, package.version))
        )
        yield dataclasses.replace(added, packages=packages, is_for_cpus=is_for_cpus)
        earlier = earlier if is_for_cpus else packages


def _dataset(named: LockedRepository, files: Sequence[Blob]) -> LockedRepository:
    prefix = f"{named.name}/"
    of_dataset = (
        dataclasses.replace(f, name=f.name.removeprefix(prefix)) for f in files if f.name.startswith(prefix)
    )
    return dataclasses.replace(named, files=tuple(of_dataset))


def _package(row: Mapping[str, Any], machines: tuple[str, ...]) -> Package:
    name, version = _text(row, "name", _PACKAGE_NAME), _text(row, "version", _VERSION)
    if name in flower_versions.PACKAGES and Version(version) < Version(flower_versions.OLDEST_LOCKED):
        raise ValueError(
            f"it lists {name} {version}, and an app can only replace Flower with a newer version"
        )
    if name == "hanse":
        raise ValueError(f"it lists {name}, which an app cannot replace")
    if unknown := sorted(set(row) - {"name", "version", "marker", "wheels"}):
        raise ValueError(f"{name} has the key {bundle.shown(unknown[0])}, and only wheels are allowed")
    if "marker" in row:
        machines = tuple(machine for machine in machines if row["marker"] == _marker(machine))
    wheels = tuple(
        _blob(wheel, _text(wheel, "name", _WHEEL_NAME)) for wheel in _rows(row, "wheels", MAXIMUM_WHEELS)
    )
    if not machines or not wheels:
        raise ValueError(f"{name} has no wheel, or a marker that names none of the lock's architectures")
    for wheel in wheels:
        if wheel.name.count(".") > 24:  # the number of tags is the product of the counts in three parts
            raise ValueError(f"a wheel of {name} has too many tags")
        if package_names.parse_wheel_filename(wheel.name)[:2] != (name, Version(version)):
            raise ValueError(f"{wheel.name} is not a wheel of {name} {version}")
    return Package(name, version, machines, wheels)


def _model(row: Mapping[str, Any]) -> LockedRepository:
    revision = _text(row, "revision", _ANY)
    if why := bundle.why_unsafe(revision):
        raise ValueError(f"the revision {bundle.shown(revision)} {why}")
    return LockedRepository(
        _text(row, "name", MODEL_NAME), revision, _text(row, "commit", _COMMIT), _files(row)
    )


def _files(table: Mapping[str, Any]) -> tuple[Blob, ...]:
    files = tuple(_blob(row, _text(row, "path", _ANY)) for row in _rows(table, "files", MAXIMUM_FILES))
    names = {file.name for file in files}
    if len(names) < len(files):
        raise ValueError("it lists a file twice")
    for file in files:
        if why := bundle.why_unsafe(file.name):
            raise ValueError(f"the path {bundle.shown(file.name)} {why}")
        if any(str(parent) in names for parent in pathlib.PurePosixPath(file.name).parents):
            raise ValueError(f"it lists {bundle.shown(file.name)} below a file")
    return files


def _blob(row: Mapping[str, Any], name: str) -> Blob:
    size = row.get("size")
    if "url" in row:
        raise ValueError(f"{bundle.shown(name)} has a URL")
    if type(size) is not int or not 0 <= size <= MAXIMUM_BLOB_BYTES:
        raise ValueError(f"{bundle.shown(name)} needs a size of at most {sentences.size(MAXIMUM_BLOB_BYTES)}")
    return Blob(name, _text(_table(row, "hashes"), "sha256", _SHA256), size)


def _check_whole(lock: Lock) -> None:
    for file in lock.files:
        if why := hidden_code.why(file.name, is_declared=True):
            raise ValueError(f"its file {bundle.shown(file.name)} {why}")
    flowers = {(p.name, p.version) for p in lock.every_package if p.name in flower_versions.PACKAGES}
    if len(flowers) > 1 or (flowers and lock.flower is None):
        raise ValueError("it does not list the same Flower for all machines")
    variants = lock.variants
    needs = [
        (n, p.name, machine) for n, e in enumerate(variants) for p in e.packages for machine in p.machines
    ]
    if len({name for _, name, _ in needs}) > MAXIMUM_PACKAGES:
        raise ValueError(f"it lists more than {MAXIMUM_PACKAGES} packages")
    if len(set(needs)) < len(needs) or len({model.name for model in lock.models}) < len(lock.models):
        raise ValueError("it lists a package or a model twice")
    files = [*lock.files, *(file for model in lock.models for file in model.files)]
    if len(files) > MAXIMUM_FILES:
        raise ValueError(f"it lists more than {MAXIMUM_FILES} files")
    blobs = [*files, *(wheel for package in lock.every_package for wheel in package.wheels)]
    if len({(blob.sha256, blob.size) for blob in blobs}) > len(lock.blobs):
        raise ValueError("it lists one hash with two sizes")
    if sum(blob.size for blob in blobs) > MAXIMUM_TOTAL_BYTES:
        raise ValueError(f"its wheels and files have more than {sentences.size(MAXIMUM_TOTAL_BYTES)}")


def _table(parent: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    table = parent.get(key)
    if not isinstance(table, dict):
        raise ValueError(f"the table {key} is missing")
    return table


def _rows(parent: Mapping[str, Any], key: str, most: int) -> list[Mapping[str, Any]]:
    rows = parent.get(key, [])
    if not isinstance(rows, list) or len(rows) > most or not all(isinstance(row, dict) for row in rows):
        raise ValueError(f"{key} must be a list of at most {most} tables")
    return rows


def _text(table: Mapping[str, Any], key: str, form: re.Pattern[str]) -> str:
    text = table.get(key)
    if not isinstance(text, str) or not form.fullmatch(text):
        raise ValueError(f"{key} is missing or invalid: {bundle.shown(repr(text))}")
    return text
