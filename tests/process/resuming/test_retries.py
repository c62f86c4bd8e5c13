"""A failed training of the older API continues, and ends with the model of a run that never failed."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.process import counting, federations, hubs, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

FAILS_IN_ROUND_3 = """
    if (pathlib.Path(context.run_config["signals"]) / f"{context.node_config['name']}.broken").exists():
        if what == "train-3":
            raise OSError(116, "Stale file handle")
    state = context.state.setdefault("""

CLIENT_APP = counting.CLIENT_APP.replace("\n    state = context.state.setdefault(", FAILS_IN_ROUND_3)

OLDER_CLIENT_APP = f"""{CLIENT_APP.partition("def number(")[0]}
from flwr.client import NumPyClient


class Client(NumPyClient):
    def __init__(self, context):
        self.app_context = context

    def fit(self, parameters, config):
        calls = worked(self.app_context, f"train-{{config['round']}}")
        return [values * np.float32(1.1) + np.float32(calls / 7) for values in parameters], 10, {{}}

    def evaluate(self, parameters, config):
        return float(worked(self.app_context, f"evaluate-{{config['round']}}")), 4, {{}}


app = ClientApp(client_fn=lambda context: Client(context).to_client())
"""

OLDER_SERVER_APP = """
import numpy as np
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvgM


def server_fn(context):
    strategy = FedAvgM(
        initial_parameters=ndarrays_to_parameters([np.zeros((4, 3), np.float32)]),
        server_momentum=0.5,
        on_fit_config_fn=lambda number: {"round": number},
        on_evaluate_config_fn=lambda number: {"round": number},
    )
    config = ServerConfig(num_rounds=context.run_config["rounds"])
    return ServerAppComponents(strategy=strategy, config=config)


app = ServerApp(server_fn=server_fn)
"""


def scenario(place: Path, server_app: str, client_app: str) -> Path:
    (place / "signals").mkdir(parents=True)
    config = {"rounds": counting.ROUNDS, "signals": str(place / "signals")}
    edges = federations.honest(2)
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": config},
        "clusters": {"minimum": len(edges)},
        "client": {"maximumRestarts": 0},
    }
    files = federations.SimulationFiles(edges, spec, server_app, client_app)
    return files.write(place / "scenario")


async def fail_and_retry(place: Path, server_app: str, client_app: str, *, failures: int) -> dict[str, Any]:
    directory, broken = scenario(place, server_app, client_app), place / "signals/edge-1.broken"
    broken.touch()
    async with hubs.of_scenario(place, directory, retries_failed_trainings=True) as federation:
        for number in range(1, failures + 1):
            status = await federation.failed()
            (failure,) = (entry for entry in status["conditions"] if entry["type"] == "Failed")
            command = f"hanse trainings retry {federations.NAMESPACE}/{federations.NAME}"
            assert f"continue in round 3 with `{command}`" in failure["message"]
            assert status["model"]["round"] == 2
            if number == failures:
                broken.unlink()
            await federation.retry(number)
        status = await federation.completed()
    assert counting.calls(place / "signals", "edge-1") == counting.UNDISTURBED
    # The failure may have stopped the other client in its work, which it then repeats from the same state.
    assert list(dict.fromkeys(counting.calls(place / "signals", "edge-2"))) == counting.UNDISTURBED
    assert "Diverged" not in {entry["type"] for entry in status["conditions"]}
    return status


@pytest.mark.full
async def test_the_older_api_continues_also_after_a_retry_that_came_too_early(tmp_path: Path) -> None:
    reference = running.simulate(tmp_path, scenario(tmp_path / "whole", OLDER_SERVER_APP, OLDER_CLIENT_APP))
    assert reference.process.returncode == 0, reference.diagnostics()

    status = await fail_and_retry(tmp_path / "failing", OLDER_SERVER_APP, OLDER_CLIENT_APP, failures=2)

    assert status["model"]["sha256"] == reference.report["model"]["sha256"]
