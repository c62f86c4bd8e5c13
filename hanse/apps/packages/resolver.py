"""Asks uv which wheels an app needs on one machine, and where they are.

uv reads the app's own `pyproject.toml`, so its indexes and sources count. No code of a package runs, except
that of the packages in `Resolver.from_source`.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import functools
import os
import re
import subprocess
import sys
import tomllib
import urllib.parse
import urllib.request
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import tomli_w
from packaging.specifiers import SpecifierSet
from packaging.version import Version

from federation.api import sentences
from federation.apps import config, contents, flower_versions
from federation.apps import lock as locks
from federation.system import scratch
from hanse.apps.packages import indexes, needs, stock_images
from hanse.common.session.errors import Failed, Refused

LIMIT_SECONDS = 600.0

BUILD_TAG = "0hanse"
"""In the name of a wheel that `source_packages` has built. No index has such a wheel."""

WITHOUT_WHEEL = (
    "allow a version that has wheels, or build a wheel for Linux and name its path in [tool.uv.sources], or "
    "put the package into an image"
)

Versions = Iterable[tuple[str, str]]


class Unresolvable(Refused):
    """No wheels satisfy the app's dependencies. problems: one sentence for each cause.

    without_wheel: the package that has only source archives, if that is the cause.
    without_python: the requirement whose wheels are all for other Pythons, if that is the cause.
    """

    without_wheel = ""
    without_python = ""

    def __init__(self, *problems: str) -> None:
        super().__init__("; ".join(problems))
        self.problems = problems


@dataclasses.dataclass(frozen=True)
class Wheel:
    """A wheel on an index or on this machine. An index need not tell its hash and size.

    archive: the name of a source archive, if the wheel must be built from one. The source, the hash and the
        size are then those of the archive.
    """

    package: str
    version: str
    name: str
    source: str | Path
    sha256: str = ""
    size: int | None = None
    archive: str = ""


def is_built(wheel: locks.Blob) -> bool:
    """Whether Hanse builds this wheel from a source archive."""
    return wheel.name.split("-")[2:3] == [BUILD_TAG]


def built_packages(lock: locks.Lock) -> set[str]:
    return {package.name for package in lock.packages if any(map(is_built, package.wheels))}


def best_wheels(offered: Sequence[Wheel], *targets: contents.Target) -> list[Wheel]:
    """Return one wheel of each package, for the first target that has one. Raises: Unresolvable."""
    chosen = []
    for package in sorted({wheel.package for wheel in offered}):
        wheels = {wheel.name: wheel for wheel in offered if wheel.package == package}
        if (best := next(filter(None, (target.best(wheels) for target in targets)), None)) is None:
            raise Unresolvable(f"{package} has no wheel for {targets[0]}")
        chosen.append(wheels[best])
    return chosen


def not_built(package: str, output: str) -> Unresolvable:
    lines = [line for line in output.partition("hint:")[0].splitlines() if line.strip()]
    why = _one_line(lines[-1]) if lines else "uv gave no reason"
    return Unresolvable(f"{package} has no wheel, and its source cannot be built ({why}); {WITHOUT_WHEEL}")


@dataclasses.dataclass(frozen=True)
class Resolver:
    """Runs uv for one app.

    from_source: the packages that are taken as source archives. uv runs their code to read their metadata.

    on_source: if given, `resolve` adds each package without a wheel to `from_source`, and tells it here.
    python: that of the images for which it resolves.
    only: if given, `resolve` takes these requirements in place of the app's dependencies.
    """

    app: Path
    needs: needs.Needs
    from_source: set[str] = dataclasses.field(default_factory=set)
    on_source: Callable[[str], None] | None = None
    python: str = contents.IMAGE_PYTHON
    only: tuple[str, ...] = ()

    @functools.cached_property
    def uv(self) -> Mapping[str, Any]:
        return indexes.uv_settings(self.app, self.needs.uv, os.environ)

    @functools.cached_property
    def environment(self) -> Mapping[str, str]:
        return indexes.variables(os.environ, self.uv)

    def resolve(
        self,
        machine: str | None,
        *,
        preferred: Versions = (),
        pinned: Versions = (),
        without: Collection[str] = (),
        also: Iterable[str] = (),
        is_alone: bool = False,
    ) -> list[Wheel]:
        """Return all wheels of the app's packages that may fit a machine.

        machine: an architecture of the images; None for this machine and its Python.
        preferred: versions to take if they satisfy everything. pinned: versions to take in any case.
        without: packages to ignore, with what only they need. also: further requirements.
        is_alone: ignore the app's dependencies.

        Raises: Unresolvable; Failed if an index does not answer.
        """
        pins = [f"{name}=={version}" for name, version in pinned]
        of_process = stock_images.ranges(with_flower=not self.needs.locks_flower)
        ranges = [f"{needed.name}{needed.specifier}" for _, needed in of_process]
        provided = {*locks.PROVIDED, *flower_versions.PACKAGES}
        overrides = {}
        if self.needs.locks_flower:  # this drops its extras, and any other package's limit on its version
            provided.remove(self.needs.flower_package)
            overrides["--overrides"] = [str(self.needs.flower)]
        excluded = [*sorted(provided), *without]
        requirements, options = list(also), self._target(machine)
        if self.only and not is_alone:
            requirements += self.only
        elif not is_alone:
            requirements += map(str, self.needs.of_extras)
            options = (config.PROJECT_FILE, *options)

        def choose(constraints: list[str]) -> list[Wheel]:
            return self._wheels(
                requirements,
                {"--constraints": constraints, "--excludes": excluded, **overrides},
                versions,
                *options,
            )

        versions = list(preferred)
        wheels = choose(pins or ranges)
        if not pins and (undeclared := find_undeclared_limits({w.package: w.version for w in wheels})):
            wheels = choose([*ranges, *undeclared])
        return wheels

    def find(self, machine: str, pins: Sequence[str]) -> list[Wheel]:
        """Return the wheels of these packages without their dependencies, also from the app's index for CPUs.

        pins: as NAME==VERSION.

        Raises: Unresolvable, Failed.
        """
        index = ("--index", self.needs.cpu_index) if self.needs.cpu_index else ()
        options = ["--no-deps", *index, "--index-strategy", "unsafe-best-match", *self._target(machine)]
        # exclude-newer has chosen these versions already, and would hide all files of an index without dates.
        builds = (pin.partition("==")[0] for pin in pins if pin.endswith("+cpu"))
        options += [f"--exclude-newer-package={name}=false" for name in builds]
        return self._wheels(pins, {}, (), *options)

    def for_image(self, machine: str, offered: Sequence[Wheel]) -> list[Wheel]:
        """Return the wheel of each package that a lock takes. Raises: Unresolvable."""
        minors = (contents.PORTABLE_GLIBC_MINOR, contents.IMAGE_GLIBC_MINOR)
        return best_wheels(offered, *(contents.Target.of_image(machine, self.python, n) for n in minors))

    def _target(self, machine: str | None) -> tuple[str, ...]:
        platform = f"{machine}-manylinux_2_{contents.IMAGE_GLIBC_MINOR}"
        return () if machine is None else ("--python-version", self.python, "--python-platform", platform)

    def _wheels(
        self, requirements: Iterable[str], lists: Mapping[str, list[str]], preferred: Versions, *options: str
    ) -> list[Wheel]:
        """Run uv once, and return the wheels that it has chosen.

        lists: the lines of the files that options of uv name.
        """
        with scratch.directory("resolve") as place:
            output = place / locks.FILE
            rows = [{"name": name, "version": version} for name, version in preferred]
            output.write_text(tomli_w.dumps({"lock-version": "1.0", "created-by": "uv", "packages": rows}))
            for name, lines in {"wanted": requirements, **lists}.items():
                (place / f"{name}.txt").write_text("\n".join(lines))
            files = [f"{option}={place / option}.txt" for option in lists]
            self._compile(str(place / "wanted.txt"), *options, *files, "--output-file", str(output))
            packages = tomllib.loads(output.read_text(encoding="utf-8")).get("packages", [])
            if sources := [row["name"] for row in packages if not self._files(row)]:
                raise Unresolvable(*(f"{name} is source code and no wheel; {_BUILD_IT}" for name in sources))
            return [_wheel(row, file, place) for row in packages for file in self._files(row)]

    def _files(self, package: Mapping[str, Any]) -> list[Mapping[str, Any]]:
        files = [
            *package.get("wheels", ()),
            *(package[key] for key in ("archive", "sdist") if key in package),
        ]
        wants_wheels = package["name"] not in self.from_source
        return [file for file in files if _name(file).endswith(".whl") == wants_wheels]

    def causes(self, machine: str, error: Unresolvable) -> Unresolvable:
        """Return the error with every dependency that fails alone, because uv stops at the first."""
        names = {needed.name for needed in self.needs.requirements}

        def problems_of(name: str) -> tuple[str, ...]:
            try:
                self.resolve(machine, without=names - {name})
            except Unresolvable as alone:
                return alone.problems
            return ()

        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            problems = [
                problem
                for package_problems in threads.map(problems_of, sorted(names))
                for problem in package_problems
            ]
        return Unresolvable(*dict.fromkeys(problems)) if problems else error

    def run_uv(
        self, *arguments: str, variables: Mapping[str, str] | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run uv with the app's indexes. Raises: Refused, Failed."""
        try:
            return subprocess.run(
                [uv_program(), *arguments, "--quiet", "--color", "never", "--no-python-downloads"],
                cwd=self.app,
                env={**self.environment, "UV_NO_WRAP": "1", **(variables or {})},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=LIMIT_SECONDS,
            )
        except subprocess.TimeoutExpired:
            raise Failed(
                f"uv has not resolved the app's packages in {LIMIT_SECONDS:g} s; try again"
            ) from None

    def _compile(self, *options: str) -> None:
        _refuse_forced_builds(self.app)
        from_source = sorted(self.from_source)
        done = self.run_uv(
            *("pip", "compile", *options, "--python", sys.executable),
            *(["--no-index"] if self.environment.get(indexes.NO_INDEX, "").lower() in _YES else []),
            *("--only-binary", ":all:", *(f"--no-binary={name}" for name in from_source)),
        )
        if done.returncode == 0:
            return None
        without_wheel = _WITHOUT_WHEEL.search(done.stderr)
        if without_wheel and self.on_source is not None and without_wheel[1] not in from_source:
            if without_wheel[1] not in self.from_source:
                self.from_source.add(without_wheel[1])
                self.on_source(without_wheel[1])
            return self._compile(*options)
        if (failed := _NOT_BUILT.search(done.stderr)) and failed[1] in from_source:
            raise not_built(failed[1], done.stderr)
        if "No solution found" in done.stderr:
            error = Unresolvable(_problem(done.stderr))
            error.without_wheel = without_wheel[1] if without_wheel else ""
            without_python = _WITHOUT_PYTHON.search(done.stderr)
            error.without_python = without_python[1] if without_python else ""
            raise error
        raise Failed(
            f"uv cannot resolve the app's packages: {_one_line(done.stderr)}; check the network and the "
            "index (UV_DEFAULT_INDEX, pip's index-url, or [[tool.uv.index]] in pyproject.toml)"
        )


_WITHOUT_WHEEL = re.compile(r"Wheels are required for `([^`]+)`")
_WITHOUT_PYTHON = re.compile(r"(\S+) ha(?:s|ve) no wheels with a matching Python (?:ABI|\w+) tag")
_FIRST_PYARROW_FOR_NUMPY_2 = 26
"""From this version on, `import pyarrow` fails beside numpy 1."""
_YES = ("1", "true", "yes", "on")
_NOT_BUILT = re.compile(r"Failed to (?:download and )?build `([\w.-]+)")
_BUILD_IT = "build a wheel with `uv build --wheel`, and name its path in [tool.uv.sources]"


def find_undeclared_limits(chosen: Mapping[str, str]) -> list[str]:
    """Return constraints for chosen versions that do not import together, although their metadata fit."""
    versions = {name: Version(version) for name, version in chosen.items()}
    has_numpy_1 = "numpy" in versions and versions["numpy"].major == 1
    if has_numpy_1 and "pyarrow" in versions and versions["pyarrow"].major >= _FIRST_PYARROW_FOR_NUMPY_2:
        return [f"pyarrow<{_FIRST_PYARROW_FOR_NUMPY_2}"]
    return []


def _refuse_forced_builds(app: Path) -> None:
    """With `no-binary`, uv ignores `--only-binary`, and runs code that nobody was told of."""
    directories = (app.resolve(), *app.resolve().parents)
    for file in (directory / name for directory in directories for name in ("uv.toml", config.PROJECT_FILE)):
        try:
            settings = tomllib.loads(file.read_text(encoding="utf-8-sig"))
        except OSError:
            continue
        except ValueError as error:  # uv reads newer TOML than Python does
            raise Unresolvable(f"{file} cannot be read ({_one_line(str(error))}); correct it") from error
        table = settings if file.name == "uv.toml" else _table(_table(settings, "tool"), "uv")
        for key, value in (*table.items(), *_table(table, "pip").items()):
            if key.startswith("no-binary") and value:
                raise Unresolvable(
                    f"{file} sets {key}, so uv would run the code of packages; remove that setting (Hanse "
                    "builds a package that has no wheel automatically)"
                )


def _table(parent: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    return table if isinstance(table := parent.get(name), dict) else {}


def uv_program() -> str:
    """Return the uv that Flower has installed. Raises: Refused."""
    import uv  # only commands that resolve need it

    try:
        return uv.find_uv_bin()
    except FileNotFoundError as error:
        raise Refused("the program uv is missing; run `pip install --force-reinstall uv`") from error


def _problem(output: str) -> str:
    if without_wheel := _WITHOUT_WHEEL.search(output):
        return f"{without_wheel[1]} has no wheel in the allowed versions; {WITHOUT_WHEEL}"
    cause, *hints = output.partition("cause:")[2].split("hint:") if "cause:" in output else [output]
    text = _one_line(cause)
    if re.search(r"not found in the (package registry|provided package locations|cache)", text):
        return "; ".join(
            [
                re.sub(r"^Because | and .*", "", text),
                *map(_one_line, hints[:1]),
                "check its name and the index",
            ]
        )
    for owner, needed in stock_images.ranges():
        # uv shows a constraint as if the app or its package had asked for it.
        for match in re.finditer(rf" and ({re.escape(needed.name)}([<>=!~][\w.*<>=!~,]*[\w*]))", text):
            if SpecifierSet(match[2]) == needed.specifier:
                text = text.replace(match[0], f" and {owner} needs {match[1]} in the app's process", 1)
    if "platform tag" in text:
        text += f"; Hanse's images have Linux with glibc 2.{contents.IMAGE_GLIBC_MINOR}"
    return f"{text[:1].lower()}{text[1:]}; change the versions in pyproject.toml"


def _one_line(output: str) -> str:
    return sentences.bounded(" ".join(output.replace("error: ", "").split()), 600).rstrip(".")


def _name(file: Mapping[str, Any]) -> str:
    path = file.get("path") or urllib.parse.unquote(urllib.parse.urlsplit(file["url"]).path)
    return str(file.get("name") or Path(path).name)


def _wheel(package: Mapping[str, Any], file: Mapping[str, Any], beside: Path) -> Wheel:
    source: str | Path = (beside / file["path"]).resolve() if "path" in file else file["url"]
    if isinstance(source, str) and source.startswith("file:"):
        source = Path(urllib.request.url2pathname(urllib.parse.urlsplit(source).path))
    sha256 = file.get("hashes", {}).get("sha256", "").lower()
    name, archive = _name(file), ""
    if not name.endswith(".whl"):
        stem = f"{package['name'].replace('-', '_')}-{package['version']}"
        name, archive = f"{stem}-{BUILD_TAG}-py3-none-any.whl", Path(name).name
    return Wheel(package["name"], package["version"], name, source, sha256, file.get("size"), archive)
