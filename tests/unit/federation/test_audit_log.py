"""The audit log: what its writers store, and which damage its verification finds."""

from __future__ import annotations

import concurrent.futures
import hashlib
import json
import pathlib
import random
import shutil
import subprocess
import sys

import pytest

from federation.audit import events, files, verification, writer

SENT = events.Event(
    events.Kind.SENT,
    training="cardiology/hospitals",
    dataset="heart",
    app_digest="sha256:" + "a" * 64,
    rule="research",
    round=0,
    message_type="train",
    size_bytes=248,
    sha256="b" * 64,
    examples=93,
    filters=("arrays", "clip"),
    message="Zürich",
    details={"epsilon": "1.5"},
)


def write(state: pathlib.Path, count: int, **options) -> None:
    log = writer.AuditLog(state, "zurich", **options)
    for _ in range(count):
        log.append(SENT, synced=False)
    log.sync()


def segments(state: pathlib.Path) -> list[pathlib.Path]:
    return files.segments(state / "audit")


def lines_of(state: pathlib.Path) -> list[bytes]:
    return [line for segment in segments(state) for line in segment.read_bytes().splitlines(keepends=True)]


def findings(state: pathlib.Path, lines: list[bytes] | None = None) -> list[str]:
    head = files.head(state)
    report = verification.verify(
        lines_of(state) if lines is None else lines,
        verification.public_key(head.public_key),
        [events.Position(head.sequence, head.digest.removeprefix("sha256:"))],
    )
    return [finding.message for finding in report.findings]


def test_a_line_keeps_its_event_and_has_the_fingerprint_that_ocsf_defines(tmp_path):
    assert files.head(tmp_path) is None
    write(tmp_path, 2)
    first, second = map(json.loads, lines_of(tmp_path))
    assert events.from_line(lines_of(tmp_path)[1]).event == SENT
    attestation = first["attestation_list"][0]
    del attestation["fingerprint"], attestation["signatures"]
    content = json.dumps(first, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()
    assert second["attestation_list"][0]["prev_event"] == {
        "uid": first["metadata"]["uid"],
        "fingerprint": {"algorithm_id": 3, "value": hashlib.sha256(content).hexdigest()},
    }


def test_any_text_gives_one_line_of_limited_length(tmp_path):
    text = "\n\x1b\ud800" + "😀" * 9000
    details = {f"{index}{text}": text for index in range(99)}
    event = events.Event(
        events.Kind.STOPPED,
        text,
        text,
        text,
        text,
        10**30,
        text,
        -1,
        text,
        1,
        (text,) * 99,
        text,
        text,
        details,
    )
    writer.AuditLog(tmp_path, "zurich").append(event)
    (line,) = lines_of(tmp_path)
    assert len(line) < events.MAXIMUM_LINE_BYTES
    assert findings(tmp_path) == []


def test_writers_that_append_at_once_make_one_chain(tmp_path):
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: write(tmp_path, 30, maximum_bytes=320_000), range(4)))
    assert files.head(tmp_path).sequence == len(lines_of(tmp_path)) == 120
    assert findings(tmp_path) == []


@pytest.mark.parametrize(
    ("kept", "expected"),
    [
        ([0, 3, 4], ["lines 2 to 3 were removed"]),
        ([1, 2, 3, 4], ["line 1 was removed"]),
        ([0, 1, 2], ["lines 4 to 5 were cut off the end"]),
        ([], ["lines 1 to 5 were cut off the end"]),
        ([0, 1, 1, 2, 3, 4], ["line 2 is repeated or was moved"]),
    ],
)
def test_missing_and_repeated_lines_are_named(tmp_path, kept, expected):
    write(tmp_path, 5)
    assert findings(tmp_path, [lines_of(tmp_path)[index] for index in kept]) == expected


def test_each_changed_byte_is_one_finding(tmp_path):
    write(tmp_path, 3)
    first, second, third = lines_of(tmp_path)
    generator = random.Random(1)
    for offset in generator.sample(range(len(second) - 1), 300):
        changed = bytearray(second)
        changed[offset] ^= 1 << generator.randrange(8)
        (finding,) = findings(tmp_path, [first, bytes(changed), third])
        assert finding.startswith("line 2 ")


def test_a_log_that_was_written_again_is_found_even_with_the_right_key(tmp_path):
    write(tmp_path / "true", 1)
    write(tmp_path / "foreign", 1)
    shutil.copy(tmp_path / "true/audit.key", tmp_path)
    write(tmp_path, 2, clock=lambda: 0)
    assert findings(tmp_path / "true", lines_of(tmp_path / "foreign")) == [
        "line 1 is not signed with the edge's key"
    ]
    assert findings(tmp_path / "true", lines_of(tmp_path)) == [
        "line 1 is not the head: the log was written again"
    ]


def test_later_lines_do_not_hide_a_cut(tmp_path):
    write(tmp_path, 5)
    segments(tmp_path)[0].write_bytes(b"".join(lines_of(tmp_path)[:3]))
    write(tmp_path, 4)
    assert findings(tmp_path) == ["lines 4 to 5 were removed"]


def test_a_line_torn_by_a_crash_is_no_damage_and_its_removal_is_recorded(tmp_path):
    write(tmp_path, 1)
    (line,) = lines_of(tmp_path)
    segments(tmp_path)[0].write_bytes(line + line[:100])
    assert findings(tmp_path) == []
    write(tmp_path, 1)
    assert [events.from_line(line).event.kind for line in lines_of(tmp_path)] == ["Sent", "Repaired", "Sent"]
    assert findings(tmp_path) == []


def test_rotation_keeps_the_limit_and_differs_from_a_removed_file(tmp_path):
    write(tmp_path, 50, maximum_bytes=48_000)
    assert 30_000 < sum(map(len, lines_of(tmp_path))) <= 48_000
    assert findings(tmp_path) == []
    segments(tmp_path)[0].unlink()
    write(tmp_path, 1, maximum_bytes=48_000)
    assert findings(tmp_path) == ["lines 19 to 20 were removed"]


def test_a_write_without_room_fails_and_leaves_the_log_whole(tmp_path):
    write(tmp_path, 1)
    before = lines_of(tmp_path)
    program = f"""
import pathlib, resource
from federation.audit import events, writer
resource.setrlimit(resource.RLIMIT_FSIZE, ({len(before[0]) + 50},) * 2)
writer.AuditLog(pathlib.Path({str(tmp_path)!r}), "zurich").append(events.Event(events.Kind.SENT))
"""
    result = subprocess.run(
        [sys.executable, "-B", "-c", program], capture_output=True, text=True, check=False
    )
    assert "AuditError: the audit log in" in result.stderr
    assert lines_of(tmp_path) == before


def test_a_lost_key_stops_the_log(tmp_path):
    write(tmp_path, 1)
    (tmp_path / "audit.key").unlink()
    with pytest.raises(writer.AuditError, match="is not the key of the audit log; restore it"):
        write(tmp_path, 1)
