"""What remains of a project's allowance, also after a power cut."""

import pathlib

import pytest

from edge_agent.agent.gate_control import allowances
from edge_agent.gate import routes
from edge_agent.gate.filtering import approval_counts
from tests.fakes import power


def test_a_run_reserves_only_what_it_may_still_send_under_its_own_approval(tmp_path: pathlib.Path) -> None:
    store = allowances.Allowances(tmp_path)
    store.admit("client-a", allowances.Admission(approval="a", replies=20))
    store.admit("client-b", allowances.Admission(approval="b", replies=7))
    assert (store.count_remaining("a", 100), store.count_remaining("a", 100, without="client-a")) == (80, 100)

    (spool := routes.locate_state(tmp_path, "client-a") / routes.SPOOL).mkdir()
    for sent, remaining in ((5, 80), (23, 77)):
        (spool / routes.TALLY).write_text(f'{{"app_messages": {sent}}}')
        approval_counts.count_message(tmp_path, "a", sent)
        assert store.count_remaining("a", 100) == remaining


def test_a_power_cut_returns_no_reply_and_keeps_the_ledger(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    store = allowances.Allowances(disk.root)
    ledger = store.read_ledger()
    store.admit("client-a", allowances.Admission(approval="a", replies=20))
    approval_counts.count_message(disk.root, "a", 0)
    disk.acknowledge(1)
    monkeypatch.undo()

    survivors = [allowances.Allowances(image) for image, acknowledged in disk.images if acknowledged]

    assert {(each.read_ledger(), each.count_remaining("a", 100)) for each in survivors} == {(ledger, 79)}
    assert allowances.Allowances(tmp_path / "new-volume").read_ledger() not in ("", ledger)
