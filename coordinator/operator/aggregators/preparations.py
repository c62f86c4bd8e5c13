"""Shows in a training's status how far its aggregator's pod has unpacked the app's packages."""

from __future__ import annotations

import contextlib
import dataclasses

from coordinator.operator.planning import snapshot
from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.text import untrusted_text
from federation.apps import fetch_progress
from federation.kube import client, containers, errors
from federation.runtime import pod_states


class Preparations:
    def __init__(self, api: client.Client) -> None:
        self._api = api
        self._jobs: dict[str, tuple[str, str]] = {}
        """By the training's uid: the namespace and the name of a Job whose aggregator has not reported."""
        self._progress: dict[str, str] = {}

    def follow(self, uid: str, namespace: str, job: str) -> None:
        self._jobs[uid] = namespace, job

    def forget(self, uid: str) -> None:
        self._jobs.pop(uid, None)
        self._progress.pop(uid, None)

    def explained(self, uid: str, aggregator: snapshot.Aggregator) -> snapshot.Aggregator:
        if not self._progress.get(uid) or aggregator.recovering or aggregator.waiting:
            return aggregator
        message = sentences.sentence(f"The hub is {self._progress[uid]}")
        return dataclasses.replace(
            aggregator, recovering=snapshot.Problem(reasons.TrainingReason.UNPACKING_PACKAGES, message)
        )

    async def read(self) -> list[str]:
        """Read the pods' logs. Return the uids of the trainings whose progress has changed."""
        changed = []
        for uid, (namespace, job) in tuple(self._jobs.items()):
            progress = await self._last_line(namespace, job)
            if uid in self._jobs and progress != self._progress.get(uid, ""):
                self._progress[uid] = progress
                changed.append(uid)
        return changed

    async def _last_line(self, namespace: str, job: str) -> str:
        with contextlib.suppress(errors.KubernetesError):
            for pod in (await self._api.list("Pod", namespace, labels=f"job-name={job}")).items:
                statuses = pod.get("status", {}).get("initContainerStatuses") or ()
                if any(
                    s["name"] == pod_states.PREPARATION and "running" in s.get("state", ()) for s in statuses
                ):
                    name = pod["metadata"]["name"]
                    lines = await containers.log_tail(
                        self._api, namespace, name, container=pod_states.PREPARATION, lines=1
                    )
                    return untrusted_text.one_line(fetch_progress.read(lines), 200)
        return ""
