"""`hanse audit` with files, directories and a simulation's results."""

import io
import json
import pathlib

import pytest
from typer.testing import CliRunner

from edge_agent.audit import writer
from edge_agent.gate import audit_output
from federation.audit import events, files
from hanse.cli import root
from hanse.common.session.session import Session
from hanse.edge.audit import audit_logs
from hanse.results import outcomes

LOG = pathlib.Path("run/logs/audit/zurich")
STATE = pathlib.Path("live")
LINES = LOG / "000000000001.jsonl"


@pytest.fixture(autouse=True)
def simulation(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for edge in ("oslo", "zurich"):
        state = tmp_path / "edges" / edge / "state" / "gate"
        writer.AuditLog(state, edge, clock=lambda: 0).append(events.Event(events.Kind.REFUSED, "lab/old"))
        for kind in (events.Kind.SENT, events.Kind.STOPPED):
            writer.AuditLog(state, edge).append(
                events.Event(kind, "lab/study", size_bytes=700, message="Zürich")
            )
    outcomes.take_audit_logs(tmp_path, tmp_path / "run")


def audit(command, code=0):
    result = CliRunner().invoke(root.app, ["audit", *command.split()], catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result


@pytest.mark.parametrize(
    ("options", "count"),
    [
        ("", 6),
        ("--cluster oslo", 3),
        ("--event stopped", 2),
        ("--training old", 2),
        ("--since 24h", 4),
        ("--tail 1", 1),
    ],
)
def test_options_choose_lines(options, count):
    assert len(audit(f"show run {options}").stdout.splitlines()) == count + 1
    assert len(audit(f"show run {options} -o json").stdout.splitlines()) == count


def test_the_total_counts_only_what_was_sent():
    assert "1,400 bytes were sent; --tail -1 shows all" in audit("show run --tail 1").stderr


def test_a_deeply_nested_line_counts_as_damaged():
    LINES.write_bytes(LINES.read_bytes().replace(b'"Hanse"', b"[" * 400 + b"]" * 400, 1))
    assert "has damaged lines" in audit("show run -o yaml").stderr
    assert "zurich: line 1 cannot be read" in audit("verify run", 1).stdout


def test_a_changed_line_is_named_with_its_edge():
    LINES.write_bytes(LINES.read_bytes().replace(b'"bytes":700', b'"bytes":7', 1))
    oslo, zurich = audit("verify run", 1).stdout.splitlines()
    assert oslo.startswith("oslo: lines 1 to 3 are intact")
    assert zurich == "zurich: line 2 was changed"
    assert "has damaged lines" in audit("show run").stderr


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_an_exported_log_is_verified_against_an_earlier_head(encoding):
    head = json.loads(audit(f"verify {LOG} -o json").stdout)["logs"][0]["head"]
    lines = audit(f"show {LOG} -o json").stdout.splitlines()
    command = f"verify export --key {LOG}/key.pub --head {head}"
    pathlib.Path("export").write_text("\r\n".join(lines), encoding)
    audit(command)
    pathlib.Path("export").write_text("\r\n".join(lines[:2]), encoding)
    assert audit(command, 1).stdout == "export: line 3 was cut off the end\n"


def test_a_head_that_was_archived_proves_nothing():
    log = writer.AuditLog(pathlib.Path("small"), "oslo", segment_bytes=1250)
    for _ in range(20):
        log.append(events.Event(events.Kind.SENT))
    log.remove_archived(files.head(pathlib.Path("small")).position)
    audit("verify small")
    assert "proves nothing" in audit(f"verify small --head 1:{'0' * 64}", 1).stderr


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("show edges", "has no audit log"),
        ("show run --cluster bern", "choose oslo, zurich"),
        (f"verify {LINES}", "pass the edge's public key with --key"),
        (f"verify {LOG} --key {LINES}", "is not an Ed25519 public key"),
        (f"verify {LOG} --head 3", "want a line's number and its digest"),
    ],
)
def test_a_mistake_is_named(command, expected):
    assert expected in audit(command, 2).stderr


def test_a_projects_folder_does_not_hide_its_simulation(tmp_path):
    run = tmp_path / "hanse-runs" / "study-20260101-120000-1"
    outcomes.take_audit_logs(tmp_path, run)
    (run / outcomes.REPORT_FILE).write_text(json.dumps({"training": "lab/study", "state": "Completed"}))
    (tmp_path / "study").mkdir()
    assert "zurich: lines 1 to 3 are intact" in audit("verify study").stdout


@pytest.fixture
def live_log():
    for _ in range(3):
        writer.AuditLog(STATE, "zurich", clock=lambda: 0).append(events.Event(events.Kind.REFUSED, "lab/old"))


def test_a_later_piece_of_an_archive_verifies_alone(live_log):
    first_head = json.loads(audit(f"verify {STATE} -o json").stdout)["logs"][0]["head"]
    log = writer.AuditLog(STATE, "zurich")
    for _ in range(3):
        log.append(events.Event(events.Kind.SENT, "lab/study"))
    piece = pathlib.Path("piece.jsonl")
    lines = audit(f"show {STATE} --after 3 -o json").stdout.splitlines(keepends=True)
    piece.write_text("".join(lines))
    command = f"verify {piece} --key {STATE}/audit/key.pub --after"
    assert "lines 4 to 6 are intact" in audit(f"{command} {first_head}").stdout
    assert "does not continue" in audit(f"{command} 3:{'0' * 64}", 1).stdout
    assert "begins at line 4" in audit(f"{command} 4:{'0' * 64}", 2).stderr
    piece.write_text("".join(lines[1:]))
    assert "line 4 was removed" in audit(f"{command} {first_head}", 1).stdout
    assert "lines 4 to 4 are not in the log" in audit(f"show {piece} --after 3").stderr
    assert "ends before line 7" in audit(f"show {STATE} --after 7", 1).stderr


def test_a_follower_and_the_gates_output_get_each_line_once_while_files_rotate(live_log):
    log, printed = writer.AuditLog(STATE, "zurich", segment_bytes=3000), io.BytesIO()
    followed = audit_logs.follow(Session(), str(STATE), "", "hanse", after=3, poll_seconds=0)
    output = audit_output.AuditOutput(STATE, printed)
    for number in range(4, 12):
        log.append(events.Event(events.Kind.SENT, "lab/study", message='"sequence":1,'))
        assert next(followed)[0].position.sequence == number
        if number == 8:  # the gate restarts
            output = audit_output.AuditOutput(STATE, printed)
        output.print_new_lines()
    followed.close()
    assert printed.getvalue().decode() == audit(f"show {STATE} -o json").stdout


def test_a_report_joins_what_left_with_an_older_approval_and_keeps_texts_as_text(live_log):
    details = {"creator": "ada", "purpose": "<script>x</script>", "decided_by": "grace", "decided_at": "then"}
    about = {"training": "lab/risk", "dataset": "heart", "rule": "asks"}
    old, log = writer.AuditLog(STATE, "zurich", clock=lambda: 0), writer.AuditLog(STATE, "zurich")
    old.append(events.Event(events.Kind.ALLOWED, **about, details=details))
    old.append(events.Event(events.Kind.SENT, **about, size_bytes=5))
    for kind in (events.Kind.SENDING, events.Kind.SENT, events.Kind.SENT, events.Kind.STOPPED):
        log.append(events.Event(kind, **about, size_bytes=1000, reason="WrongShape"))
    audit(f"report {STATE} --since 1d")
    page = pathlib.Path("audit-report.html").read_text()
    for text in ("ada", "&lt;script&gt;", "by grace at then", "2,000 bytes in 2 messages", "WrongShape: 1"):
        assert text in page
    assert not any(text in page for text in ("<script>", "lab/old", "damaged"))
    LINES.write_bytes(LINES.read_bytes().replace(b"700", b"7"))
    audit("report run --to damaged.html", 1)
    assert "is damaged, so this report may be wrong" in pathlib.Path("damaged.html").read_text()
    assert "is the log itself" in audit(f"report run --to {LINES}", 2).stderr


@pytest.mark.parametrize("details", [{"content_bytes": "0"}, {}], ids=["this release", "0.3.0"])
def test_a_report_says_what_the_hub_could_read_and_counts_no_step_of_masks_as_a_message(details):
    about, log = (
        {"training": "lab/risk", "dataset": "heart", "rule": "masked"},
        writer.AuditLog(STATE, "zurich"),
    )
    log.append(events.Event(events.Kind.ALLOWED, **about, message="may send all arrays"))
    for _ in range(3):
        log.append(
            events.Event(
                events.Kind.SENT, **about, message_type="query.hanse_masks", size_bytes=900, details=details
            )
        )
    filters, content = ("arrays", "privacy", "masks"), {"content_bytes": "248"}
    log.append(
        events.Event(
            events.Kind.SENT, **about, message_type="train", size_bytes=1000, filters=filters, details=content
        )
    )
    audit(f"report {STATE}")
    page = pathlib.Path("audit-report.html").read_text()
    for text in (
        "3,700 bytes in 1 message. 248 bytes are from the app",
        "left masked in 1 message",
        "added noise to 1",
    ):
        assert text in page
    assert "could read all" not in page


def test_without_a_release_a_report_counts_all_that_the_app_has_answered():
    about, log = (
        {"training": "lab/risk", "dataset": "heart", "rule": "open"},
        writer.AuditLog(STATE, "zurich"),
    )
    log.append(events.Event(events.Kind.ALLOWED, **about, message="may send anything"))
    log.append(events.Event(events.Kind.SENT, **about, message_type="query.hanse_masks", size_bytes=900))
    audit(f"report {STATE}")
    assert "could read all that the app sent in 1 message" in pathlib.Path("audit-report.html").read_text()


def test_the_table_shows_who_approved_and_the_bytes_of_content():
    log = writer.AuditLog(STATE, "mill")
    log.append(events.Event(events.Kind.ALLOWED, "lab/study", details={"decided_by": "plant-admin"}))
    log.append(events.Event(events.Kind.SENT, "lab/study", size_bytes=930, details={"content_bytes": "248"}))
    shown = audit(f"show {STATE}/audit")
    heading, allowed, sent = shown.stdout.splitlines()
    assert allowed[heading.index("DECIDED-BY") :].startswith("plant-admin")
    assert sent[heading.index("CONTENT") :].startswith("248")
    assert "930 bytes were sent, 248 of them content from apps" in shown.stderr


def test_the_report_states_no_epsilon_for_a_dataset_that_also_replied_without_noise():
    log = writer.AuditLog(STATE, "mill")

    def send(training, dataset, *filters):
        details = {"content_bytes": "40"}
        log.append(
            events.Event(events.Kind.SENT, training, dataset=dataset, filters=filters, details=details)
        )
        audit(f"report {STATE}/audit --to report.html")
        return pathlib.Path("report.html").read_text().partition("Differential privacy, by dataset")[2]

    send("lab/other", "ovens")
    assert "No epsilon holds" not in send("lab/study", "presses", "privacy")
    section = send("lab/pilot", "presses", "arrays")
    assert "No epsilon holds for this dataset as a whole, because 1 reply of lab/pilot left" in section
    assert "(replies with noise only)" in section
