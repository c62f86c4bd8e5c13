"""Lets `hanse handout` run again: remembers its options, keeps edits, and finds the changed owners' files."""

from __future__ import annotations

import hashlib
import itertools
import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pydantic

from federation.api import sentences
from federation.api.text import yaml_text
from hanse.common.session.errors import Refused

PREVIOUS = ".previous"

_FILE = "options.json"
_DIGESTS = ".digests.json"
_EDITS = ".edits"
_LISTED_FILES = 10


class Options(pydantic.BaseModel, frozen=True):
    """What the user has chosen.

    clusters: empty for the simulated edges. compares: the approval also covers the comparisons.
    daily_limit: the rule limits the bytes of a day, and has no egress policy.
    fixed_limits: the rule has its own limits, instead of taking them from approvals.
    varied: the values of `--vary`.
    """

    clusters: tuple[str, ...] = ()
    purpose: str = ""
    masks: bool = False
    compares: bool = False
    daily_limit: bool = False
    fixed_limits: bool = False
    varied: tuple[str, ...] = ()


def read_options(target: Path) -> Options:
    """Return the options of the handout in a directory; the defaults if there is none. Raises: Refused."""
    if not target.exists():
        return Options()
    try:
        return Options.model_validate_json((target / _FILE).read_bytes())
    except (OSError, ValueError):
        raise Refused(
            f"{target} exists already, without a readable {_FILE} that has its options; remove or rename it"
        ) from None


def begin(target: Path, options: Options, generated: tuple[str, ...]) -> list[str]:
    """Store the options, and move the last handout's files aside. Return a note if some were edited.

    Raises: OSError.
    """
    notes = _keep_edits(target, generated)
    if paths := [target / name for name in generated if (target / name).exists()]:
        shutil.rmtree(target / PREVIOUS, ignore_errors=True)
        (target / PREVIOUS).mkdir()
        for path in paths:
            path.rename(target / PREVIOUS / path.name)
    target.mkdir(exist_ok=True)
    (target / _FILE).write_text(options.model_dump_json(indent=2) + "\n", "utf-8")
    return notes


def finish(target: Path, generated: tuple[str, ...]) -> None:
    """Record the files as they were written, so that the next handout finds edits. Raises: OSError."""
    (target / _DIGESTS).write_text(json.dumps(_digest_files(target, generated), indent=2) + "\n", "utf-8")


def _keep_edits(target: Path, generated: tuple[str, ...]) -> list[str]:
    """Copy the changed and added files into a new directory, which Hanse never deletes."""
    try:
        original_digests = json.loads((target / _DIGESTS).read_bytes())
    except (FileNotFoundError, ValueError):  # any file may be an edited one
        original_digests = {}
    edited = [
        name
        for name, digest in _digest_files(target, generated).items()
        if original_digests.get(name) != digest
    ]
    if not edited:
        return []
    places = (target / _EDITS / str(number) for number in itertools.count(1))
    place = next(place for place in places if not place.exists())
    for name in edited:
        (place / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(target / name, place / name)
    if not original_digests:
        return [
            "the last handout has no record of its files, so any of them may have edits; all are kept in "
            f"{place}, so repeat the edits that you still need"
        ]
    return [
        f"the new handout does not have your edits to {sentences.listed(edited, _LISTED_FILES)}; they are "
        f"kept in {place}, so repeat those that you still need"
    ]


def _digest_files(target: Path, generated: tuple[str, ...]) -> dict[str, str]:
    digests = {}
    for name in generated:
        for path in sorted([target / name, *(target / name).rglob("*")]):
            relative = path.relative_to(target)
            if path.is_file() and "__pycache__" not in relative.parts:
                with path.open("rb") as file:
                    digests[relative.as_posix()] = hashlib.file_digest(file, "sha256").hexdigest()
    return digests


def read_specs(owners: Path) -> dict[str, list[Any]]:
    """Return what each owner's file proposes, by cluster."""
    return {
        file.stem: [
            document.get("spec") for document in yaml_text.documents(file.read_text("utf-8"), str(file))
        ]
        for file in owners.glob("*.yaml")
    }


def describe_changes(before: Mapping[str, list[Any]], after: Mapping[str, list[Any]]) -> str:
    """Return who needs a file, for a handout that replaces an earlier one."""
    new = sorted(after.keys() - before.keys())
    changed = sorted(name for name in after.keys() & before.keys() if after[name] != before[name])
    parts = []
    if new:
        parts.append(f"{sentences.listed(new, 20)} their invitation and their file")
    if changed:
        parts.append(
            f"{sentences.listed(changed, 20)} their new file, which `hanse datasets offer --from` takes"
        )
    return ", and ".join(parts)
