"""Trainings on real clusters, from the view of their three users: applied with kubectl, and followed by their
status.

The session's federation is shared (`conftest.py`). Each test uses its own names for the training and the
dataset, so that tests do not affect each other.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import functools
import json
import os
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from federation.apps import bundle
from hanse.simulation.clusters import federation
from hanse.simulation.lab import base
from hanse.simulation.lab import interface as labs
from tests.cluster import labs as cluster_labs
from tests.fakes import controlplane, resources
from tests.process import federations

NAMESPACE = "trials"
HUB = labs.HUB
Manifest = dict[str, Any]


class Clusters:
    """A hub and its edges with Hanse on them."""

    def __init__(self, lab: base.Lab, kubectl: Path, edges: Sequence[str], door: str) -> None:
        self.lab = lab
        self.edges = tuple(edges)
        self.door = door
        self._kubectl = kubectl

    def kubectl_command(self, cluster: str, *arguments: str) -> list[str]:
        return [str(self._kubectl), "--kubeconfig", str(self.lab.kubeconfig(cluster)), *arguments]

    def kubectl(self, cluster: str, *arguments: str, stdin: str | None = None, check: bool = True) -> str:
        """Run kubectl on a cluster and return what it printed."""
        argv, variables = self.kubectl_command(cluster, *arguments), os.environ | controlplane.LESS_CPU_TIME
        done = subprocess.run(argv, env=variables, input=stdin, capture_output=True, text=True, check=False)
        if check and done.returncode:
            raise AssertionError(f"kubectl {' '.join(arguments)} on {cluster}: {done.stderr.strip()}")
        return done.stdout

    def get(self, cluster: str, kind: str, namespace: str, *flags: str) -> list[Manifest]:
        text = self.kubectl(cluster, "get", kind, "-n", namespace, "-o", "json", *flags)
        items: list[Manifest] = json.loads(text)["items"]
        return items

    def apply(self, cluster: str, *objects: Manifest) -> None:
        text = yaml.safe_dump_all(objects, sort_keys=False)
        self.kubectl(cluster, "apply", "--server-side", "--force-conflicts", "-f", "-", stdin=text)

    @contextlib.contextmanager
    def logs_after_a_failure(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            for cluster in (HUB, *self.edges):
                self._print_logs(cluster)
            raise

    def _print_logs(self, cluster: str) -> None:
        print(cluster, self.kubectl(cluster, "get", "events,pods", "-A", check=False)[-6000:])
        for pod in self.get(cluster, "pods", "", "-A", "-l", "app.kubernetes.io/name=hanse"):
            name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
            log = ("logs", name, "-n", namespace, "--all-containers", "--tail=30")
            print(cluster, name, self.kubectl(cluster, *log, check=False), sep="\n")

    # -- the edge's owner ----------------------------------------------------------------------------

    def offer(
        self,
        edge: str,
        dataset: str,
        node_config: Mapping[str, Any] | None = None,
        *,
        files: Mapping[str, str] | None = None,
        rules: Sequence[Mapping[str, Any]] | None = None,
        volume: Manifest | None = None,
        is_automatic: bool = True,
    ) -> None:
        """Declare a dataset of small files, or in this volume, and a policy for it that allows all, or these
        rules. is_automatic: rules that omit `approval` get Automatic.
        """
        config_map = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": dataset, "namespace": "hanse"},
            "data": dict(files or {"numbers.csv": "1\n2\n3\n"}),
        }
        spec = {
            "name": dataset,
            "volume": volume or {"configMap": {"name": dataset}},
            "mountPath": "/data",
            "nodeConfig": {"name": edge, "place": "$(MOUNT_PATH)"} | dict(node_config or {}),
        }
        allowed = rules or [{"name": "trials", "effect": "Allow", "datasets": [dataset]}]
        self.apply(
            edge,
            config_map,
            _own("EdgeDataset", dataset, "hanse", spec),
            _own(
                "EdgePolicy",
                dataset,
                "hanse",
                {"rules": resources.automatic(allowed) if is_automatic else list(allowed)},
            ),
        )

    def withdraw_offers(self) -> None:
        """Delete the datasets and policies of all edges."""
        for edge in self.edges:
            self.kubectl(edge, "delete", "edgedatasets,edgepolicies", "--all", "-n", "hanse")

    def join(self, edge: str) -> None:
        """Join again with a new token, as the two operators do."""
        asyncio.run(federation.Federation(self.lab, print).join(edge))

    # -- the data scientist --------------------------------------------------------------------------

    def train(
        self,
        name: str,
        *,
        rounds: int = 2,
        client_app: str = federations.CLIENT_APP,
        server_app: str = federations.SERVER_APP,
        pyproject: str = federations.PYPROJECT,
        run_config: Mapping[str, Any] | None = None,
        namespace: str = NAMESPACE,
        labels: Mapping[str, str] | None = None,
        **spec: Any,
    ) -> None:
        """Apply a training of this name over the dataset of this name; `spec` is laid over the defaults."""
        app = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": f"{name}-app", "namespace": namespace},
            "binaryData": {"app.fab": base64.b64encode(packed(client_app, server_app, pyproject)).decode()},
        }
        defaults = {
            "app": {
                "source": {"configMap": {"name": f"{name}-app", "key": "app.fab"}},
                "runConfig": {"rounds": rounds} | dict(run_config or {}),
            },
            "dataset": name,
            "clusters": {"minimum": len(self.edges)},
            "round": {"deadlineSeconds": 120},
        }
        self.apply(HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        self.discard(name, namespace=namespace)
        self.apply(HUB, app)
        spec = defaults | spec
        if spec["clusters"].get("minimum", 1) < len(self.edges):  # such a test lets an edge drop out
            spec["round"] = {"minimumFraction": "0", **spec["round"]}
        training = _own("FederatedTraining", name, namespace, spec)
        if labels:
            training["metadata"]["labels"] = dict(labels)
        self.apply(HUB, training)

    def allow_deletion(self, *selection: str) -> None:
        """Let kubectl delete these trainings, if they exist, with the rounds that no stored model has."""
        self.kubectl(
            HUB, "annotate", "ft", *selection, "--overwrite", "hanse.dev/may-delete=true", check=False
        )

    def discard(self, *selection: str, namespace: str = NAMESPACE) -> None:
        """Delete trainings in any state. selection: their names, or `--all`."""
        self.allow_deletion(*selection, "-n", namespace)
        self.kubectl(HUB, "delete", "ft", *selection, "-n", namespace, "--ignore-not-found")

    def change(self, name: str, patch: Mapping[str, Any]) -> None:
        """Change a training, as `kubectl edit` would."""
        self.kubectl(HUB, "patch", "ft", name, "-n", NAMESPACE, "--type=merge", "-p", json.dumps(patch))

    def status(self, name: str, namespace: str = NAMESPACE) -> Manifest:
        """Return a training's status; empty before there is one."""
        resource = json.loads(self.kubectl(HUB, "get", "ft", name, "-n", namespace, "-o", "json"))
        status: Manifest = resource.get("status") or {}
        return status

    def until(
        self,
        name: str,
        predicate: Callable[[Manifest], bool],
        namespace: str = NAMESPACE,
        every: float = 0.3,
    ) -> Manifest:
        """Return the first status that is as wanted."""
        last: list[Manifest] = []

        def reached() -> bool:
            last[:] = [self.status(name, namespace)]
            return predicate(last[0])

        def why() -> str:
            return f"wanted status of {namespace}/{name}: {json.dumps(last, indent=1)}"

        cluster_labs.wait_for(reached, why, every=every)
        return last[0]

    def ended(self, name: str, namespace: str = NAMESPACE) -> Manifest:
        """Return the status once the training is over; looking often would slow it down."""
        return self.until(name, over, namespace, every=1.0)

    def in_round(self, name: str, number: int) -> Manifest:
        """Return the status once this round has begun."""
        return self.until(name, lambda status: status.get("round", {}).get("current", 0) >= number)

    def release(self, name: str, edges: Sequence[str] = ()) -> None:
        """End the wait of the clients on these edges, on all unless named, that are held in a round."""
        python = ("python3", "-c", "open('/tmp/let-go', 'w'); print('told')")

        def is_released(edge: str) -> bool:
            pods = self.get(edge, "pods", "hanse", "-l", f"hanse.dev/training={name}")
            live_pods = [
                pod["metadata"]["name"] for pod in pods if "deletionTimestamp" not in pod["metadata"]
            ]
            outputs = [
                self.kubectl(edge, "exec", "-n", "hanse", pod, "--", *python, check=False)
                for pod in live_pods
            ]
            return outputs == ["told\n"]

        def wait_for(edge: str) -> None:
            eventually(
                lambda: is_released(edge),
                lambda: f"client on {edge} that can be let go, of {self.status(name)}",
            )

        for edge in edges or self.edges:
            wait_for(edge)


def eventually(predicate: Callable[[], Any], description: str | Callable[[], str]) -> Any:
    """Return the first true result. `description` describes it."""
    return cluster_labs.wait_for(predicate, description, every=0.3)


def hanse(*arguments: object, kubeconfig: Path | None = None) -> str:
    """Run the command as a person does; fail with what it said."""
    chosen = ["--kubeconfig", str(kubeconfig)] if kubeconfig else []
    argv = [sys.executable, "-m", "hanse.cli.main", *map(str, arguments), *chosen]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def over(status: Mapping[str, Any]) -> bool:
    """Whether a training has ended."""
    return status.get("phase") in ("Completed", "Failed", "Stopped")


def condition(status: Mapping[str, Any], type_: str) -> Manifest:
    """Return one condition; empty if there is none."""
    return next((entry for entry in status.get("conditions", []) if entry["type"] == type_), {})


def of_cluster(status: Mapping[str, Any], name: str) -> Manifest:
    """Return what a status says of a cluster; empty if nothing."""
    return next((entry for entry in status.get("clusters", []) if entry["name"] == name), {})


def participants(status: Mapping[str, Any]) -> dict[str, str]:
    """Return the state of each cluster, without those that the training has excluded."""
    return {entry["name"]: entry["state"] for entry in status["clusters"] if entry["state"] != "Excluded"}


def packed(client_app: str, server_app: str, pyproject: str = federations.PYPROJECT) -> bytes:
    """Return the bundle of an app made of these two modules."""
    with tempfile.TemporaryDirectory() as directory:
        app = Path(directory) / "tiny"
        app.mkdir()
        (app.parent / "pyproject.toml").write_text(textwrap.dedent(pyproject))
        (app / "__init__.py").touch()
        (app / "server_app.py").write_text(server_app)
        (app / "client_app.py").write_text(client_app)
        return bundle.pack(app.parent).data


def _own(kind: str, name: str, namespace: str, spec: Mapping[str, Any]) -> Manifest:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": federations.API, "kind": kind, "metadata": metadata, "spec": dict(spec)}


def shorten_link_grace(clusters: Clusters) -> None:
    """By default the hub would wait five minutes for a lost edge."""
    kubectl = functools.partial(clusters.kubectl, HUB, "-n", "hanse-system")
    stored = json.loads(kubectl("get", "cm/hanse-coordinator", "-o", "json"))["data"]["config.json"]
    settings = json.dumps(json.loads(stored) | {"link_grace_seconds": 30})
    kubectl("patch", "cm/hanse-coordinator", "-p", json.dumps({"data": {"config.json": settings}}))
    kubectl("delete", "pods", "-l", "app.kubernetes.io/component=coordinator")
    kubectl("rollout", "status", "deployment/hanse-coordinator")
