"""Reads and verifies the audit logs that `audit_sources` has found."""

from __future__ import annotations

import dataclasses
import heapq
import re
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

from edge_agent.audit import verification
from federation.audit import events, files
from federation.kube import errors
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge.audit import audit_sources

Line = tuple[events.Entry, bytes]
_Summary = TypeVar("_Summary")

POLL_SECONDS = 5.0
"""How often `follow` asks. On an edge, each time starts a short process in the gate's container."""

_WHILE_RESTARTING = (
    audit_sources.NoGate,
    errors.Unreachable,
    errors.CommandFailed,
    errors.NotFound,
    errors.Invalid,
    FileNotFoundError,
)

_MAXIMUM_DIGITS = 19
"""Of a 64-bit count."""


def _lines(
    session: Session, source: audit_sources.Source, after: int, verifier: verification.Verifier | None = None
) -> Iterator[Line]:
    if after and source.own_head and source.own_head.sequence < after and not _reaches(source, after):
        raise Failed(
            f"the log of {source.title} ends before line {after}, so it was replaced or is another edge's; "
            "run `hanse audit verify`, and start over with --after 0"
        )
    is_damaged, is_first = False, True
    for line in files.lines_after(source.segments, after):
        entry = events.from_line(line)
        if verifier is not None:
            verifier.check(line, entry)
        if entry:
            if after and is_first and entry.position.sequence > after + 1:
                last_missing = entry.position.sequence - 1
                session.note(f"lines {after + 1} to {last_missing} are not in the log of {source.title}")
            is_first = False
            yield entry, line
        is_damaged |= not entry.is_intact if entry else line.endswith(b"\n")
    if is_damaged:
        session.note(f"the log of {source.title} has damaged lines; `hanse audit verify` names them")


def _reaches(source: audit_sources.Source, sequence: int) -> bool:
    """Whether the log has this line or a later one. The head lags behind lines that are not synced yet."""
    return any(files.lines_after(source.segments, sequence - 1))


@dataclasses.dataclass(frozen=True)
class _Check:
    """The verification of one log, and what its lines are compared with."""

    source: audit_sources.Source
    verifier: verification.Verifier
    pem: str
    heads: Sequence[events.Position]
    after: events.Position | None


def _begin_checks(
    sources: Sequence[audit_sources.Source],
    key: Path | None,
    head: events.Position | None,
    after: events.Position | None,
) -> Iterator[_Check]:
    if len(sources) > 1 and (key or head or after):
        raise Refused("--key and --head belong to one edge; choose it with --cluster")
    return (_begin_check(source, key, head, after) for source in sources)


def _begin_check(
    source: audit_sources.Source,
    key: Path | None,
    earlier: events.Position | None,
    after: events.Position | None,
) -> _Check:
    stored = [head for head in (source.published_head, source.own_head) if head]
    if key is None and not stored:
        if not any(files.lines(source.segments)):
            raise Refused(f"{source.title} has no audit lines; the first training on an edge writes some")
        raise Refused(
            f"the head and key of {source.title} are missing; pass the edge's public key with --key"
        )
    pem = _read_key(key) if key else stored[0].public_key
    try:
        public_key = verification.public_key(pem)
    except ValueError as error:
        raise Refused(
            f"{key or f'the key of {source.title}'} is {error}; pass the edge's key with --key"
        ) from error
    heads = [head.position for head in stored] + ([earlier] if earlier else [])
    if after is not None:
        first = events.from_line(next(files.lines(source.segments), b""))
        if first is not None and first.position.sequence <= after.sequence:
            raise Refused(
                f"{source.title} begins at line {first.position.sequence}, so it is not the piece after line "
                f"{after.sequence}; use the head before that line, or --head"
            )
        if earlier is not None and earlier.sequence <= after.sequence:
            raise Refused("--head must name a later line than --after")
    first_key = verification.first_key(files.lines(source.segments), public_key)
    return _Check(source, verification.Verifier(first_key, heads, after), pem, heads, after)


def _read_key(file: Path) -> str:
    from hanse.apps.signatures import signature_files  # it imports the types of all resources

    return signature_files.read_text(file)


def _finish_check(session: Session, check: _Check) -> dict[str, Any]:
    source, report = check.source, check.verifier.finish()
    if not report.findings:
        if not report.first or report.last == check.after:
            raise Failed(f"{source.title} has no audit lines")
        if (oldest := min((head.sequence for head in check.heads), default=report.first)) < report.first:
            raise Failed(
                f"the head at line {oldest} proves nothing, because the log of {source.title} "
                f"now begins at line {report.first}; use a later head, or an archive"
            )
    if report.has_torn_end:
        session.note(f"the last line of {source.title} is incomplete, as during a write or after a crash")
    return {
        "log": source.title,
        "firstLine": report.first,
        "lastLine": report.last.sequence,
        "head": f"{report.last.sequence}:sha256:{report.last.fingerprint}",
        "publishedLine": source.published_head and source.published_head.sequence,
        "publicKey": check.pem,
        "findings": list(map(dataclasses.asdict, report.findings)),
    }


def lines(
    session: Session,
    sources: Sequence[audit_sources.Source],
    *,
    training: str = "",
    kinds: Collection[events.Kind] = (),
    since_seconds: float | None = None,
    after: int | None = None,
) -> Iterator[Line]:
    """Yield the lines of all logs, oldest first. The other arguments select some of them.

    after: only the lines after this number, of a single log. Raises: Refused, Failed.
    """
    if after is not None and len(sources) > 1:
        raise Refused("--after and --follow belong to one edge; choose it with --cluster")
    oldest_milliseconds = 0 if since_seconds is None else (time.time() - since_seconds) * 1000
    for entry, line in _merge(_lines(session, source, after or 0) for source in sources):
        if _is_selected(entry, training, kinds, oldest_milliseconds):
            yield entry, line


def _merge(logs: Iterable[Iterator[Line]]) -> Iterable[Line]:
    return heapq.merge(*logs, key=lambda line: line[0].time_milliseconds)


def follow(
    session: Session,
    place: str,
    cluster: str,
    namespace: str,
    *,
    training: str = "",
    kinds: Collection[events.Kind] = (),
    since_seconds: float | None = None,
    after: int = 0,
    poll_seconds: float = POLL_SECONDS,
) -> Iterator[Line]:
    """As `lines` of what `audit_sources.opened` finds, and then each new line, without an end.

    After the first answer, it waits for an edge that is unreachable or whose gate restarts.
    """
    oldest_milliseconds = 0 if since_seconds is None else (time.time() - since_seconds) * 1000
    has_answered = is_away = False
    while True:
        try:
            # The line before the new ones shows that this is still the same log.
            with audit_sources.opened(
                session, place, cluster, namespace, after=max(0, after - 1), needs_gate=has_answered
            ) as sources:
                for entry, line in lines(session, sources, after=after):
                    after = entry.position.sequence if entry.is_intact else after + 1
                    if _is_selected(entry, training, kinds, oldest_milliseconds):
                        yield entry, line
            has_answered, is_away = True, False
        except _WHILE_RESTARTING as error:
            if not has_answered:
                raise
            if not is_away:
                session.note(f"waiting for the lines after {after}: {error}")
            is_away = True
        time.sleep(poll_seconds)


def _is_selected(
    entry: events.Entry, training: str, kinds: Collection[events.Kind], oldest_milliseconds: float
) -> bool:
    name = entry.event.training
    is_of_training = not training or training in (name, name.partition("/")[2])
    is_of_kind = not kinds or entry.event.kind in kinds
    return is_of_training and is_of_kind and entry.time_milliseconds >= oldest_milliseconds


def position_of(head: str, option: str = "--head") -> events.Position | None:
    """Read a head as `verify` reports it; None for an empty text. Raises: Refused."""
    match = re.fullmatch(r"([1-9][0-9]{0,15}):(?:sha256:)?([0-9a-f]{64})", head)
    if head and match is None:
        raise Refused(
            f"{option}: want a line's number and its digest, such as 42:sha256:9f86…, with 64 digits"
        )
    return events.Position(int(match[1]), match[2]) if match else None


def verify(
    session: Session,
    sources: Sequence[audit_sources.Source],
    key: Path | None,
    head: events.Position | None,
    after: events.Position | None = None,
) -> list[dict[str, Any]]:
    """Return a report for each log. Raises: Refused, Failed.

    key: the edge's public key (default: the published one). head: an earlier one that the log must contain.
    after: the head before a piece of an archive, which is then verified alone.
    """
    reports = []
    for check in _begin_checks(sources, key, head, after):
        check.verifier.check_all(files.lines(check.source.segments))
        reports.append(_finish_check(session, check))
    return reports


def summarise_and_verify(
    session: Session,
    sources: Sequence[audit_sources.Source],
    key: Path | None,
    after: events.Position | None,
    summarise: Callable[[Iterator[events.Entry]], _Summary],
) -> tuple[_Summary, list[dict[str, Any]]]:
    """Return a summary of all entries, and the reports of `verify`. Raises: Refused, Failed.

    The logs are read once, so the reports cover exactly the lines in the summary, even while a log grows.
    """
    checks = list(_begin_checks(sources, key, None, after))
    logs = (_lines(session, check.source, 0, check.verifier) for check in checks)
    summary = summarise(entry for entry, _ in _merge(logs))
    return summary, [_finish_check(session, check) for check in checks]


def read_content_bytes(event: events.Event) -> int | None:
    """Return the bytes of a reply that come from the app, as a review counts them; None if not recorded."""
    stated = event.details.get("content_bytes", "")
    return int(stated) if stated.isdecimal() and len(stated) <= _MAXIMUM_DIGITS else None
