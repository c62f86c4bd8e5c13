"""A lab as tests use it: a cluster's objects by kubectl, and waiting for what comes."""

from __future__ import annotations

import dataclasses
import json
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import yaml

from hanse.simulation.lab import base
from hanse.simulation.lab.bare import system

IMAGE = "hanse.dev/lab/busybox:1"  # the small image with a shell that the fixture loads everywhere
HUB_API = 6443
LONGEST_DELAY_SECONDS = 1.5


def wait_for(look: Callable[[], Any], description: str | Callable[[], str], *, every: float = 0.2) -> Any:
    """What `look` returns once that is something; a test that is ended while it waits says for what."""
    began = time.monotonic()
    try:
        while not (result := look()):
            # Each look starts kubectl. In a long wait, that would take a third of a core from the pods.
            time.sleep(max(every, min((time.monotonic() - began) / 5, LONGEST_DELAY_SECONDS)))
    except BaseException as error:
        error.add_note(f"while waiting for {description if isinstance(description, str) else description()}")
        raise
    return result


def raise_processor_share(cgroup: str) -> None:
    """Give a lab's control group four times the usual weight, if it exists.

    Linux gives each session the same share as such a group, and each process of a simulation has its own
    session. So all pods together would get no more than one of those processes.
    """
    weights = {
        system.CGROUPS / "cpu" / cgroup / "cpu.shares": 4 * 1024,
        system.CGROUPS / cgroup / "cpu.weight": 4 * 100,
    }
    for setting, weight in weights.items():
        if setting.exists():
            setting.write_text(str(weight))


@dataclasses.dataclass(frozen=True)
class Cluster:
    """One cluster of a lab."""

    name: str
    kubeconfig: Path
    kubectl_program: Path

    def kubectl(self, *argv: str, stdin: str = "", check: bool = True) -> str:
        done = subprocess.run(
            [self.kubectl_program, f"--kubeconfig={self.kubeconfig}", *argv],
            input=stdin,
            capture_output=True,
            text=True,
        )
        assert not check or done.returncode == 0, f"{self.name}: kubectl {' '.join(argv)}: {done.stderr}"
        return done.stdout

    def apply(self, *documents: dict[str, Any]) -> None:
        self.kubectl("apply", "-f", "-", stdin=yaml.safe_dump_all(documents))

    def get(self, *argv: str) -> dict[str, Any]:
        """The object, or the list; empty when there is none."""
        text = self.kubectl("get", *argv, "-o", "json", "--ignore-not-found")
        return dict(json.loads(text)) if text.strip() else {}

    def namespace(self, name: str) -> str:
        """A fresh namespace of this name, with the service account that pods need."""
        self.kubectl("delete", "namespace", name, "--ignore-not-found", "--wait")
        self.kubectl("create", "namespace", name)
        wait_for(lambda: self.get("serviceaccount", "default", "-n", name), f"service account in {name}")
        return name

    def ended(self, namespace: str, pod: str) -> str:
        """The log of a pod that has ended, well or not."""

        def phase() -> str:
            return str(self.get("pod", pod, "-n", namespace)["status"].get("phase"))

        wait_for(
            lambda: phase() in ("Succeeded", "Failed"),
            lambda: f"end of pod {pod}: it is {phase()}",
        )
        return self.kubectl("logs", pod, "-n", namespace)


@dataclasses.dataclass(frozen=True)
class TestLab:
    """The lab that a session's tests share; what a test makes in it, it takes away."""

    __test__ = False
    lab: base.Lab
    hub: Cluster
    edges: Sequence[Cluster]

    @property
    def clusters(self) -> tuple[Cluster, ...]:
        return (self.hub, *self.edges)


def shell_pod(name: str, script: str, *, labels: dict[str, str] | None = None, **spec: Any) -> dict[str, Any]:
    """A pod that runs a script once, as Pod Security `restricted` wants it."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels or {}},
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": False,
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": 1000,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [
                {
                    "name": "shell",
                    "image": IMAGE,
                    "imagePullPolicy": "Never",
                    "args": ["-c", script],
                    "securityContext": {
                        "allowPrivilegeEscalation": False,
                        "readOnlyRootFilesystem": True,
                        "capabilities": {"drop": ["ALL"]},
                    },
                    **spec.pop("container", {}),
                }
            ],
            **spec,
        },
    }
