"""Copies of the installed Flower under a version that Hanse has not been tested with."""

from __future__ import annotations

import shutil
from pathlib import Path

from federation.apps import flower_versions
from tests.fakes import package_index

VERSION = "1.99.0"
Edit = tuple[str, str, str]
"""A file of the package, a text in it, and what replaces each occurrence."""

NOVELTY: Edit = ("app/__init__.py", "__all__ = [", "NOVELTY = 1\n__all__ = [")
OTHER_AVERAGE: Edit = (
    "serverapp/strategy/strategy_utils.py",
    "weight_factors = [w / total_weight for w in weights]",
    "weight_factors = [1 / len(weights) for w in weights]",
)
OTHER_LOOP: Edit = (
    "serverapp/strategy/strategy.py",
    "        timeout: float = 3600,\n",
    "        timeout: float = 3600,\n        on_round: object = None,\n",
)
OWN_GENERATOR: Edit = (
    "supercore/differential_privacy.py",
    "np.random.normal(",
    "np.random.default_rng(0).normal(",
)
OTHER_SECAGG_RECORD: Edit = (
    "common/secure_aggregation/secaggplus_constants.py",
    '"secaggplus_configs"',
    '"secaggplus_settings"',
)
RENAMED_HELPER: tuple[Edit, ...] = (
    ("serverapp/strategy/strategy.py", "send_and_receive", "exchange"),
    ("serverapp/strategy/strategy_utils.py", "send_and_receive", "exchange"),
)


def rename(old: str, new: str) -> tuple[Edit, ...]:
    """Return the edits that give something another name throughout Flower."""
    package = flower_versions.locate()
    files = (path for path in package.rglob("*.py") if old.encode() in path.read_bytes())
    return tuple((path.relative_to(package).as_posix(), old, new) for path in files)


def read_edited(*edits: Edit) -> dict[str, str]:
    """Return the text of each edited file."""
    texts: dict[str, str] = {}
    for name, old, new in edits:
        text = texts.get(name) or (flower_versions.locate() / name).read_text()
        assert old in text, f"this Flower's {name} has no {old!r}"
        texts[name] = text.replace(old, new)
    return texts


def install(place: Path, *edits: Edit) -> dict[str, str]:
    """Copy Flower with its bytecode, and return the variables with which a process imports the copy."""
    shutil.copytree(flower_versions.locate(), place / "flwr")
    for name, text in read_edited(*edits).items():
        (place / "flwr" / name).write_text(text)
    (place / f"flwr-{VERSION}.dist-info").mkdir()
    metadata = f"Metadata-Version: 2.1\nName: flwr\nVersion: {VERSION}\n"
    (place / f"flwr-{VERSION}.dist-info/METADATA").write_text(metadata)
    return {"PYTHONPATH": str(place), "XDG_CACHE_HOME": str(place / "cache")}


def publish(index: package_index.Index, *edits: Edit, version: str = VERSION, name: str = "flwr") -> None:
    """Add a wheel without dependencies, which then come from the installation beside Hanse."""
    package = flower_versions.locate()
    texts = {path.relative_to(package).as_posix(): path.read_text() for path in package.rglob("*.py")}
    index.add(name, version, {f"flwr/{path}": text for path, text in (texts | read_edited(*edits)).items()})
