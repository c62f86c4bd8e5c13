"""Finds signs of an app's own noise in its source code.

Nothing tells noise for privacy from other noise, so the search prefers to find too much. A false finding
makes some random numbers differ between runs. A training resumes only if the findings stay the same.

An app overrules the search with `privacy-noise` under `[tool.hanse]`, which owners see in their review.
"""

from __future__ import annotations

import ast
import dataclasses
import importlib.util
import pathlib
import re
import unicodedata
from collections.abc import Iterable
from typing import Final

from federation.apps import config as app_config

_DISTRIBUTION: Final = re.compile(
    r"(standard_|multivariate_)?normal_?|randn(_like)?|rvs|exponential_?|gumbel"
)
_PURPOSE: Final = re.compile(
    r"nois[ey]|privacy|perturb|laplace|gauss|(normal|expo)variate|opacus|(^|_)l?dp(_|$)"
)
_FLOWERS: Final = re.compile(r"differentialprivacy(client|server)side|noise_multiplier$")
"""Flower's strategies count only when the app creates them, because many apps have them as an option."""


@dataclasses.dataclass(frozen=True)
class OwnNoise:
    """Describes where an app draws noise.

    place: the first sign, as `file:line`. uses_python: whether it may come from Python's `random`.
    """

    place: str
    uses_python: bool


def find_in_app(directory: pathlib.Path, *, is_private: bool) -> OwnNoise | None:
    """Return what an app declares, or else what its code suggests. Raises: AppError.

    is_private: the training or the dataset promises privacy, which must not rest on the app's word.
    """
    draws_noise = app_config.load(directory, needs_component=False).draws_noise
    if draws_noise:
        return OwnNoise(f"{app_config.NOISE_KEY} in {app_config.PROJECT_FILE}", uses_python=True)
    return find(directory.rglob("*.py")) if draws_noise is None or is_private else None


def describe_guess(directory: pathlib.Path, files: Iterable[pathlib.Path]) -> str:
    """Return which line costs a script its seed, and how to overrule that; empty if none does.

    Raises: AppError.
    """
    app = app_config.load(directory, needs_component=False)
    if app.scripts is None or app.draws_noise is not None or (noise := find(files)) is None:
        return ""
    return (
        f"Hanse takes {noise.place} for a sign of privacy noise, so it does not seed the script, and an "
        "unseeded split of the data differs between starts; if the script draws no such noise, set "
        f"`{app_config.NOISE_KEY} = false` under [tool.hanse] in {app_config.PROJECT_FILE}, and otherwise "
        "set it to true and seed the split yourself"
    )


def find(files: Iterable[pathlib.Path]) -> OwnNoise | None:
    """Search the identifiers of Python files. Files that Python cannot read are skipped."""
    place, uses_python = "", False
    for file in sorted(files):
        try:
            source = file.read_bytes()
            nodes = list(ast.walk(ast.parse(source))) if _may_have_sign(source) else []
        except (OSError, SyntaxError, ValueError, RecursionError):
            continue
        imports_random = any(_imports(node, "random") for node in nodes)
        for node in nodes:
            name = _identifier(node).lower()
            names_purpose = _PURPOSE.search(name) is not None and not _FLOWERS.match(name)
            if names_purpose or _DISTRIBUTION.fullmatch(name):
                place = place or f"{file.name}:{getattr(node, 'lineno', 1)}"
                uses_python |= names_purpose and imports_random
    return OwnNoise(place, uses_python) if place else None


def imports_opacus(source: bytes) -> bool:
    """Whether a module imports Opacus anywhere. One that Python cannot read does not."""
    try:
        return b"opacus" in source and any(_imports(node, "opacus") for node in ast.walk(ast.parse(source)))
    except (SyntaxError, ValueError, RecursionError):
        return False


def installed_files(reference: str) -> list[pathlib.Path]:
    """Return the Python files of the package or module that has `module:attribute`, without an import."""
    try:
        spec = importlib.util.find_spec(reference.partition(":")[0].partition(".")[0])
    except (ImportError, ValueError):
        return []
    if spec is None:
        return []
    if directories := spec.submodule_search_locations:
        return [file for directory in directories for file in pathlib.Path(directory).rglob("*.py")]
    return [pathlib.Path(spec.origin)] if spec.has_location and spec.origin else []


def _may_have_sign(source: bytes) -> bool:
    """Whether any word is a sign, even in a comment. Parsing all files would delay the first round."""
    words = set(re.findall(r"\w+", unicodedata.normalize("NFKC", source.decode(errors="replace")).lower()))
    return any(_PURPOSE.search(word) or _DISTRIBUTION.fullmatch(word) for word in words)


def _identifier(node: ast.AST) -> str:
    values = (getattr(node, field, None) for field in ("id", "attr", "name", "arg", "module"))
    return next((value for value in values if isinstance(value, str)), "")


def _imports(node: ast.AST, package: str) -> bool:
    if isinstance(node, ast.Import):
        return any(alias.name.partition(".")[0] == package for alias in node.names)
    return isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == package
