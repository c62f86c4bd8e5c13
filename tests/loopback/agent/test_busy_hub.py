"""An agent at a hub that has no turn left for a greeting."""

import pathlib
import random
import time
from collections.abc import AsyncIterator

import pytest
import structlog.testing

from coordinator.operator.sessions import admission
from edge_agent.agent import hub_link, hub_sender
from federation.system import tasks
from federation.system.version import VERSION
from federation.wire.bandwidth import throttling
from tests.fakes import waiting
from tests.fakes.running_hub import LocalHub, running


@pytest.fixture
async def hub(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[LocalHub]:
    monkeypatch.setattr(admission, "CONCURRENT_GREETINGS", 0)
    monkeypatch.setattr(admission, "QUEUE_SECONDS", 0.6)
    async with running(LocalHub(tmp_path)) as started:
        yield started


async def test_an_agent_returns_when_it_is_told_to(hub: LocalHub) -> None:
    identity = await hub.join("zurich")
    channel = identity.reloading_channel(
        hub.endpoints.control_address, hub.endpoints.control_server_name, throttle=throttling.UNLIMITED
    )
    link = hub_link.Link(
        channel,
        hub_sender.Sender(),
        agent_version=VERSION,
        rng=random.Random(1),
        on_assignments=lambda *_: None,
    )

    def delays() -> list[float]:
        return [line["delay_seconds"] for line in lines if line["event"] == "hub is busy"]

    began = time.monotonic()
    with structlog.testing.capture_logs() as lines:
        await tasks.together(link.run(), waiting.until_async(lambda: len(delays()) >= 2))
    await channel.close()

    assert delays()[0] == pytest.approx(0.3, abs=0.01)
    assert time.monotonic() - began >= 2 * admission.QUEUE_SECONDS + 0.3
    assert not hub.app.listeners.control_guard.denied  # an alert counts denials
