"""An aggregator that is given another app than the one that wrote its journal leaves the journal alone."""

from __future__ import annotations

from pathlib import Path

import pytest

from coordinator.aggregator import config, final_report
from coordinator.aggregator.journal import database, entries
from tests.process import running

pytestmark = [pytest.mark.process]

JOURNAL_DIGEST, AGGREGATOR_DIGEST = "sha256:" + "1" * 64, "sha256:" + "2" * 64
NODES = entries.NodesGiven(nodes=(), main=True)


def test_it_ends_for_now_and_removes_nothing(tmp_path: Path) -> None:
    """The exit status tells the hub the reason. The journal stays, so the right app can continue with it."""
    facts = {"training": "lab/tiny", "uid": "uid-1", "app": JOURNAL_DIGEST}
    journal = database.Journal(tmp_path / "journal", facts)
    journal.append(NODES)
    journal.close()
    settings = config.AggregatorConfig(
        namespace="lab",
        name="tiny",
        uid="uid-1",
        spec={"app": {"source": {"path": "app"}}, "dataset": "numbers", "clusters": {"minimum": 1}},
        hub_address="127.0.0.1:1",
        hub_server_name="coordinator.hanse.local",
        credential_directory=tmp_path / "credentials",
        trust_domain="hanse.local",
        app_bundle=tmp_path / "app.fab",
        app_digest=AGGREGATOR_DIGEST,
        work_directory=tmp_path / "work",
        journal_directory=tmp_path / "journal",
        model_store=f"file://{tmp_path}/models",
    )
    (tmp_path / "aggregator.json").write_text(settings.model_dump_json())
    run = running.complete(tmp_path, "--config", "aggregator.json", module="coordinator.aggregator")
    assert run.process.returncode == final_report.OTHER_APP, run.stderr
    assert (
        f"the journal's app is {JOURNAL_DIGEST}, and this aggregator's is {AGGREGATOR_DIGEST}" in run.stderr
    )
    again = database.Journal(tmp_path / "journal", facts)
    assert [entry for entry, _ in again.recovered] == [NODES]
    again.close()
