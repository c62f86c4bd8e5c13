"""Whatever the hub sends, an edge does only what its owner's rules allow.

HANSE_TEST_MOVES=2000 plays longer games.
"""

import os
import pathlib
import random

import pytest

from edge_agent.agent import client_runner
from federation.apps import bundle
from tests.cheating_hub import edges, game, oracle
from tests.cheating_hub import hub as hubs
from tests.fakes import agent_link

MOVES = int(os.environ.get("HANSE_TEST_MOVES", "120"))


def pack(directory: pathlib.Path) -> bundle.Bundle:
    directory.mkdir()
    (directory / "pyproject.toml").write_text('[project]\nname = "x"\nversion = "1"\n')
    (directory / "client.py").write_text(f"app = {directory.name!r}\n")
    return bundle.pack(directory)


@pytest.mark.slow
@pytest.mark.promise("Whatever the hub sends, an edge does only what its owner's rules allow")
@pytest.mark.parametrize("kind", [pytest.param(edges.Machine, marks=pytest.mark.linux), edges.Cluster])
async def test_a_hub_that_cheats_gains_nothing(
    kind: type, tmp_path: pathlib.Path, rng: random.Random, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.01)
    hub = hubs.CheatingHub({name: pack(tmp_path / name) for name in oracle.APPS}, rng)
    async with agent_link.listening(hub, tmp_path / "hub") as address:
        edge = kind(tmp_path, hub, address)
        played = game.Game(hub, edge, rng)
        async with edge.installed():
            await played.play(MOVES)

    assert not played.faults, "\n".join(f"{law}: {example}" for law, example in played.faults.items())
    assert played.seen["start"], "an edge that refuses everything would break no law"
