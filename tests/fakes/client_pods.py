"""An assignment, an offer and the client's pod that results from them."""

from __future__ import annotations

import dataclasses
import pathlib

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.policy import decision
from federation.runtime import interface
from federation.wire.messages import assignments

DIGEST = "sha256:" + "9f" * 32
ASSIGNMENT = assignments.Assignment(
    "u1", "cardiology", "hospitals", "heart-disease", DIGEST,
    aggregator_address="hub.example:443", aggregator_server_name="h.c", run_config='{"lr": 0.5}',
    requests={"cpu": "1"},
)  # fmt: skip
OFFER = offers.Offer(
    "heart-disease",
    node_config={"data-path": "$(MOUNT_PATH)/rows.csv", "fold": 3},
    mount=interface.Mount(pathlib.PurePosixPath("/data"), {"configMap": {"name": "rows"}}),
)
GATE = interface.Destination("10.96.0.7", 8444)
BROUGHT = client_workloads.Prepared(
    {"tls.key": b"k", "tls.crt": b"c", "ca.crt": b"a"}, b"PK", GATE, b"s" * 32
)
GPU_NODES = {"key": "nvidia.com/gpu", "operator": "Exists"}
SETTINGS = client_workloads.ClientSettings(
    "zurich", "hanse", "client:1",
    node_selector={"zone": "a"}, tolerations=(GPU_NODES,), closed_addresses=("10.96.0.1:443",),
)  # fmt: skip


def make(
    assignment: assignments.Assignment = ASSIGNMENT,
    allowed: decision.Allowed | None = None,
    settings: client_workloads.ClientSettings = SETTINGS,
    offer: offers.Offer = OFFER,
    **brought: object,
) -> interface.Workload:
    allowed = allowed or decision.Allowed("rule", {"memory": "2Gi"})
    return client_workloads.build_pod(
        "hub.example", assignment, allowed, offer, dataclasses.replace(BROUGHT, **brought), settings
    )
