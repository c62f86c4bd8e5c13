"""The history of rounds in ConfigMaps and in files."""

from __future__ import annotations

import dataclasses
import random
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from coordinator.operator.kube import round_history as stored
from coordinator.operator.planning import run_identity, runs
from coordinator.operator.storage import round_histories
from federation.api.training import read_status
from federation.kube import client
from federation.models import round_history
from tests.fakes import api_server

PLACE = round_histories.TrainingIdentity("cardiology", "hospitals", "5b1c")
TRAINING = {
    "apiVersion": "hanse.dev/v1alpha1",
    "kind": "FederatedTraining",
    "metadata": {"namespace": PLACE.namespace, "name": PLACE.name, "uid": PLACE.uid},
}


def rounds(first: int, last: int, clusters: int = 2) -> list[round_history.Round]:
    """Rounds with random metrics, which hardly compress."""
    chance = random.Random(first)
    return [
        round_history.Round(
            number,
            phases={
                "Train": round_history.Phase(
                    clusters={
                        f"edge-{edge}": round_history.Reply("Reported", metrics={"loss": chance.random()})
                        for edge in range(clusters)
                    }
                )
            },
        )
        for number in range(first, last + 1)
    ]


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[client.Client]:
    server = api_server.ApiServer(tmp_path)
    async with server, await client.Client.connect(server.kubeconfig) as connected:
        yield connected


async def uid_of(api: client.Client) -> round_histories.TrainingIdentity:
    """Create the training. The server chooses its uid."""
    created = await api.create(TRAINING)
    return round_histories.TrainingIdentity(PLACE.namespace, PLACE.name, created["metadata"]["uid"])


async def test_long_lists_leave_room_for_later_rounds(
    api: client.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(round_histories, "PART_BYTES", 1000)
    place, storage = await uid_of(api), round_histories.ConfigMaps(api)
    phases = {"Evaluate": round_history.Phase(metrics={"loss": 0.5}, lists={"roc": [0.125] * 400})}
    await storage.add(place, [round_history.Round(number, phases=phases) for number in range(1, 51)])
    await storage.complete(place)
    first, *_, last = await stored.read(api, place.namespace, place.name)
    assert first.phases == phases
    assert (last.round, last.phases["Evaluate"].metrics) == (50, {"loss": 0.5})
    assert "see rounds.jsonl beside the model" in last.left_out


@pytest.mark.slow
async def test_users_read_all_rounds_from_small_parts(api: client.Client) -> None:
    """Each part belongs to the training, and another hub continues after the last one."""
    place = await uid_of(api)
    assert await stored.read(api, place.namespace, place.name) == []
    first = round_histories.ConfigMaps(api)
    assert await first.last(place) == round_histories.Last()
    expected = rounds(0, 1500, clusters=60)
    await first.add(place, expected[:1000])
    await first.complete(place)
    second = round_histories.ConfigMaps(api)
    digest = round_history.digest(round_history.to_line(expected[999]))
    assert await second.last(place) == round_histories.Last(999, digest)
    await second.add(place, expected[1000:])
    await second.complete(place)
    assert await stored.read(api, place.namespace, place.name) == expected
    parts = (await api.list("ConfigMap", place.namespace)).items
    assert len(parts) > 1
    for part in parts:
        assert len(part["binaryData"][stored.KEY]) * 3 / 4 < 700_000
        (owner,) = part["metadata"]["ownerReferences"]
        assert (owner["kind"], owner["uid"]) == ("FederatedTraining", place.uid)


async def test_a_training_that_starts_again_has_a_history_of_its_own(api: client.Client) -> None:
    """Its journal was lost, so it begins with round 1 again."""
    place = await uid_of(api)
    histories = round_histories.ConfigMaps(api)
    follower = stored.Follower(api, place.namespace, place.uid)
    assert await follower.read() == []
    for added in (rounds(1, 9), rounds(10, 11), rounds(1, 2), rounds(3, 40)):
        await histories.add(place, added)
        await histories.complete(place)
        assert await follower.read() == [round_history.to_line(record) for record in added]
        assert await follower.read() == []
    assert await stored.read(api, place.namespace, place.name) == [*rounds(1, 2), *rounds(3, 40)]


async def test_the_history_of_a_later_run_replaces_that_of_the_first(api: client.Client) -> None:
    """A training that trains again because its spec changed has another uid in the hub than its object."""
    place = await uid_of(api)
    histories = round_histories.ConfigMaps(api)
    await histories.add(place, rounds(1, 9))
    await histories.complete(place)
    status = runs.next_status(read_status({}), 0.0).manifest(defaults=False)
    training = await api.replace_status("FederatedTraining", place.name, place.namespace, status)
    later = dataclasses.replace(place, uid=run_identity.read_run(training).id)
    assert later != place
    await histories.add(later, rounds(1, 2))
    await histories.complete(later)
    assert await stored.read(api, place.namespace, place.name) == rounds(1, 2)


async def test_a_refusing_api_server_is_no_fault_of_the_training(tmp_path: Path) -> None:
    """The hub asks for no rounds then, and trains on."""
    server = api_server.ApiServer(tmp_path)
    async with server, await client.Client.connect(server.kubeconfig) as api:
        histories = round_histories.Histories(round_histories.ConfigMaps(api))
        refusal = server.refuse("GET", "configmaps", 403)
        assert await histories.last(PLACE) is None
        await histories.add(PLACE, rounds(1, 1))
        server.stop(refusal)
        assert await histories.last(PLACE) == round_histories.Last()
        assert histories.newest(PLACE.namespace, PLACE.name) == rounds(1, 1)[0]


async def test_a_simulation_has_one_file(tmp_path: Path) -> None:
    """Rounds are in it as soon as they are added."""
    file = tmp_path / round_history.FILE
    files = round_histories.Files(lambda _: file)
    assert await files.last(PLACE) == round_histories.Last()
    await files.add(PLACE, rounds(1, 2))
    await files.add(PLACE, rounds(3, 3))
    with file.open() as lines:
        assert round_history.read(lines) == [*rounds(1, 2), *rounds(3, 3)]
    digest = round_history.digest(round_history.to_line(rounds(3, 3)[0]))
    again = round_histories.Files(lambda _: file)
    assert await again.last(PLACE) == round_histories.Last(3, digest)
    await again.add(PLACE, rounds(1, 1))
    with file.open() as lines:
        assert round_history.read(lines) == rounds(1, 1)
