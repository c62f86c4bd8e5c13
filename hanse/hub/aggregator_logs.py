"""Reads and follows the log of a training's aggregator, which also has the lines that its clients have sent.

A restarted aggregator has several pods. After the end there is none, and a ConfigMap has the last lines.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence

from coordinator.models.training_view import Training
from coordinator.telemetry import app_lines
from federation.kube import client, containers, errors
from federation.runtime import pod_states, pods
from hanse.common.api_server import kube_api
from hanse.common.display import log_lines, view
from hanse.common.session.session import Session
from hanse.hub import trainings

JOB_LABEL = "batch.kubernetes.io/job-name"

FIRST_POLL_SECONDS, LONGEST_POLL_SECONDS = 0.2, 3.0
"""The delay between two looks for a pod. It grows, because a training may wait for days."""

LAST_LINES_SECONDS = 10.0
"""How long the display of a training waits for the aggregator's last lines."""


def _job_of(training: Training) -> str:
    # These imports take a quarter of a second, which the logs of a simulation do not need.
    from coordinator.operator.aggregators import aggregator_workloads
    from coordinator.operator.planning import run_identity

    return aggregator_workloads.workload_name(run_identity.read_run(training.resource).id)


async def pods_of(api: client.Client, training: Training) -> list[client.Object]:
    """Return the pods of the training's aggregator, oldest first."""
    listing = await api.list("Pod", training.namespace, labels=f"{JOB_LABEL}={_job_of(training)}")
    return sorted(listing.items, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))


async def saved_lines(api: client.Client, training: Training) -> list[str]:
    """Return the last lines of the last aggregator that has ended."""
    name = pods.log_name(_job_of(training))
    config_map = await kube_api.absent_is_none(api.get("ConfigMap", name, training.namespace))
    return lines_in(config_map or {})


def lines_in(config_map: client.Object) -> list[str]:
    return str((config_map.get("data") or {}).get(pods.LOG_KEY) or "").splitlines()


async def read_pod(
    api: client.Client,
    pod: client.Object,
    on_line: Callable[[str], None],
    *,
    tail: int = 0,
    follows: bool = False,
) -> None:
    """Call `on_line` for the last `tail` lines of a pod, or for all. One that does not run yet has none."""
    log = containers.follow_log(
        api,
        pod["metadata"]["namespace"],
        pod["metadata"]["name"],
        container=pod_states.CONTAINER,
        lines=tail or None,
        until_now=not follows,
    )
    with contextlib.suppress(errors.NotFound, errors.Invalid):
        async with contextlib.aclosing(log) as lines:
            async for line in lines:
                # a progress bar ends its lines with a carriage return
                for part in line.splitlines() or [""]:
                    on_line(part)


async def existing_lines(session: Session, training: Training) -> list[str]:
    """Return what the training's aggregator has written until now."""
    lines: list[str] = []
    for pod in await pods_of(session.api, training):
        with contextlib.suppress(errors.Unreachable):  # its node is lost
            await read_pod(session.api, pod, lines.append)
    return lines or await saved_lines(session.api, training)


class _PodLog:
    """Passes each line of a pod on once, although each request begins with the first line."""

    def __init__(self, on_line: Callable[[str], None]) -> None:
        self._on_line = on_line
        self.passed = self._position = 0
        self.is_complete = False

    async def skip_all_but(self, api: client.Client, pod: client.Object, tail: int) -> None:
        lines: list[str] = []
        await read_pod(api, pod, lines.append)
        self.passed = max(len(lines) - tail, 0)

    async def follow(self, api: client.Client, pod: client.Object) -> None:
        self._position = 0
        with contextlib.suppress(errors.Unreachable):  # the next look tries again
            await read_pod(api, pod, self._take, follows=True)
            self.is_complete = _phase(pod) in ("Succeeded", "Failed")

    def _take(self, line: str) -> None:
        self._position += 1
        if self._position > self.passed:
            self.passed = self._position
            self._on_line(line)


def _phase(pod: client.Object) -> str:
    return str((pod.get("status") or {}).get("phase", ""))


async def follow(session: Session, name: str, on_line: Callable[[str], None], *, tail: int = 0) -> None:
    """Call `on_line` for each line until the training has ended. It waits for aggregators that start later.

    tail: begin with this many of the existing lines; 0 for all.

    Raises: Refused if there is no such training.
    """
    logs: dict[str, _PodLog] = {}
    delay_seconds = FIRST_POLL_SECONDS
    while True:
        training = await trainings.get(session, name)
        listed: Sequence[client.Object] = (
            () if training.trains_again else await pods_of(session.api, training)
        )
        for pod in listed:
            log = logs.setdefault(pod["metadata"]["name"], _PodLog(on_line))
            if _phase(pod) != "Pending" and not log.is_complete:
                if tail:
                    await log.skip_all_but(session.api, pod, tail)
                await log.follow(session.api, pod)
                delay_seconds = FIRST_POLL_SECONDS
        if training.has_ended and not training.trains_again:
            if not any(log.passed for log in logs.values()):  # its pod came and went between two looks
                for line in (await saved_lines(session.api, training))[-tail:]:
                    on_line(line)
            return
        tail = 0
        await asyncio.sleep(delay_seconds)
        delay_seconds = min(delay_seconds * 1.02, LONGEST_POLL_SECONDS)


async def follow_training(
    session: Session, name: str, timeout: float | None, *, with_routine: bool = False
) -> Training:
    """Like `trainings.follow`, and show what the ServerApp and the ClientApps print and log."""

    async def show_lines(display: view.View) -> None:
        def show(line: str) -> None:
            if (of_client := app_lines.of_client(line)) is not None:
                display.note(log_lines.of_app(f"{of_client.cluster}.client", of_client.text))
                return
            for text in app_lines.of_app(line, with_routine=with_routine):
                display.note(log_lines.of_app("aggregator", text))

        try:
            await follow(session, name, show)
        except errors.KubernetesError as error:
            display.note(f"the app's lines are not shown: {error}")

    @contextlib.asynccontextmanager
    async def showing_lines(display: view.View) -> AsyncIterator[None]:
        task = asyncio.create_task(show_lines(display))
        try:
            yield
            await asyncio.wait({task}, timeout=LAST_LINES_SECONDS)
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)  # `trainings.follow` reports a deletion

    return await trainings.follow(session, name, timeout, beside=showing_lines)
