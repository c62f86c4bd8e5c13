"""`hanse audit show`, `verify` and `report`, next to scripts that only parse or only check each line."""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from federation.audit import events, files
from tests.bench import everyday_costs

_LINES_PER_FILE = 12_000
_LINES_PER_TRAINING = 200
_PARSE = """
import json, pathlib, sys
for path in sorted(pathlib.Path(sys.argv[1]).glob("*.jsonl")):
    for line in path.open("rb"):
        json.loads(line)
"""
_CHECK = """
import base64, hashlib, json, pathlib, sys
from cryptography.hazmat.primitives import serialization
key = serialization.load_pem_public_key(pathlib.Path(sys.argv[1], "key.pub").read_bytes())
for path in sorted(pathlib.Path(sys.argv[1]).glob("*.jsonl")):
    for line in path.open("rb"):
        document = json.loads(line)
        (seal,) = document["attestation_list"]
        stated, (signature,) = seal.pop("fingerprint"), seal.pop("signatures")
        text = json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
        digest = hashlib.sha256(text.encode()).digest()
        assert digest.hex() == stated["value"]
        key.verify(base64.b64decode(signature["digest"]["value"]), digest)
"""


def _build_event(number: int) -> events.Event:
    training, step = divmod(number, _LINES_PER_TRAINING)
    route = (f"cardiology/study-{training}", "heart-disease", f"sha256:{'5b' * 32}", "cardiology-only")
    if not step:
        details = {"creator": "ada", "purpose": "Heart failure registry"}
        return events.Event(events.Kind.ALLOWED, *route, message="The rule allows it.", details=details)
    return events.Event(
        events.Kind.SENT,
        *route,
        round=(step + 1) // 2,
        message_type="train" if step % 2 else "evaluate",
        size_bytes=24_000 + step,
        sha256=hashlib.sha256(str(number).encode()).hexdigest(),
        examples=221,
        filters=("release",),
        details={"content_bytes": str(23_000 + step)},
    )


def write_log(directory: Path, lines: int) -> None:
    """Write a log with a line every 30 seconds. The gate's writer would lock a file for each."""
    directory.mkdir()
    key, position = ed25519.Ed25519PrivateKey.generate(), events.Position()
    for start in range(0, lines, _LINES_PER_FILE):
        with (directory / files.segment_name(start + 1)).open("wb") as segment:
            for number in range(start, min(lines, start + _LINES_PER_FILE)):
                milliseconds = 1_750_000_000_000 + 30_000 * number
                line, position = events.to_line(_build_event(number), "zurich", milliseconds, position, key)
                segment.write(line)
    (directory / files.HEAD).write_bytes(files.format_head(position))
    pem = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    (directory / files.PUBLIC_KEY).write_bytes(pem)


def compare(directory: Path, quick: bool) -> Iterator[everyday_costs.Comparison]:
    for lines, times in ((2000, 1),) if quick else ((20_000, 3), (1_000_000, 1)):
        write_log(log := directory / str(lines), lines)
        audit = (sys.executable, *everyday_costs.HANSE, "audit")
        commands = {
            "parse": (sys.executable, "-c", _PARSE, log),
            "show": (*audit, "show", log),
            "verify": (*audit, "verify", log),
            "check": (sys.executable, "-c", _CHECK, log),
            "report": (*audit, "report", log),
        }
        seconds = everyday_costs.time_commands(directory, commands, times)
        for name, baseline, limit in ("show", "parse", 2), ("verify", "check", 1.5), ("report", "check", 1.5):
            job = f"`hanse audit {name}`, {lines:,} lines"
            yield everyday_costs.Comparison(job, seconds[name], seconds[baseline], limit)
