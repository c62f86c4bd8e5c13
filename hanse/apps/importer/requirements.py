"""Finds the packages of a project: in `requirements.txt`, in its own `pyproject.toml`, or by its imports.

Anybody can publish a package under an unclaimed name, so an import becomes a dependency only if Hanse knows
the library. The output of `pip freeze` has lines that work only on its author's machine: packages for
Windows, macOS or conda and missing paths are omitted, and a local version such as `+cu118` is dropped, each
with a note.
"""

from __future__ import annotations

import dataclasses
import re
import sys
import urllib.parse
from collections.abc import Iterator, Sequence, Set
from pathlib import Path

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from federation.api import sentences
from federation.api.text import saved_text
from federation.apps import bundle, config, flower_versions
from hanse.apps.importer import known_packages
from hanse.apps.packages import stock_images

FILE = "requirements.txt"

_OF_HANSE = frozenset({"federation"})
"""An edge's installation has this module for apps."""
_BOUNDED = {"hydra-core": "hydra-core>=1.3,<1.4", "openml": "openml>=0.15"}
"""A lock prefers versions whose dependencies all have wheels. For these, that would be a very old one,
or a pre-release."""
_BEFORE_NUMPY_1_26 = re.compile(r"(==|<=)1\.(1\d|2[0-5])\b|~=1\.(1\d|2[0-5])\.|<1\.(1\d|2[0-6])\b")
"""Flower needs 1.26. The packages beside an older pin were built for numpy 1, and fail with numpy 2."""

_OF_ONE_SYSTEM = re.compile(
    # Windows and macOS
    r"py(pi)?win32(-ctypes)?|pywinpty|wincertstore|win-inet-pton|windows-curses|pyreadline3?|wmi"
    r"|appnope|pyobjc(-.*)?|tensorflow-(metal|directml.*)"
    # conda's own packages, and those of Debian and Ubuntu
    r"|(ana)?conda(-.*)?|libmambapy|menuinst|navigator-updater|mkl-(fft|random|service)"
    r"|pkg-resources|python-apt|dbus-python|ubuntu-.*|command-not-found|systemd-python"
)
"""`pip freeze` lists these on some machines. An index has them for no Linux, or not at all."""
_BUILDS_OF_TENSORFLOW = ("tensorflow-intel", "tensorflow-macos")


@dataclasses.dataclass
class _Selection:
    """Holds what has become of the listed lines. All but `dependencies` are for the notes."""

    dependencies: list[str] = dataclasses.field(default_factory=lambda: ["flwr"])
    unreadable: list[str] = dataclasses.field(default_factory=list)
    of_older_flower: list[str] = dataclasses.field(default_factory=list)
    of_authors_machine: list[str] = dataclasses.field(default_factory=list)

    def keep(self, line: str) -> None:
        if line not in self.dependencies:
            self.dependencies.append(_BOUNDED.get(line, line))


def find(directory: Path, modules: Set[str]) -> tuple[list[str], list[str]]:
    """Return the dependencies, and notes about them. modules: those that the scripts import."""
    packages = _find_packages(modules)
    imported = {package for package in packages.values() if package}
    unknown = [module for module, package in packages.items() if not package]
    lines = _read_lines(directory)
    if not lines:
        guess = (
            f"no {FILE} lists packages, so `dependencies` is a guess from the imports; check these names "
            f"before the first run: {', '.join(sorted(imported))}"
        )
        return [_BOUNDED.get(name, name) for name in sorted(imported)], [guess, *_describe_unknown(unknown)]

    selection = _Selection()
    for line in lines:
        _select(selection, line, imported | {canonicalize_name(module) for module in unknown})
    notes = list(describe_flower([line for line in lines if _requires_newer_flower(line)]))
    if selection.of_older_flower:
        left_out = sentences.listed(selection.of_older_flower, 3)
        notes.append(f"Hanse brings its own Flower, and leaves out {left_out}")
    if selection.of_authors_machine:
        left_out = sentences.listed(selection.of_authors_machine)
        notes.append(f"`dependencies` omits these lines, which fit only the author's machine: {left_out}")
    if selection.unreadable:
        left_out = sentences.listed(selection.unreadable, 3)
        notes.append(f"`dependencies` omits these lines, which name no package: {left_out}")
    return selection.dependencies, [*notes, *describe_unlisted(selection.dependencies, modules)]


def describe_unlisted(dependencies: Sequence[str], modules: Set[str]) -> Iterator[str]:
    """Yield notes about the imported modules whose packages are not among the dependencies."""
    listed: set[str] = {_name_package(line) for line in dependencies}
    available = listed.union(stock_images.packages(), *map(known_packages.list_brought, listed))
    packages = _find_packages(modules)
    if unlisted := ", ".join(sorted(set(filter(None, packages.values())) - available)):
        yield f"the code also imports {unlisted}; add to `dependencies` what no listed package brings"
    unknown = [module for module, package in packages.items() if not package]
    yield from _describe_unknown([name for name in unknown if canonicalize_name(name) not in available])


def _find_packages(modules: Set[str]) -> dict[str, str | None]:
    """Return the package of each module that neither Python nor Hanse brings; None for an unknown one."""
    return {
        module: known_packages.find(module)
        for module in sorted(modules - sys.stdlib_module_names - _OF_HANSE)
    }


def _name_package(line: str) -> str:
    return canonicalize_name(re.split(r"[^\w.-]", line.strip())[0])


def _select(selection: _Selection, line: str, imported: Set[str]) -> None:
    """Keep, change or leave out one line. imported: the packages that the code imports."""
    try:
        requirement = Requirement(line)
    except InvalidRequirement:
        selection.unreadable.append(bundle.shown(line))
        return
    name, versions = canonicalize_name(requirement.name), str(requirement.specifier)
    # `pip freeze` also lists what an older Flower needed, and today's cannot run with those versions.
    is_for_flower = name in {*stock_images.packages(), "ray"} - {*imported, "numpy"}
    if name == "numpy" and _BEFORE_NUMPY_1_26.search(line.replace(" ", "")):
        selection.keep("numpy<2")
        selection.of_older_flower.insert(0, f"{line} (now numpy<2)")
    elif _requires_newer_flower(line):
        selection.dependencies[0] = line  # instead of the bare `flwr`
    elif name in ("flwr", flower_versions.NIGHTLY) or is_for_flower:
        if line != name or name == flower_versions.NIGHTLY:
            selection.of_older_flower.append(line)
    elif _OF_ONE_SYSTEM.fullmatch(name) and requirement.marker is None:
        selection.of_authors_machine.append(name)
    elif _names_missing_path(requirement):
        # The author's package need not be the one that an index has under that name.
        if name in imported and known_packages.is_known(name):
            selection.keep(name)
            selection.of_authors_machine.append(f"the path of {name}")
        else:
            selection.of_authors_machine.append(name)
    elif name in _BUILDS_OF_TENSORFLOW:
        selection.keep(f"tensorflow{versions}")
        selection.of_authors_machine.append(f"{name} (now tensorflow)")
    elif "+" in versions:  # as in torch==2.1.0+cu118, which only PyTorch's own index has
        without_build = name + versions.partition("+")[0]
        selection.keep(without_build)
        selection.of_authors_machine.append(f"{line} (now {without_build})")
    else:
        selection.keep(line)


def _names_missing_path(requirement: Requirement) -> bool:
    """For a package of conda, `pip freeze` writes the directory in which it was built."""
    address = urllib.parse.urlsplit(requirement.url or "")
    return address.scheme == "file" and not Path(urllib.parse.unquote(address.path)).exists()


def _describe_unknown(modules: Sequence[str]) -> Iterator[str]:
    if "ray" in modules:
        yield (
            "the code imports ray, but Hanse runs the clients without Ray; remove that import and calls such "
            "as ray.init() from the app"
        )
    if others := [module for module in modules if module != "ray"]:
        yield (
            f"the code imports {', '.join(others)}, which Hanse does not know and does not fetch, because "
            "anybody can publish a package under such a name; if you know its package, add that to "
            f"`dependencies` in {config.PROJECT_FILE}, and otherwise copy the module into the app"
        )


def describe_flower(dependencies: Sequence[str]) -> Iterator[str]:
    """Yield a note if an app depends on Flower's nightly build, or on a newer Flower than Hanse's."""
    for line in dependencies:
        if _requires_newer_flower(line):
            yield (
                f"the app requires {bundle.shown(line)}, which is newer than Hanse's Flower; to give it that "
                "version, run `hanse app lock` with the app's directory"
            )
        elif _name_package(line) == flower_versions.NIGHTLY:
            yield f"Hanse brings its own Flower, which takes the place of {bundle.shown(line)}"


def _requires_newer_flower(line: str) -> bool:
    if _name_package(line) not in flower_versions.PACKAGES:
        return False
    try:
        requirement = Requirement(line)
    except InvalidRequirement:
        return False
    return flower_versions.requires_newer(requirement, stock_images.packages()[flower_versions.RELEASE])


def _read_lines(directory: Path) -> list[str]:
    if (directory / FILE).is_file():
        text = saved_text.decode((directory / FILE).read_bytes(), str(directory / FILE)).replace("\r\n", "\n")
        lines = (re.sub(r"(^|\s)(#|--hash).*", "", line) for line in text.replace("\\\n", " ").splitlines())
        return [line.strip() for line in lines if line.strip()]
    if not (directory / config.PROJECT_FILE).is_file():
        return []
    match config.read_project(directory / config.PROJECT_FILE):
        case {"project": {"dependencies": list(listed)}}:
            return list(map(str, listed))
        case {"tool": {"poetry": {"dependencies": dict(table)}}}:
            return [name + _convert_range(version) for name, version in table.items() if name != "python"]
    return []


def _convert_range(version: object) -> str:
    """Return a range of Poetry as pip writes it."""
    text = str(version.get("version", "") if isinstance(version, dict) else version).strip()
    if match := re.fullmatch(r"([\^~])(\d+)(?:\.(\d+))?[\w.]*", text):
        sign, major, minor = match.groups()
        keeps_minor = minor is not None and (sign == "~" or major == "0")
        return f">={text[1:]},==" + (f"{major}.{minor}.*" if keeps_minor else f"{major}.*")
    if text == "*":
        return ""
    return f"=={text}" if text[:1].isdigit() else text
