"""`hanse datasets` against a real API server. A thread writes the statuses, as the hub does."""

from __future__ import annotations

import asyncio
import hashlib
import json
import pathlib
import threading
from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
import yaml
from safetensors import numpy as safetensors

from coordinator.models.training_view import KIND
from federation.kube import client, object_watch
from tests.fakes import resources, terminal
from tests.fakes.terminal import Terminal

pytestmark = pytest.mark.controlplane
cluster = terminal.cluster


async def join(api: client.Client, cluster_name: str, region: str, **offer: Any) -> None:
    """Create a member that is connected and offers one dataset."""
    cluster = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeCluster",
        "metadata": {"name": cluster_name},
        "spec": {"acceptance": "Accepted", "labels": {"region": region}},
    }
    await api.apply(cluster)
    condition = {
        "type": "Connected", "status": "True", "reason": "SessionOpen", "message": "",
        "lastTransitionTime": "2026-03-01T11:00:00Z",
    }  # fmt: skip
    await api.replace_status(
        "EdgeCluster", cluster_name, "", {"conditions": [condition], "datasets": [offer]}
    )


@pytest.fixture
def two_members(cluster: Terminal) -> Iterator[None]:
    """Other files use the same API server, and an EdgeCluster has no namespace."""
    cluster.do(
        lambda api: join(api, "ds-zurich", "europe", name="ecg", examples=123, labels={"modality": "ecg"}),
    )
    cluster.do(lambda api: join(api, "ds-boston", "america", name="ecg"))
    yield
    cluster.do(lambda api: api.delete("EdgeCluster", "ds-zurich"))
    cluster.do(lambda api: api.delete("EdgeCluster", "ds-boston"))


@pytest.mark.usefixtures("two_members")
def test_data_sets_are_listed_and_found(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """`list` has one row a dataset. `find` says for each cluster whether a training would reach it."""
    listed = cluster.hanse("datasets", "list", "-l", "modality=ecg", "-o", "wide")
    assert [line.split() for line in listed.stdout.splitlines()] == [
        ["NAME", "CLUSTERS", "CONNECTED", "EXAMPLES", "SCHEMAS", "OFFERED-BY"],
        ["ecg", "2", "2", "123+", "-", "ds-boston,ds-zurich"],
    ]
    manifest = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "FederatedTraining",
        "metadata": {"name": "rhythm", "namespace": "default"},
        "spec": {
            "app": {"source": {"path": "app"}},
            "dataset": "ecg",
            "clusters": {"minimum": 2, "selector": {"matchLabels": {"region": "europe"}}},
        },
    }
    (tmp_path / "training.yaml").write_text(yaml.safe_dump(manifest))
    find_result = cluster.hanse("datasets", "find", "-f", str(tmp_path), "-o", "json")
    result = json.loads(find_result.stdout)
    assert (result["asked"], result["needed"], result["enough"]) == (1, 2, False)
    by_name = {entry["cluster"]: entry for entry in result["clusters"]}
    assert by_name["ds-zurich"]["message"] == "The hub would ask it, and its owner's policy decides."
    assert by_name["ds-boston"]["reason"] == "NotSelected"
    text = cluster.hanse("datasets", "find", "ecg", "-l", "region=europe")
    assert [line.split()[:4] for line in text.stdout.splitlines()[1:]] == [["ds-zurich", "ecg", "yes", "123"]]


class ComparisonCompleter(threading.Thread):
    """Completes each training of a namespace with a document that has the next of these ages at one site."""

    NAMESPACE = "comparisons"

    def __init__(self, cluster: Terminal, store: pathlib.Path, ages: list[int]) -> None:
        super().__init__(daemon=True)
        self._cluster, self._store, self._ages = cluster, store, ages
        self.specs: list[dict[str, Any]] = []

    def run(self) -> None:
        asyncio.run(self._complete())

    async def _complete(self) -> None:
        done: set[str] = set()
        async with await client.Client.connect(self._cluster.kubeconfig) as api:
            async for status in _trainings(api, self.NAMESPACE):
                uid = status["metadata"]["uid"]
                if uid in done:
                    continue
                done.add(uid)
                self.specs.append(status["spec"])
                await api.replace_status(
                    KIND, status["metadata"]["name"], self.NAMESPACE, self._status(len(done))
                )
                if len(done) == len(self._ages):
                    return

    def _status(self, number: int) -> dict[str, Any]:
        cell = 2 + self._ages[number - 1]
        groups = [[0, 1, 0], [2, cell - 1, 0], [cell, cell, 300], [cell + 1, 387, 0]]
        answer = {"rows": 300, "columns": {"age": groups}, "whole": ["age"]}
        document = {"format": 1, "bins": {}, "clusters": {"zurich": answer}}
        where = self._store / str(number)
        where.mkdir()
        data = np.frombuffer(json.dumps(document).encode(), np.uint8)
        safetensors.save_file({"statistics": data}, where / "model.safetensors")
        (where / "card.json").write_text("{}")
        digest = hashlib.sha256((where / "model.safetensors").read_bytes()).hexdigest()
        model = {"uri": where.as_uri(), "sha256": digest, "round": 1}
        clusters = [
            {"name": "boston", "state": "Refused", "reason": "PolicyDenied", "message": "a rule denies it"}
        ]
        return {"phase": "Completed", "model": model, "clusters": clusters}


async def _trainings(api: client.Client, namespace: str) -> Any:
    async with object_watch.following(api, KIND, namespace) as changes:
        async for present in changes:
            for training in present.values():
                yield training


class ComparisonRefuser(ComparisonCompleter):
    NAMESPACE = "refusals"

    def _status(self, number: int) -> dict[str, Any]:
        refusal = {
            "name": "boston",
            "state": "Refused",
            "reason": "PolicyDenied",
            "message": "A rule denies it.",
        }
        stranger = {"name": "ulm", "state": "Excluded", "reason": "DatasetNotOffered"}
        return {"phase": "Waiting", "clusters": [refusal, stranger]}


def test_a_refused_comparison_leaves_no_waiting_training(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    cluster.put(resources.namespace("refusals"))
    hub = ComparisonRefuser(cluster, tmp_path, [0])
    hub.start()

    refused = cluster.hanse("datasets", "compare", "ecg", "-n", "refusals", "--timeout", "60")

    hub.join()
    assert refused.exit_code == 1 and "too few owners allow it. A rule denies it." in " ".join(
        refused.stderr.split()
    )
    assert not cluster.do(lambda api: api.list(KIND, "refusals")).items


def test_a_comparison_is_a_training_and_is_compared_with_the_last(
    cluster: Terminal, tmp_path: pathlib.Path
) -> None:
    """The second run replaces the first training, and says that the site has changed."""
    cluster.put(resources.namespace("comparisons"))
    hub = ComparisonCompleter(cluster, tmp_path, [250, 260])
    hub.start()
    command = ("compare", "ecg", "-n", "comparisons", "-l", "region=europe", "--timeout", "60")
    first = cluster.hanse("datasets", *command, "-o", "json")
    assert first.exit_code == 0, first.output
    second = cluster.hanse("datasets", *command)
    hub.join()
    assert second.exit_code == 0, second.output
    result = json.loads(first.stdout)
    assert (result["clusters"][0]["rows"], result["sinceLastTime"]) == (300, [])
    assert result["clusters"][1]["problem"] == "a rule denies it"
    assert "Different" in second.stdout.splitlines()[1]
    assert hub.specs[0]["clusters"]["selector"]["matchLabels"] == {"region": "europe"}
    assert hub.specs[0]["app"]["source"]["configMap"]["name"] == "compare-ecg-app"

    foreign = {"apiVersion": "hanse.dev/v1alpha1", "kind": KIND}
    spec = {"app": {"source": {"configMap": {"name": "x"}}}, "dataset": "mine"}
    metadata = {"name": "compare-mine", "namespace": "comparisons"}
    cluster.do(lambda api: api.apply({**foreign, "metadata": metadata, "spec": spec}))
    refused = cluster.hanse("datasets", "compare", "mine", "-n", "comparisons")
    assert "there is another training comparisons/compare-mine" in refused.stderr
