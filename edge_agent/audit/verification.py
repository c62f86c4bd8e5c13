"""Checks the lines of an audit log against a public key and a head."""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Iterable, Sequence

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.audit import handovers
from federation.audit import events

MOST_FINDINGS = 20


class Damage(enum.StrEnum):
    CHANGED = "Changed"
    REMOVED = "Removed"
    CUT_OFF = "CutOff"


@dataclasses.dataclass(frozen=True, slots=True)
class Finding:
    damage: Damage
    sequence: int
    message: str


@dataclasses.dataclass(slots=True)
class Report:
    """The result. Checking ends after `MOST_FINDINGS`.

    first, last: the first line's number, and the last valid line.
    has_torn_end: the last line is incomplete, as after a crash. That alone is no damage.
    """

    first: int = 0
    last: events.Position = dataclasses.field(default_factory=events.Position)
    has_torn_end: bool = False
    findings: list[Finding] = dataclasses.field(default_factory=list)


def public_key(pem: str) -> ed25519.Ed25519PublicKey:
    """Return the Ed25519 key in a PEM text. Raises: ValueError."""
    try:
        key = serialization.load_pem_public_key(pem.encode())
    except (ValueError, UnsupportedAlgorithm):
        key = None
    if not isinstance(key, ed25519.Ed25519PublicKey):
        raise ValueError("not an Ed25519 public key in PEM")
    return key


def first_key(lines: Iterable[bytes], key: ed25519.Ed25519PublicKey) -> ed25519.Ed25519PublicKey:
    """Return the key with which these lines begin, as far back as `key` and its predecessors endorse it."""
    mark = f'"{events.Kind.KEY_REPLACED}"'.encode()
    entries = filter(None, (events.from_line(line) for line in lines if mark in line))
    for handover in reversed(list(filter(None, map(handovers.read, entries)))):
        if handover.next_key == key:
            key = handover.previous_key
    return key


def verify(
    lines: Iterable[bytes],
    key: ed25519.Ed25519PublicKey,
    heads: Sequence[events.Position] = (),
    after: events.Position | None = None,
) -> Report:
    """Check lines, oldest first and with their line breaks. The other arguments are those of `Verifier`."""
    verifier = Verifier(key, heads, after)
    verifier.check_all(lines)
    return verifier.finish()


class Verifier:
    """Checks a log line by line, so that a reader which needs the entries too parses each line once.

    Args:
        key: That of the first line, see `first_key`. A valid line may hand over to another one.
        heads: The log must contain each of them.
        after: The lines are a piece of a log, and must continue this line.
    """

    def __init__(
        self, key: ed25519.Ed25519PublicKey, heads: Sequence[events.Position], after: events.Position | None
    ) -> None:
        self._key, self._heads, self._after = key, heads, after
        self._report = Report() if after is None else Report(first=after.sequence + 1, last=after)
        self._invalid_lines = 0  # since the last valid line
        self._has_given_up = False

    def check_all(self, lines: Iterable[bytes]) -> None:
        for line in lines:
            self.check(line, events.from_line(line))
            if self._has_given_up:
                return

    def check(self, line: bytes, entry: events.Entry | None) -> None:
        """Check the next line. entry: what `events.from_line` returns for it."""
        report = self._report
        if len(report.findings) >= MOST_FINDINGS:
            self._has_given_up = True
            return
        report.has_torn_end = entry is None and not line.endswith(b"\n")
        if entry is None or (fault := _fault(entry, self._key)):
            self._invalid_lines += 1
            sequence = report.last.sequence + self._invalid_lines
            if entry and not report.first:  # the lines before it may be archived
                sequence = entry.position.sequence
            report.findings.append(_changed(sequence, fault if entry else "cannot be read"))
            return
        position = entry.position
        if position.sequence <= report.last.sequence:
            report.findings.append(_changed(position.sequence, "is repeated or was moved"))
            return
        expected = report.last.sequence + self._invalid_lines + 1
        if not report.first:
            report.first = max(1, position.sequence - self._invalid_lines)
        elif position.sequence > expected:
            report.findings.append(_missing(Damage.REMOVED, expected, position.sequence - 1))
        elif not self._invalid_lines and entry.previous_fingerprint != report.last.fingerprint:
            report.findings.append(_changed(position.sequence, "does not continue the line before it"))
        if any(
            head.sequence == position.sequence and head.fingerprint != position.fingerprint
            for head in self._heads
        ):
            report.findings.append(_changed(position.sequence, "is not the head: the log was written again"))
        report.last, self._invalid_lines = position, 0
        if handover := handovers.read(entry):
            self._key = handover.next_key

    def finish(self) -> Report:
        """Check the log's two ends, and return the result. Call it once, after the last line."""
        report = self._report
        if self._has_given_up:
            return report
        if report.has_torn_end:
            report.findings.pop()
            self._invalid_lines -= 1
        if self._after is None and report.first > report.last.kept_from:
            report.findings.insert(0, _missing(Damage.REMOVED, report.last.kept_from, report.first - 1))
        end = report.last.sequence + self._invalid_lines
        expected_end = max((head.sequence for head in self._heads), default=0)
        if expected_end > end:
            report.findings.append(_missing(Damage.CUT_OFF, end + 1, expected_end))
        return report


def _fault(entry: events.Entry, key: ed25519.Ed25519PublicKey) -> str:
    if not entry.is_intact:
        return "was changed"
    try:
        key.verify(entry.signature, bytes.fromhex(entry.position.fingerprint))
    except InvalidSignature:
        return "is not signed with the edge's key"
    return ""


def _changed(sequence: int, fault: str) -> Finding:
    return Finding(Damage.CHANGED, sequence, f"line {sequence} {fault}")


def _missing(damage: Damage, first: int, last: int) -> Finding:
    subject = f"line {first} was" if first == last else f"lines {first} to {last} were"
    return Finding(damage, first, f"{subject} {'removed' if damage is Damage.REMOVED else 'cut off the end'}")
