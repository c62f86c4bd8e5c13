"""Lets `hanse handout` run again: remembers its options, and finds the owners' files that change."""

from __future__ import annotations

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


def begin(target: Path, options: Options, generated: tuple[str, ...]) -> None:
    """Store the options, and move the last handout's files aside with any edits in them. Raises: OSError."""
    if paths := [target / name for name in generated if (target / name).exists()]:
        shutil.rmtree(target / PREVIOUS, ignore_errors=True)
        (target / PREVIOUS).mkdir()
        for path in paths:
            path.rename(target / PREVIOUS / path.name)
    target.mkdir(exist_ok=True)
    (target / _FILE).write_text(options.model_dump_json(indent=2) + "\n", "utf-8")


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
