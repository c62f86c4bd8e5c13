"""What the gates, clients and standalone agents of earlier releases have stored."""

from __future__ import annotations

import dataclasses
import json
import math
import types
from pathlib import Path

import pytest

from edge_agent.agent.gate_control import begun_trainings
from edge_agent.audit import privacy_records, verification
from edge_agent.client.ranks import group
from edge_agent.gate.filtering import approval_counts
from edge_agent.policy import decision
from edge_agent.policy.privacy import budget
from federation.audit import files
from hanse.edge import machines
from tests.fakes import audit_pages, saved_states, terminal
from tests.golden import samples

pytestmark = pytest.mark.promise("Stored data of every release opens whole")

GATE = "run/state/edges/north/state/gate"
WITH_GATES = [name for name in samples.list_names("run") if not name.startswith("0.1.0")]


def read_client_state(client: Path) -> saved_states.Opened:
    return saved_states.Opened(client / "state/kept", (client / "state.key").read_bytes())


@pytest.mark.parametrize(
    ("name", "calls"),
    [
        ("0.1.0-first-journal-1", 2),
        ("0.1.0-run", 3),
        ("0.8.0-journal-4", 2),
        *((name, 2) for name in samples.list_names("interrupted")),
    ],
)
def test_a_client_has_its_count_of_calls(name: str, calls: int, tmp_path: Path) -> None:
    keys = list(samples.unpack(name, tmp_path).rglob("state.key"))
    assert keys
    for key in keys:
        opened = read_client_state(key.parent)
        opened.close()
        assert dict(opened.state["count"]) == {"calls": calls}


def test_each_rank_has_its_own_state(tmp_path: Path) -> None:
    opened = saved_states.Opened(samples.unpack("0.8.0-ranks", tmp_path) / "kept")
    opened.close()
    for rank, number in enumerate((10, 20)):
        state = group.select_state(opened.state, rank)
        assert state["metrics"]["calls"] == number
        assert state["arrays"]["m"].numpy().tolist() == list(range(number, number + 5))
    assert list(opened.replies) == ["b1-7"]


@pytest.mark.parametrize("name", WITH_GATES)
def test_an_audit_log_verifies_and_has_each_reply(name: str, tmp_path: Path) -> None:
    gate = samples.unpack(name, tmp_path) / GATE
    lines = (gate / "audit/000000000001.jsonl").read_bytes().splitlines(keepends=True)
    key = verification.public_key((gate / "audit/key.pub").read_text())

    report = verification.verify(lines, key, [files.parse_head((gate / "audit/head.json").read_bytes())])
    events = audit_pages.read_events(gate)

    assert (report.findings, report.last.sequence, len(events)) == ([], len(lines), len(lines))
    replies = [(event.training, event.message_type) for event in events if event.kind == "Sent"]
    assert replies == [("lab/tiny", kind) for kind in ("hello", *["train", "evaluate"] * 3)]


@pytest.mark.parametrize("name", samples.list_names("private"))
def test_a_budget_has_every_charge(name: str, tmp_path: Path) -> None:
    text = (samples.unpack(name, tmp_path) / GATE / budget.FILE).read_text()
    (stored,) = json.loads(text)["accounts"].values()

    (account,) = budget.Ledger.model_validate_json(text).accounts.values()

    assert samples.list_losses(stored, account.model_dump(mode="json")) == []
    assert len(account.charges["arrays"]) == 3


def test_the_privacy_records_of_an_audit_log_add_up_to_the_budget(tmp_path: Path) -> None:
    gate = samples.unpack("0.10.0-private", tmp_path) / GATE
    (account,) = json.loads((gate / budget.FILE).read_text())["accounts"].values()
    charged = math.fsum(cost for costs in account["charges"].values() for cost in costs.values())

    records = [privacy_records.from_details(event.details) for event in audit_pages.read_events(gate)]

    records = [record for record in records if record is not None]
    assert math.fsum(record.cost for record in records) == pytest.approx(charged)
    assert {(record.delta, record.noise_share) for record in records} == {(1e-5, 1.0)}


def test_an_approval_continues_its_count(tmp_path: Path) -> None:
    gate = samples.unpack("0.7.0-approval-counts", tmp_path) / "gate"
    assert approval_counts.count_message(gate, "0123456789abcdef" * 2, 1) == 3 + 1


def test_a_kept_approval_holds_until_the_terms_change(tmp_path: Path) -> None:
    sample = samples.unpack("0.13.0-kept-approval", tmp_path)
    request = decision.Request(**json.loads((sample / "request.json").read_text()))
    assignment = types.SimpleNamespace(uid="uid-1", name="tiny")

    assert begun_trainings.find_kept_rules(sample / "gate", assignment, request) == (("cardiology", "old"),)
    changed = dataclasses.replace(request, run_config='{"lr": 0.6}')
    assert begun_trainings.find_kept_rules(sample / "gate", assignment, changed) == ()


def test_an_audit_archive_verifies_and_the_edges_log_continues_it(tmp_path: Path) -> None:
    sample = samples.unpack("0.13.0-audit-archive", tmp_path)
    archive, log = sample / "archive", sample / "gate/audit"
    result = terminal.hanse("audit", "verify", str(archive))
    assert result.exit_code == 0, result.output

    lines = list(files.lines([*files.segments(archive), *files.segments(log)]))
    events = [json.loads(line) for line in dict.fromkeys(lines)]  # the edge keeps the archive's last line
    key = verification.public_key((archive / "key.pub").read_text())
    head = files.parse_head((log / "head.json").read_bytes())
    assert verification.verify(list(dict.fromkeys(lines)), key, [head]).findings == []
    assert sum("lab/study" in json.dumps(event) for event in events) == 3 + 2


@pytest.mark.linux
@pytest.mark.parametrize("name", samples.list_names("machine"))
def test_a_standalone_edge_has_its_identity_approval_audit_log_and_client_state(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sample = samples.unpack(name, tmp_path)
    for file in sample.glob("m/**/config.json"):  # they have the directories as absolute paths
        file.write_text(file.read_text().replace(f"/tmp/sample/{name.replace('-', '/')}", str(sample)))
    monkeypatch.setenv(machines.VARIABLE, str(sample / "m"))

    def run(*words: str) -> str:
        result = terminal.hanse(*words)
        assert result.exit_code == 0, result.output
        return result.stdout

    machine = machines.in_directory(sample / "m")
    assert (machine.config.cluster, machine.has_joined) == ("edge-1", True)
    (verdict,) = json.loads(run("approve", "--decided", "-o", "json"))
    assert (verdict["result"], verdict["training"]) == ("Approved", "lab/tiny")
    assert run("gate", "key").strip() in (sample / "gate-key.txt").read_text()
    run("audit", "verify")
    (key,) = sample.rglob("state.key")
    opened = read_client_state(key.parent)
    opened.close()
    assert dict(opened.state["count"]) == {"calls": 1}
