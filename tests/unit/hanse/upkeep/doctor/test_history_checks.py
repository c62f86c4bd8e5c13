"""What `hanse doctor` says about trainings that have ended."""

import datetime as dt

from coordinator.operator.kube import memory
from edge_agent.agent.clients import client_workloads, failed_trainings, state_claims, state_ownership
from edge_agent.agent.sample_and_aggregate import copy_workloads
from federation.wire.messages import assignments
from hanse.upkeep.doctor import findings, history_checks, in_pod


def test_the_limit_is_mentioned_above_a_thousand_finished_trainings():
    assert "finished_trainings_kept" not in history_checks.judge_count(1000).text
    finding = history_checks.judge_count(1001)
    assert "1,001" in finding.text and "finished_trainings_kept" in finding.text
    assert finding.result is findings.Result.OK, "--strict must not begin to fail after an upgrade"


async def test_the_claims_of_failed_trainings_are_added_up_with_those_of_their_copies(tmp_path, monkeypatch):
    store = memory.MemoryStore()
    claims = state_claims.StateClaims(store, state_claims.ClaimSettings("hanse", "1536Mi"))
    trainings = [
        assignments.Assignment(name, "lab", name, "rows", f"sha256:{'5c' * 32}", failed=name != "running")
        for name in ("plain", "private", "running")
    ]
    for training in trainings:
        name = client_workloads.make_name(training.uid, training.name)
        copies = [copy_workloads.name_of(name, copy) for copy in range(2)]
        for workload in copies if training.name == "private" else [name]:
            await claims.provide(workload, state_ownership.describe(training))
    paths = client_workloads.AgentPaths(tmp_path / "agent", gate_volume=tmp_path)
    failed_trainings.mark(paths.gate_state, trainings, dt.datetime.now(dt.UTC))
    monkeypatch.setenv("HANSE_GATE_DIRECTORY", str(tmp_path))
    listed = (await store.list("PersistentVolumeClaim")).items

    text = history_checks.judge_claims(listed, in_pod.failed_trainings()["clients"]).text

    assert "lab/plain" in text and "lab/private" in text and "lab/running" not in text
    assert "4.5Gi" in text and "kept_state_days" in text
    assert history_checks.judge_claims(listed, ()).text == "no failed training keeps a PVC"
