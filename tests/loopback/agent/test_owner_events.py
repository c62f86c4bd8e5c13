"""An edge's Events on a real API server, with the agent's permissions, and its metrics."""

from __future__ import annotations

import asyncio
import datetime as dt
import pathlib
import shutil

import aiohttp
import pytest

from edge_agent.agent import hub_link
from edge_agent.agent.owner import owner_events, owner_metrics, owner_objects
from edge_agent.audit import writer
from federation.api.owner_rules import approvals, dataset_privacy
from federation.audit import events, files
from federation.kube import client
from tests.fakes import controlplane, kubernetes_edge, ports

pytestmark = pytest.mark.controlplane
cluster = kubernetes_edge.cluster


async def test_the_owner_is_told_once_an_hour_what_needs_attention(
    cluster: kubernetes_edge.Cluster, control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path
) -> None:
    (dataset,), policies = [
        (await cluster.api.list(kind, cluster.namespace)).items for kind in ("EdgeDataset", "EdgePolicy")
    ]
    dataset["spec"]["privacy"] = {"epsilon": "10", "unit": "Record"}
    request = approvals.ApprovalRequest(terms=approvals.Terms(training="lab/a", dataset="heart"), rule="r")
    budget = dataset_privacy.PrivacyStatus(spent_epsilon="9", left_epsilon="1")
    owned = owner_objects.read([dataset], policies)
    assert not owned.unreadable
    owner_state = owner_events.OwnerState(owned, {"owner": [request]}, {"heart-disease": budget})
    now, log = dt.datetime.now(dt.UTC), writer.AuditLog(tmp_path, "zurich")
    stop = events.Event(events.Kind.STOPPED, "lab/b", "heart-disease", reason="WrongShape")
    log.append(stop)  # of an earlier agent

    async def reasons() -> list[str]:
        listing = await cluster.api.list("Event", cluster.namespace, fields="source=hanse-agent")
        return sorted(event["reason"] for event in listing.items)

    async with await client.Client.connect(control_plane.kubeconfig_for("nobody")) as api:
        teller = owner_events.OwnerEvents(api, cluster.namespace, tmp_path, lambda: owner_state, lambda: now)
        while len(await reasons()) < 2:  # the API server follows a new role a moment later
            await teller.update()
        assert await reasons() == ["ApprovalNeeded", "BudgetLow"]
        for _ in range(2):
            log.append(stop)
            await teller.update()
        assert await reasons() == ["ApprovalNeeded", "BudgetLow", "ReplyStopped"]
        with (tmp_path / files.DIRECTORY / files.segment_name(0)).open("wb") as sparse:
            sparse.truncate(9 * shutil.disk_usage(tmp_path).free)
        now += owner_events.REPEAT_AFTER
        teller.report_copy(hub_link.HAS_COPY)
        await teller.update()
    assert await reasons() == [
        *["ApprovalNeeded"] * 2,
        "AuditLogNearlyFull",
        *["BudgetLow"] * 2,
        "DuplicateAgent",
        "ReplyStopped",
    ]

    port = ports.reserve()
    server = asyncio.create_task(owner_metrics.serve(port, lambda: teller.samples, "127.0.0.1"))
    text = ""
    async with aiohttp.ClientSession() as http:
        while not text:
            try:
                text = await (await http.get(f"http://127.0.0.1:{port}/metrics")).text()
            except aiohttp.ClientConnectorError:
                await asyncio.sleep(0.05)
    server.cancel()
    await asyncio.wait({server})
    assert 'hanse_edge_replies_stopped_total{dataset="heart-disease"} 2.0' in text
    assert 'hanse_edge_approvals_waiting{policy="owner"} 1.0' in text
    assert all(metric.name in text for metric in owner_metrics.ALL)
