"""A private table at the lab's edges, and a training on it."""

from __future__ import annotations

import json
from typing import Any

from tests.cluster.federation.trainings import Clusters
from tests.fakes import private_data
from tests.process import federations

NAME = "private"
TABLE = {"table": "$(MOUNT_PATH)/visits.csv"}


def declare(clusters: Clusters, name: str, node_config: dict[str, str], **privacy: Any) -> None:
    edge, volume = clusters.edges[0], {"configMap": {"name": NAME}}
    clusters.offer(edge, name, node_config, files={"visits.csv": private_data.TABLE}, volume=volume)
    privacy |= {
        "recordKey": "patient",
        "parts": 2,
        "epsilon": "5",
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    privacy["metrics"] = [{"name": "accuracy"}]
    patch = json.dumps({"spec": {"privacy": privacy, "declare": {"examples": 20}}})
    clusters.kubectl(edge, "patch", "edgedataset", name, "-n", "hanse", "--type=merge", "-p", patch)


def train(clusters: Clusters, name: str) -> None:
    clusters.train(
        name,
        client_app=private_data.CLIENT_APP,
        server_app=federations.INITIAL_ARRAYS,
        pyproject=federations.WITHOUT_SERVER_APP,
        strategy=federations.strategy(1),
        clusters={"minimum": 1},
        round={"deadlineSeconds": 1500},
        privacy={"differentialPrivacy": {"epsilon": "3"}},
    )
