"""Finds the packages of a project: in `requirements.txt`, in its own `pyproject.toml`, or by its imports."""

from __future__ import annotations

import codecs
import re
import sys
from collections.abc import Set
from pathlib import Path

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from federation.api import sentences
from federation.apps import bundle, config
from hanse.apps import stock_images

FILE = "requirements.txt"

_PACKAGES_OF_MODULES = {
    "cv2": "opencv-python-headless",
    "dotenv": "python-dotenv",
    "github": "pygithub",
    "hydra": "hydra-core",
    "imblearn": "imbalanced-learn",
    "PIL": "pillow",
    "skimage": "scikit-image",
    "sklearn": "scikit-learn",
    "yaml": "pyyaml",
}
_BOUNDED = {"hydra-core": "hydra-core>=1.3,<1.4", "openml": "openml>=0.15"}
"""A lock prefers versions whose dependencies all have wheels. For these, that would be a very old one,
or a pre-release."""
_BEFORE_NUMPY_1_26 = re.compile(r"(==|<=)1\.(1\d|2[0-5])\b|~=1\.(1\d|2[0-5])\.|<1\.(1\d|2[0-6])\b")
"""Flower needs 1.26. The packages beside an older pin were built for numpy 1, and fail with numpy 2."""


def find(directory: Path, modules: Set[str]) -> tuple[list[str], list[str]]:
    """Return the dependencies, and notes about them. modules: those that the scripts import."""
    imported = {
        str(canonicalize_name(_PACKAGES_OF_MODULES.get(module, module)))
        for module in modules - sys.stdlib_module_names
    }
    lines = _read_lines(directory)
    if not lines:
        note = f"no {FILE} lists packages, so `dependencies` is a guess from the imports; check these names"
        return [_BOUNDED.get(name, name) for name in sorted(imported)], [
            f"{note} before the first run: {', '.join(sorted(imported))}"
        ]
    dependencies, unread, replaced = list[str](), list[str](), list[str]()
    unlisted = imported - stock_images.packages().keys()
    for line in lines:
        try:
            name = canonicalize_name(Requirement(line).name)
        except InvalidRequirement:
            unread.append(bundle.shown(line))
            continue
        unlisted.discard(name)
        if name == "numpy" and _BEFORE_NUMPY_1_26.search(line.replace(" ", "")):
            dependencies.append("numpy<2")
            replaced.insert(0, f"{line} (now numpy<2)")
        # `pip freeze` also lists what an older Flower needed, and today's cannot run with those versions.
        elif name == "flwr" or name in {*stock_images.packages(), "ray"} - {*imported, "numpy"}:
            replaced += [line] if line != name else []
        else:
            dependencies.append(_BOUNDED.get(line, line))
    notes = (
        [f"Hanse brings its own Flower, and leaves out {sentences.listed(replaced, 3)}"] if replaced else []
    )
    if unread:
        notes.append(
            f"`dependencies` lacks these lines, which name no package: {sentences.listed(unread, 3)}"
        )
    if names := ", ".join(sorted(unlisted)):
        notes.append(f"the code also imports {names}; add to `dependencies` what no listed package brings")
    return ["flwr", *dependencies], notes


def _read_lines(directory: Path) -> list[str]:
    if (directory / FILE).is_file():
        content = (directory / FILE).read_bytes()
        is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # as PowerShell writes it
        text = content.decode("utf-16" if is_wide else "utf-8-sig", "replace").replace("\r\n", "\n")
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
    return "" if text == "*" else f"=={text}" if text[:1].isdigit() else text
