"""An audit log, as `hanse audit` reads it. Parts: the head's file, and then the lines."""

from __future__ import annotations

import base64
import contextlib
import functools
import hashlib
import io
import json
from collections.abc import Iterator
from typing import Any

import typer
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.audit import verification
from federation.audit import events, files
from hanse.cli.edge import audit
from tests.fuzz import scratch

_KEY = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
_FORMS = ("wide", "json", "yaml")
_EVENTS = (
    events.Event(events.Kind.ALLOWED, "a/b", "heart", "sha256:1c", "all", reason="Allowed", message="ok"),
    events.Event(
        events.Kind.SENT, "a/b", round=1, size_bytes=9, examples=3, filters=("arrays",), details={"id": "m"}
    ),
)


def seeds() -> Iterator[list[bytes]]:
    position, lines = events.Position(), []
    for event in _EVENTS:
        line, position = events.to_line(event, "zurich", 1_700_000_000_000, position, _KEY)
        lines.append(line)
        yield [files.format_head(position), *lines]


def read(parts: list[bytes]) -> bool:
    head = files.parse_head(parts[0][: files.HEAD_BYTES])
    log = scratch.file("audit.jsonl", b"".join(map(_signed_again, parts[1:])))
    report = verification.verify(files.lines([log]), _KEY.public_key(), [head])
    assert all(finding.message.isprintable() for finding in report.findings)
    if report.first:
        _show(str(log), _FORMS[log.stat().st_size % len(_FORMS)])
    return bool(report.first and not report.findings)


def _signed_again(line: bytes) -> bytes:
    """Return a changed line as the edge's administrator could write it; other bytes as they are."""

    def canonical() -> bytes:
        return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()

    try:
        document = json.loads(line)
        attestation = document["attestation_list"][0]
        seal = {name: attestation.pop(name) for name in ("fingerprint", "signatures")}
        fingerprint = hashlib.sha256(canonical()).digest()
        seal["fingerprint"]["value"] = fingerprint.hex()
        seal["signatures"][0]["digest"]["value"] = base64.b64encode(_KEY.sign(fingerprint)).decode()
        attestation |= seal
        return canonical() + b"\n"
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return line


@functools.cache
def _command() -> Any:
    return typer.main.get_command(audit.app)


def _show(log: str, form: str) -> None:
    printed = io.TextIOWrapper(io.BytesIO(), "utf-8")
    with contextlib.redirect_stdout(printed), contextlib.redirect_stderr(printed):
        _command().main(["show", log, "-o", form], standalone_mode=False)
