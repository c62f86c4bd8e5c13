"""The arguments of `import hanse` for reports, logs and projects on this machine."""

import json
import shutil
from pathlib import Path

import pytest

import hanse
from edge_agent.audit import writer
from federation.audit import events
from hanse.projects.reports import own_models
from hanse.results import live_status
from tests.fakes import finished_runs
from tests.process import federations


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def crowded_run() -> hanse.Run:
    """It has too many clusters for a comparison that nobody has asked for, and `study` has none of them."""
    card = finished_runs.write("a", {}, {"auc": 0.8}, dataset="numbers") / "card.json"
    examples = {f"site-{number}": 7 for number in range(own_models.MAXIMUM_CLUSTERS)}
    card.write_text(json.dumps(json.loads(card.read_text()) | {"examples": examples}))
    status_file = card.with_name(live_status.FILE)
    status = json.loads(status_file.read_text())
    status["training"]["status"]["clusters"] = [{"name": name} for name in ("bern", *examples)]
    status_file.write_text(json.dumps(status))
    federations.SimulationFiles(federations.honest(2)).write(Path("study"))
    return hanse.run("a")


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        ({}, "--compare starts them"),
        ({"compare": True}, "edges/bern does not exist"),
        ({"copies": 2}, "edges/bern does not exist"),
        ({"leave_out": True}, "--leave-out needs an app"),
        ({"timeout": 5}, "--timeout is for --compare on a hub"),
    ],
)
def test_a_report_starts_the_comparison_that_is_asked_for(crowded_run, arguments, cause):
    with pytest.raises(hanse.Refused, match=cause):
        crowded_run.report(federation="study", **arguments)


def test_a_report_without_a_comparison_is_written_to_the_given_file(crowded_run):
    assert "further trainings" in crowded_run.report().read_text()
    assert crowded_run.report("short.html", alone=False) == Path("short.html")
    assert "further trainings" not in Path("short.html").read_text()


def test_a_run_and_its_log_are_chosen_by_name():
    logs = finished_runs.write("a", {}, {}) / "logs"
    finished_runs.write("b", {}, {})
    assert [hanse.run(name).id for name in ("a", "b")] == ["a", "b"]
    logs.mkdir()
    (logs / "aggregator.log").write_text("averaged\n")
    (logs / "bern.client.log").write_text("trained\n")
    assert hanse.run("a").logs("bern.client") == [{"process": "bern.client", "line": "trained"}]


def test_a_notebook_shows_the_picture_of_runs():
    Path("curves.png").write_bytes(b"PNG")
    assert "base64,UE5H" in hanse.Runs(picture=Path("curves.png"))._repr_html_()


@pytest.mark.parametrize(
    ("name", "cause"), [("text", "name columns of a table"), ("base", "pretrained model")]
)
def test_new_refuses_an_argument_for_texts_without_a_table(name, cause):
    with pytest.raises(hanse.Refused, match=cause):
        hanse.new("study", **{name: "notes"})


def test_audit_lines_are_selected_by_training_event_and_age():
    log, edge = Path("log"), hanse.Edge()
    writer.AuditLog(log, "bern", clock=lambda: 1e9).append(events.Event(events.Kind.SENT, "lab/old"))
    writer.AuditLog(log, "bern").append(events.Event(events.Kind.STOPPED, "lab/new"))
    old, new = edge.audit(log)
    assert edge.audit(log, training="old") == edge.audit(log, event="Sent") == [old]
    assert edge.audit(log, since="24h") == [new]

    edge.audit_report("all.html", log)
    edge.audit_report("today.html", log, since="24h")
    assert "lab/old" in Path("all.html").read_text()
    assert "lab/old" not in Path("today.html").read_text()


def test_only_an_earlier_head_reveals_a_log_that_was_rolled_back():
    edge, event = hanse.Edge(), events.Event(events.Kind.SENT, "lab/a")
    writer.AuditLog(Path("log"), "bern").append(event)
    shutil.copytree("log", "backup")
    writer.AuditLog(Path("log"), "bern").append(event)
    head = edge.verify_audit("log")[0]["head"]
    assert not edge.verify_audit("backup")[0]["findings"]
    assert edge.verify_audit("backup", head=head)[0]["findings"]


@pytest.mark.parametrize(("function", "values"), [("simulate", []), ("sweep", [{"rounds": [1]}])])
def test_a_private_run_reads_the_privacy_settings_of_its_edges(function, values):
    federations.SimulationFiles(federations.honest(2)).write(Path("study"))
    Path("study/edges/privacy.yaml").write_text("unit: Galaxy\n")
    with pytest.raises(hanse.Refused, match=r"(?s)privacy\.yaml.*spec\.privacy\.unit"):
        getattr(hanse, function)("study", *values, private=True)


def test_a_sweep_refuses_too_many_parallel_runs():
    federations.SimulationFiles(federations.honest(2)).write(Path("study"))
    with pytest.raises(hanse.Refused, match="--parallel 9999"):
        hanse.sweep("study", {"rounds": [1]}, parallel=9999)
