"""Finds an app's own lines in the log of the process that runs it. Pure.

Such a log has what the app prints, as plain text, and JSON lines of three origins: Hanse's loggers, the
loggers of the app and its libraries, and in an aggregator the lines that clients have sent.
"""

from __future__ import annotations

import itertools
import json
import re
from typing import Any, NamedTuple

from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason

_LOGGERS_OF_HANSE = frozenset({"coordinator", "edge_agent", "federation", "hanse", "asyncio", "grpc"})
_COLOUR = re.compile(r"\x1b\[[0-9;]*[A-Za-z]")
_RECORD_START = re.compile(r'\{"')
_TRIED_STARTS = 8
"""Each try reads the rest of the line, and an app may print long JSON."""


class ClientLine(NamedTuple):
    cluster: str
    text: str


def of_client(line: str) -> ClientLine | None:
    """Return what a line of an aggregator's log says for a client; None for all other lines."""
    entry = _parse(line) or {}
    match log_reasons.read(entry):
        case LogReason.CLIENT_OUTPUT:
            return ClientLine(str(entry.get("cluster")), str(entry.get("line", "")))
        case LogReason.CLIENT_OUTPUT_WITHHELD:
            return ClientLine(str(entry.get("cluster")), f"({entry.get('message')})")
    return None


def of_app(line: str, *, with_routine: bool = False) -> list[str]:
    """Return the lines that the app of this process has printed or logged; none for a line of Hanse.

    with_routine: also return the progress that Flower itself logs.
    """
    entry = _parse(line)
    if entry is None:
        printed, record = _split_off_record(line)
        return [plain(printed), *(of_app(record, with_routine=with_routine) if record else ())]
    logger = str(entry.get("logger", ""))
    if logger.partition(".")[0] in _LOGGERS_OF_HANSE or (entry.get("routine") and not with_routine):
        return []
    text = f"{str(entry['level']).upper()} {logger}: {entry['event']}\n{entry.get('exception', '')}"
    return plain(text).splitlines()


def plain(text: str) -> str:
    """Return text without a terminal's colours and tabs."""
    return _COLOUR.sub("", text).expandtabs()


def _split_off_record(line: str) -> tuple[str, str]:
    """Return the printed text, and the record that follows it if the app has printed no line break."""
    if line.endswith("}"):
        for start in itertools.islice(_RECORD_START.finditer(line), _TRIED_STARTS):
            if _parse(record := line[start.start() :]):
                return line[: start.start()], record
    return line, ""


def _parse(line: str) -> dict[str, Any] | None:
    """Return the fields of a line that `logs` has written. An app may print other JSON."""
    try:
        entry = json.loads(line) if line.startswith("{") else None
    except (ValueError, RecursionError):
        return None
    return entry if isinstance(entry, dict) and {"event", "level", "timestamp"} <= entry.keys() else None
