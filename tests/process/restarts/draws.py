"""Draws an app and a restart, and writes their federation."""

from __future__ import annotations

import dataclasses
import json
import random
import shutil
from pathlib import Path
from typing import Any

from coordinator.aggregator.resume import snapshots
from tests.process import deaths, federations

ROUNDS = 6
SLOW_REPLAY_DEADLINE_SECONDS = 20

_COMPONENTS = '[tool.flwr.app.components]\nserverapp = "drawn.{0}:server"\nclientapp = "drawn.{0}:client"\n'
APIS = {
    "today": _COMPONENTS.format("today"),
    "older": _COMPONENTS.format("older"),
    "script": '[tool.hanse.scripts]\nserver = "-m drawn.older"\nclient = "-m drawn.older {site}"\n',
}

DIFFERENCES = (
    "nothing",
    "member-leaves",
    "error-in-replay",
    "slow-replay",
    "older-journal",
    "state-lost",
    "older-state",
    "client-raises",
    "import-fails",
    "app-differs",
    "app-differs-and-goes-on",
)
"""What else happens in a run whose aggregator crashes. See app/drawn/faults.py."""


@dataclasses.dataclass(frozen=True)
class Draw:
    api: str
    difference: str
    crash_round: int
    has_strategy_state: bool
    has_client_state: bool
    evaluates_on_server: bool
    draws_first_model: bool
    takes_snapshots: bool = False

    def __str__(self) -> str:
        features = [name for name, value in dataclasses.asdict(self).items() if value is True]
        return "+".join([self.api, self.difference, f"round-{self.crash_round}", *features])

    @property
    def environment(self) -> dict[str, str]:
        """Snapshots would skip the rounds in which some differences happen."""
        needs_replay = self.difference.startswith("app-differs") or self.difference.endswith("replay")
        return (
            {snapshots.RULE_VARIABLE: deaths.EACH_ROUND} if self.takes_snapshots and not needs_replay else {}
        )

    def write(self, directory: Path, *, has_restart: bool) -> Path:
        """Write the federation. Without the restart, a member that leaves still does."""
        (directory / "signals").mkdir(parents=True)
        leaves = self.difference == "member-leaves"
        has_loss = self.difference in ("state-lost", "older-state", "older-journal")
        deadline_seconds = SLOW_REPLAY_DEADLINE_SECONDS if self.difference == "slow-replay" else 86_400
        spec: dict[str, Any] = {
            "clusters": {"minimum": 2},
            "round": {"deadlineSeconds": deadline_seconds} | ({"minimumFraction": "0"} if leaves else {}),
            "client": {"maximumRestarts": 0 if leaves else 3}
            | ({"onStateLoss": "Continue"} if has_loss else {}),
            "server": {
                "onDivergence": "RestartRound" if self.difference.endswith("goes-on") else "FailTraining"
            },
        }
        edges = {f"edge-{site}": {"site": site} for site in range(1, 4 if leaves else 3)}
        project = federations.PYPROJECT.partition("[tool.flwr.app.components]")[0] + APIS[self.api]
        scenario = federations.SimulationFiles(edges, spec, pyproject=project).write(directory / "scenario")
        shutil.rmtree(scenario / "app/tiny")
        app = shutil.copytree(Path(__file__).with_name("app") / "drawn", scenario / "app/drawn")
        plan = dataclasses.asdict(self) | {"rounds": ROUNDS, "deadline_seconds": deadline_seconds}
        (app / "plan.json").write_text(json.dumps(plan | {"has_restart": has_restart}))
        (app / "signals.json").write_text(json.dumps(str(directory / "signals")))
        return scenario


def draw(seed: str, count: int) -> list[Draw]:
    """Return draws. Each pair of an API and a difference comes once before any comes again."""
    rng = random.Random(seed)
    pairs = [(api, difference) for api in APIS for difference in DIFFERENCES]
    rng.shuffle(pairs)
    pairs.sort(key=lambda pair: pair[1] == "slow-replay")  # it takes half a minute, so it comes last
    return [
        Draw(*pairs[number % len(pairs)], rng.randint(4, ROUNDS), *(rng.random() < 0.6 for _ in range(5)))
        for number in range(count)
    ]
