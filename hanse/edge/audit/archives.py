"""Moves the old lines of an edge's audit log into a directory.

The directory has the layout of a log, so every `hanse audit` command reads it. Its head is written last, and
the edge removes nothing before that head is on the disk. So an interrupted command loses nothing.
"""

from __future__ import annotations

import dataclasses
import itertools
from pathlib import Path

from edge_agent.audit import verification
from federation.audit import events, files
from federation.system import durable
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge import gate_programs
from hanse.edge.audit import audit_sources

_PROGRAM = ("python3", "-m", "edge_agent.gate.archived_lines")


@dataclasses.dataclass(frozen=True)
class Archived:
    """The archive's last line, and how much disk space the edge has gained."""

    head: events.Position
    removed_bytes: int


def archive(session: Session, namespace: str, directory: Path) -> Archived:
    """Add the edge's new lines to the directory, and remove its old files. Raises: Refused, Failed."""
    earlier = _verify_archive(directory)
    after = max(0, earlier.sequence - 1) if earlier else 0
    with audit_sources.opened(session, "", "", namespace, after=after, needs_gate=True) as (source,):
        head = _add_lines(directory, source, earlier)
    answer = gate_programs.run(session, namespace, _PROGRAM, [str(head.sequence), head.fingerprint])
    return Archived(head, int(answer["removedBytes"]))


def _verify_archive(directory: Path) -> events.Position | None:
    """Return the last line of an earlier run. The edge must not remove what a damaged archive has lost."""
    if (directory.parent / files.PRIVATE_KEY).exists():
        raise Refused(f"{directory} is among the gate's own files; choose a directory on another disk")
    segments = files.segments(directory) if directory.is_dir() else []
    if (head := files.head_in(directory)) is None:
        if segments:
            raise Refused(f"{directory} has lines but no head or key; choose a new directory")
        return None
    report = _verify(segments, head.public_key, [head.position])
    if report.findings:
        raise Failed(
            f"nothing was archived, because {directory} is damaged: {report.findings[0].message}. Restore "
            "it, or choose a new directory"
        )
    return report.last


def _verify(
    segments: list[Path], pem: str, heads: list[events.Position], after: events.Position | None = None
) -> verification.Report:
    key = verification.first_key(files.lines(segments), verification.public_key(pem))
    return verification.verify(files.lines(segments), key, heads, after)


def _add_lines(
    directory: Path, source: audit_sources.Source, earlier: events.Position | None
) -> events.Position:
    """Copy the lines after `earlier`, verify the copy, and return the archive's new head."""
    heads = [head for head in (source.published_head, source.own_head) if head]
    if source.own_head is None or not source.segments:
        raise Refused(f"{source.title} has no audit lines; the first training on an edge writes some")
    new_lines = files.lines_after(source.segments, earlier.sequence if earlier else 0)
    lines = itertools.takewhile(lambda line: line.endswith(b"\n"), new_lines)  # the gate may be writing one
    if (first_line := next(lines, None)) is None and earlier is not None:
        return earlier  # the edge checks that it has this line
    first = events.from_line(first_line or b"")
    segment = directory / files.segment_name(first.position.sequence if first else 0)
    durable.make_directory(directory)
    with durable.replacing(segment) as copy:
        with copy.open("wb") as file:
            file.writelines(itertools.chain([first_line or b""], lines))
        report = _verify([copy], source.own_head.public_key, [head.position for head in heads], earlier)
        if report.findings:
            raise Failed(
                _describe_damage(directory, report.findings[0].message, is_added=earlier is not None)
            )
    durable.replace(directory / files.PUBLIC_KEY, source.own_head.public_key.encode())
    durable.replace(directory / files.HEAD, files.format_head(report.last))
    return report.last


def _describe_damage(directory: Path, finding: str, *, is_added: bool) -> str:
    if is_added:
        return (
            f"nothing was archived, because the edge's log does not continue {directory}: {finding}. Choose "
            "a new directory"
        )
    return (
        f"nothing was archived, because the log is damaged: {finding}. Save it with `hanse audit show -o "
        "json`, and add space to the gate's volume if that is full"
    )
