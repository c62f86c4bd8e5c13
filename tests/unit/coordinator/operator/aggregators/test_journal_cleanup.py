"""The removal of a deleted training's journal does not fail in silence."""

import asyncio
import contextlib
import pathlib
from collections.abc import AsyncIterator, MutableMapping
from typing import Any

import pytest
import structlog

from coordinator.operator.aggregators import aggregator_workloads, journal_cleanup
from federation.runtime import interface as runtimes
from tests.fakes.runtime import FakeRuntime
from tests.unit.coordinator.operator.aggregators import known_sessions

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

NAME = aggregator_workloads.cleanup_name("u1")
TIDY = runtimes.Workload(NAME, ("tidy",), pathlib.PurePath("/nowhere"))

Lines = list[MutableMapping[str, Any]]


class Refusing(FakeRuntime):
    """Starts nothing while it is full."""

    durable = True  # type: ignore[misc]
    full = False
    starts = 0

    async def start(self, workload: runtimes.Workload) -> None:
        self.starts += 1
        if self.full:
            raise runtimes.WorkloadNotStarted(workload.name, "quota exceeded")
        await super().start(workload)


@pytest.fixture
async def runtime() -> AsyncIterator[Refusing]:
    return Refusing()


@pytest.fixture
async def hub(runtime: Refusing) -> AsyncIterator[aggregator_workloads.Workloads]:
    aggregators = aggregator_workloads.Workloads(
        runtime=runtime,
        sessions=known_sessions.Sessions(),  # type: ignore[arg-type]
        prepare_workload=lambda training, clusters: pytest.fail("nothing is launched"),
        now=lambda: 5000.0,
        stop_grace_seconds=0.0,
        on_change=lambda uid: None,
    )
    watching = asyncio.create_task(aggregators.watch())
    yield aggregators
    watching.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await watching


def said(lines: Lines) -> list[tuple[str, int]]:
    """The failures that the log has."""
    assert all(line["log_level"] == "error" and line["workload"] == NAME for line in lines), lines
    return [(line["event"], line["attempt"]) for line in lines]


async def test_one_that_fails_is_logged_and_started_again(
    runtime: Refusing, hub: aggregator_workloads.Workloads
) -> None:
    """With the end of its log, after a minute, three times; then it stays."""
    with structlog.testing.capture_logs() as lines:
        hub.forget("u1", TIDY)
        await asyncio.sleep(1)
        for attempt in range(1, journal_cleanup.ATTEMPTS + 1):
            assert (runtime.starts, list(runtime.running)) == (attempt, [NAME])
            runtime.end(NAME, 1, "starting", "read-only file system")
            await asyncio.sleep(1)
            assert not runtime.running
            await asyncio.sleep(journal_cleanup.RETRY_SECONDS)
        await asyncio.sleep(3600)
    assert runtime.starts == journal_cleanup.ATTEMPTS == 4
    assert said(lines) == [("journal not removed", attempt) for attempt in (1, 2, 3, 4)]
    assert (lines[0]["error"], lines[0]["detail"]) == ("exit status 1", "starting\nread-only file system")


async def test_one_that_succeeds_is_not_started_again(
    runtime: Refusing, hub: aggregator_workloads.Workloads
) -> None:
    """At the first try, or at the second."""
    with structlog.testing.capture_logs() as lines:
        hub.forget("u1", TIDY)
        await asyncio.sleep(1)
        runtime.end(NAME, 1)
        await asyncio.sleep(journal_cleanup.RETRY_SECONDS + 2)
        runtime.end(NAME, 0)
        await asyncio.sleep(3600)
    assert (runtime.starts, said(lines)) == (2, [("journal not removed", 1)])


async def test_one_that_cannot_be_started_is_tried_again(
    runtime: Refusing, hub: aggregator_workloads.Workloads
) -> None:
    """A quota may have room a minute later."""
    runtime.full = True
    with structlog.testing.capture_logs() as lines:
        hub.forget("u1", TIDY)
        await asyncio.sleep(1)
        runtime.full = False
        await asyncio.sleep(journal_cleanup.RETRY_SECONDS)
        assert list(runtime.running) == [NAME]
        runtime.end(NAME, 0)
        await asyncio.sleep(3600)
    assert (runtime.starts, said(lines)) == (2, [("journal not removed", 1)])
    assert "quota exceeded" in lines[0]["error"]


async def test_one_that_an_earlier_coordinator_started_is_logged(
    runtime: Refusing, hub: aggregator_workloads.Workloads
) -> None:
    """Its specification is unknown, so it is not started again. Only a failure is logged."""
    with structlog.testing.capture_logs() as lines:
        for status in (1, 0):
            await runtime.start(TIDY)
            runtime.end(NAME, status, "no")
            await asyncio.sleep(3600)
    assert (runtime.starts, said(lines)) == (2, [("journal not removed", 1)])
    assert lines[0]["error"] == "exit status 1"


async def test_one_whose_claim_is_gone_ends_and_one_that_waits_for_a_disk_stays(
    runtime: Refusing, hub: aggregator_workloads.Workloads
) -> None:
    with structlog.testing.capture_logs() as lines:
        hub.forget("u1", TIDY)
        await asyncio.sleep(1)
        runtime.happened.put_nowait(runtimes.Waiting(NAME, "VolumeNotMounted", "Another node has it."))
        await asyncio.sleep(86_400)
        assert list(runtime.running) == [NAME]
        runtime.happened.put_nowait(
            runtimes.Waiting(NAME, "VolumeNotMounted", "It does not exist.", lacks_claim=True)
        )
        await asyncio.sleep(86_400)
    assert (runtime.starts, list(runtime.running)) == (1, [])
    assert [line["event"] for line in lines] == ["journal went with its claim"]


async def test_one_whose_pvc_is_gone_ends_without_an_error_or_another_attempt(runtime: Refusing) -> None:
    cleanups = journal_cleanup.JournalCleanups(runtime)
    deletion = asyncio.create_task(cleanups.run(TIDY))
    await asyncio.sleep(1)
    await cleanups.give_up(NAME)
    await asyncio.wait_for(deletion, 1)
    assert (runtime.starts, runtime.running) == (1, {})
    killed = runtimes.Exited(NAME, None, "SIGKILL", ())
    with structlog.testing.capture_logs() as lines:
        cleanups.ended(killed)
        assert not lines
        cleanups.ended(killed)  # of another Job with this name
    assert said(lines) == [("journal not removed", 1)]
