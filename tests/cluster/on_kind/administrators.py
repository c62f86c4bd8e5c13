"""What the administrators of a hub and of two edges type to install a version, and to change it."""

from __future__ import annotations

import dataclasses
import json
import os
import subprocess
from collections.abc import Mapping

import yaml

from hanse.simulation.lab import interface
from hanse.simulation.lab.together import together
from tests.cluster.conftest import print_step
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually
from tests.cluster.on_kind.conftest import EDGES
from tests.fakes import earlier_releases, helm, release_files, resources

BY_JOIN, BY_CHART = EDGES


@dataclasses.dataclass(frozen=True)
class Release:
    """command: what starts its `hanse`."""

    files: release_files.Files
    command: tuple[str, ...]

    def run(self, *arguments: object, variables: Mapping[str, str] = {}) -> subprocess.CompletedProcess[str]:
        command = [*self.command, *map(str, arguments)]
        done = subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done


class Administrators:
    def __init__(self, clusters: Clusters, old: Release, new: Release) -> None:
        self.clusters, self.old, self.new = clusters, old, new

    def hanse(
        self, release: Release, cluster: str, *arguments: object, variables: Mapping[str, str] = {}
    ) -> str:
        kubeconfig = self.clusters.lab.kubeconfig(cluster)
        return release.run(*arguments, "--kubeconfig", kubeconfig, variables=variables).stdout

    def helm(self, cluster: str, *arguments: object) -> None:
        helm.run(*map(str, arguments), kubeconfig=self.clusters.lab.kubeconfig(cluster))

    def install_old(self) -> None:
        """The nodes get the images of both versions, as from a registry."""
        for targets, nodes in ((["coordinator"], [HUB]), (["edge-agent", "client"], EDGES)):
            archives = [release.files.image(target) for release in (self.old, self.new) for target in targets]
            self.clusters.lab.load(archives, nodes)
        self.clusters.kubectl(HUB, "apply", "--server-side", "-f", str(self.old.files.manifest("hub")))
        self.publish_hub()
        self.wait_for(HUB, self.old)
        self.hanse(self.old, HUB, "teams", "create", NAMESPACE)
        together(self._install_edge, EDGES)
        for edge in EDGES:
            self.wait_for(edge, self.old)

    def invite(self, edge: str, *options: str) -> str:
        invitation = ("--cluster", edge, "--hub", self.clusters.door, "--approve")
        return self.hanse(self.old, HUB, "token", "create", *invitation, *options)

    def _install_edge(self, edge: str) -> None:
        token = json.loads(self.invite(edge, "-o", "json"))
        join = ("join", token["hub"], "--token", token["token"], "--ca-hash", token["caHash"], "--name", edge)
        if edge == BY_JOIN:
            self.hanse(self.old, edge, *join, "--registry", self.old.files.registry, "--apply")
        else:
            invitation = yaml.safe_load_all(self.hanse(self.old, edge, *join, "--only-invitation"))
            self.clusters.apply(edge, resources.namespace("hanse"), *invitation)
            self.helm(edge, "install", "hanse", self.old.files.chart("edge"), "-n", "hanse")

    def publish_hub(self) -> None:
        """Give the hub the address that the edges know. kind has no load balancer."""
        spec = {"type": "NodePort", "ports": [{"port": 443, "nodePort": interface.HUB_NODE_PORT}]}
        patch = json.dumps({"spec": spec})
        self.clusters.kubectl(HUB, "patch", "service/hanse-door", "-n", "hanse-system", "-p", patch)

    def examine(self, cluster: str) -> None:
        """The doctor of the new version is the check before an upgrade."""
        options = ("--cluster", "--timeout", "10m", "-o", "json")
        findings = json.loads(self.hanse(self.new, cluster, "doctor", *options))
        results = {finding["name"]: finding["result"] for finding in findings}
        assert {results[name] for name in ("versions", "definitions", "permissions")} == {"ok"}, findings

    def apply_hub_manifest(self, release: Release) -> None:
        self.clusters.kubectl(HUB, *earlier_releases.kubectl_upgrade(release.files.manifest("hub")))
        self.publish_hub()
        self.wait_for(HUB, release)

    def change_edges(self, release: Release) -> None:
        if release is self.old:
            self.helm(BY_CHART, "rollback", "hanse", "-n", "hanse")
        else:
            self.helm(BY_CHART, *earlier_releases.helm_upgrade(release.files.chart("edge"), "hanse"))
        joined = release.run("join", "--apply", "--kubeconfig", self.clusters.lab.kubeconfig(BY_JOIN))
        if release is self.new:
            change = f"from Hanse {self.old.files.version} to {self.new.files.version}"
            assert change in joined.stdout + joined.stderr
        for edge in EDGES:
            self.wait_for(edge, release)
            self.wait_until_listed(edge, release)

    def wait_until_listed(self, edge: str, release: Release) -> None:
        def read_row() -> str:
            return self.clusters.kubectl(HUB, "get", "edgecluster", edge)

        eventually(lambda: {"True", release.files.version} <= set(read_row().split()), read_row)

    def wait_for(self, cluster: str, release: Release) -> None:
        """Wait until the cluster's agent, or its leading coordinator, has this version."""
        program, namespace = ("coordinator", "hanse-system") if cluster == HUB else ("agent", "hanse")
        labels = f"app.kubernetes.io/component={program}"
        if cluster == HUB:
            labels += ",hanse.dev/leader=true"

        def read_versions() -> set[str]:
            is_running = "--field-selector=status.phase=Running"
            pods = self.clusters.get(cluster, "pods", namespace, "-l", labels, is_running)
            images = [container["image"] for pod in pods for container in pod["spec"]["containers"]]
            return {image.rpartition(":")[2] for image in images}

        version = release.files.version
        self.clusters.kubectl(cluster, "rollout", "status", f"deployment/hanse-{program}", "-n", namespace)
        eventually(lambda: read_versions() == {version}, f"{program} {version} on {cluster}")
        print_step(cluster, f"runs {version}")
