"""The audit log: what its writers store, and which damage its verification finds."""

from __future__ import annotations

import base64
import concurrent.futures
import errno
import hashlib
import json
import pathlib
import random
import shutil
import subprocess
import sys

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.audit import verification, writer
from federation.audit import events, files
from tests.fakes import power, system_calls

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
        list(pool.map(lambda _: write(tmp_path, 30, segment_bytes=20_000), range(4)))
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


def test_a_line_that_lacks_only_its_line_break_is_kept(tmp_path):
    write(tmp_path, 1)
    (line,) = lines_of(tmp_path)
    segments(tmp_path)[0].write_bytes(line[:-1])
    write(tmp_path, 1)
    assert (lines_of(tmp_path)[:-1], findings(tmp_path)) == ([line], [])


def position_of(state: pathlib.Path, sequence: int) -> events.Position:
    entries = map(events.from_line, lines_of(state))
    return next(entry.position for entry in entries if entry.position.sequence == sequence)


def test_no_line_is_removed_however_many_files_the_log_has(tmp_path):
    write(tmp_path, 50, segment_bytes=3_000)
    assert (len(segments(tmp_path)), len(lines_of(tmp_path)), findings(tmp_path)) == (25, 50, [])


def test_only_files_before_the_archived_line_are_removed_and_differ_from_a_lost_file(tmp_path):
    write(tmp_path, 10, segment_bytes=3_000)
    log, before = writer.AuditLog(tmp_path, "zurich"), lines_of(tmp_path)
    with pytest.raises(writer.AuditError, match="does not contain the archive's line 6"):
        log.remove_archived(events.Position(6, "0" * 64))
    assert log.remove_archived(position_of(tmp_path, 2)) == 0
    assert log.remove_archived(position_of(tmp_path, 5)) == len(b"".join(before[:4]))
    assert (lines_of(tmp_path)[:-1], findings(tmp_path)) == (before[4:], [])
    assert findings(tmp_path, before[:4] + lines_of(tmp_path)) == []
    segments(tmp_path)[0].unlink()
    write(tmp_path, 1)
    assert findings(tmp_path) == ["lines 5 to 6 were removed"]


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_next_line_accounts_for_a_removal_that_was_interrupted(tmp_path, monkeypatch, is_restarted):
    gate = writer.AuditLog(tmp_path, "zurich", segment_bytes=3_000)
    for _ in range(6):
        gate.append(SENT)
    archived = position_of(tmp_path, 6)
    with monkeypatch.context() as patch:
        system_calls.fail(patch, "unlink", errno.EIO, lambda path, *_: str(path).endswith("3.jsonl"))
        with pytest.raises(writer.AuditError):
            writer.AuditLog(tmp_path, "zurich").remove_archived(archived)
    (writer.AuditLog(tmp_path, "zurich") if is_restarted else gate).append(SENT)
    assert (segments(tmp_path)[0].stem, findings(tmp_path)) == ("000000000003", [])


def test_nothing_is_removed_for_an_archive_that_is_ahead_of_the_log(tmp_path):
    write(tmp_path, 4, segment_bytes=3_000)
    before = lines_of(tmp_path)
    with pytest.raises(writer.AuditError, match="does not contain the archive's line 5"):
        writer.AuditLog(tmp_path, "zurich").remove_archived(events.Position(5, "0" * 64))
    assert lines_of(tmp_path) == before


def test_a_removal_records_itself_and_the_torn_line_that_it_has_cut_off(tmp_path):
    write(tmp_path, 3, segment_bytes=3_000)
    archived, newest = position_of(tmp_path, 3), segments(tmp_path)[-1]
    newest.write_bytes(newest.read_bytes() + b'{"torn')
    writer.AuditLog(tmp_path, "zurich").remove_archived(archived)
    _, repair, removal = (events.from_line(line).event for line in lines_of(tmp_path))
    assert "removed 6 bytes" in repair.message
    assert (removal.kind, removal.reason) == ("Repaired", "Archived") and "before 3" in removal.message


@pytest.mark.linux
def test_a_power_failure_during_a_removal_does_not_look_like_lost_lines(tmp_path):
    disk = power.Disk(tmp_path)
    with pytest.MonkeyPatch.context() as patch:
        disk.intercept_syncs(patch)
        gate = writer.AuditLog(disk.root, "zurich", segment_bytes=3_000)
        for _ in range(5):
            gate.append(SENT, synced=False)
        disk.images.clear()
        for image in tmp_path.glob("image-*"):
            shutil.rmtree(image)
        writer.AuditLog(disk.root, "zurich").remove_archived(position_of(disk.root, 5))
        disk.acknowledge(1)
    for image, is_finished in disk.images:
        assert not is_finished or events.from_line(lines_of(image)[-1]).event.reason == "Archived"
        write(image, 1)
        assert findings(image) == [], image


def test_a_write_without_room_fails_and_leaves_the_log_whole(tmp_path):
    write(tmp_path, 1)
    before = lines_of(tmp_path)
    program = f"""
import pathlib, resource
from federation.audit import events
from edge_agent.audit import writer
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


@pytest.mark.parametrize("is_sorted", [True, False])
def test_a_signed_line_is_intact_only_with_sorted_attributes(is_sorted):
    def encode() -> bytes:
        return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()

    key = ed25519.Ed25519PrivateKey.generate()
    document = json.loads(events.to_line(SENT, "zurich", 0, events.Position(), key)[0])
    document["metadata"]["product"] |= {"vendor_name" if is_sorted else "lang": "later"}
    (attestation,) = document["attestation_list"]
    seal = {name: attestation.pop(name) for name in ("fingerprint", "signatures")}
    fingerprint = hashlib.sha256(encode()).digest()
    seal["fingerprint"]["value"] = fingerprint.hex()
    seal["signatures"][0]["digest"]["value"] = base64.b64encode(key.sign(fingerprint)).decode()
    attestation |= seal

    report = verification.verify([encode() + b"\n"], key.public_key())

    assert [finding.message for finding in report.findings] == ([] if is_sorted else ["line 1 was changed"])
