"""Counts facts about an edge's cases, such as the spacing of its scans, for `hanse datasets compare`.

An app's function gives one row for each file. `histograms` counts those rows under the disclosure control of
a table. No file name leaves: an unreadable case is only counted, and its name goes into the client's log.
"""

from __future__ import annotations

import collections
import csv
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from flwr.app import Context, Message

from federation.analytics import histograms
from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.reader import table_formats
from federation.apps.comparison.dataset_statistics import comparison, grouping
from federation.system import scratch
from federation.telemetry import logs

_log = logs.get_logger(__name__)

Describe = Callable[[Path], Mapping[str, object]]


def reply(message: Message, context: Context, pattern: str, describe: Describe) -> Message:
    return histograms.build_reply(message, answer(context, pattern, describe))


def answer(context: Context, pattern: str, describe: Describe) -> dict[str, Any]:
    """Return all that leaves the edge. pattern: of the cases, within the dataset's folder."""
    folder = Path(str(context.node_config.get("data", "")))
    if not folder.is_absolute() or not folder.is_dir():
        return _refuse("`data` in spec.nodeConfig of the dataset is not a folder; its owner must set that")
    cases = [path for path in sorted(folder.glob(pattern)) if not path.name.startswith(".")]
    if not cases:
        return _refuse(f"no case matches {pattern}; correct `files` in [tool.hanse.cases]")
    rows = [row for case in cases if (row := _read_facts(case, describe)) is not None]
    limits = Limits.parse(context.node_config)
    minimum = max(limits.minimum_persons, grouping.MINIMUM_ROWS)
    if len(rows) < minimum:
        return _refuse(
            f"fewer than {minimum} cases can be read, so nothing is counted; its owner's log has any errors"
        )
    # The name of a fact that few cases have may come from their files.
    frequencies = collections.Counter(name for row in rows for name in row)
    names = [name for name, count in frequencies.items() if count >= minimum]
    if not names:
        return _refuse(
            f"no fact is there for {minimum} cases; let the function return the same names for each"
        )
    with scratch.directory("facts") as place:
        with (place / "facts.csv").open("w", newline="", encoding="utf-8") as file:
            writer = csv.DictWriter(file, names, extrasaction="ignore", quoting=csv.QUOTE_NONNUMERIC)
            writer.writeheader()
            writer.writerows(rows)
        try:
            bins = comparison.read_bins(str(context.run_config["bins"]))
            counts = histograms.count([place / "facts.csv"], bins, limits)
        except (table_formats.Unreadable, Withheld) as error:
            return _refuse(str(error))
    return counts | {"unreadable": len(cases) - len(rows)}


def _refuse(problem: str) -> dict[str, Any]:
    return {"rows": 0, "problem": problem}


def _read_facts(case: Path, describe: Describe) -> dict[str, object] | None:
    try:
        return {str(name): _to_cell(value) for name, value in describe(case).items()}
    except (Exception, SystemExit) as error:  # a library may raise anything for a damaged file
        _log.warning("case not readable", path=str(case), error=f"{type(error).__name__}: {error}")
        return None


def _to_cell(value: object) -> object:
    """Raises: ValueError for more than one value."""
    single = np.asarray(value).item()
    return int(single) if isinstance(single, bool) else single
