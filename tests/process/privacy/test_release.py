"""Federations of processes whose owners have rules with `release`."""

import json
import os
import shutil
import signal
from pathlib import Path

import pytest
import yaml
from typer import testing

from federation.models import round_history
from hanse.cli import root
from tests.fakes import waiting
from tests.process import counting, hubs, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

RELEASES = {
    "cleveland": {"arrays": ["weights", "bias"], "clipNorm": "1", "roundTo": "0.001"},
    "budapest": {"arrays": ["weights"], "metrics": "Never"},
    "zurich": {"arrays": ["*"]},
}


def test_edges_with_different_rules_train_together_and_an_error_stays_at_its_edge(tmp_path: Path) -> None:
    example = shutil.copytree(running.ROOT / "simulations" / "hospitals", tmp_path / "hospitals")
    for edge, release in RELEASES.items():
        file = example / "edges" / edge / "policy.yaml"
        policy = yaml.safe_load(file.read_text())
        policy["spec"]["rules"][0]["release"] = release | {"replyIntervalSeconds": 1}
        file.write_text(yaml.safe_dump(policy))
    training, app = example / "training.yaml", example / "app" / "heart" / "client_app.py"
    with_dropouts = training.read_text().replace("  round:\n", '  round:\n    minimumFraction: "0.5"\n')
    training.write_text(with_dropouts.replace("rounds: 20", "rounds: 4"))
    fault = "    if 'zurich.csv' in path:\n        raise ValueError('lovelace'.upper())\n"
    app.write_text(app.read_text().replace("    train, held_out =", fault + "    train, held_out ="))

    run = running.simulate(tmp_path, example)

    assert run.process.returncode == 0, run.diagnostics()
    results = Path(run.report["results"])
    first, *_, last = round_history.read((results / round_history.FILE).read_text().splitlines())
    assert last.phases["Evaluate"].metrics["accuracy"] > 0.7
    for record, measuring in ((first, {"long-beach"}), (last, {"long-beach", "cleveland"})):
        assert {
            name for name, reply in record.phases["Evaluate"].clusters.items() if reply.metrics
        } == measuring
    replies = last.phases["Train"].clusters
    assert replies["cleveland"].filters == ("arrays", "clipNorm", "roundTo", "metrics")
    assert (replies["cleveland"].examples, replies["long-beach"].filters) == (303, ())
    assert replies["zurich"].outcome == "ReplyStopped"
    assert replies["zurich"].message.startswith("the gate stopped the reply: the app failed")
    knowing = {
        file.name for file in results.rglob("*") if file.is_file() and b"LOVELACE" in file.read_bytes()
    }
    assert knowing == {"zurich.client.log"}
    table = testing.CliRunner().invoke(root.app, ["trainings", "rounds", str(results)]).output
    assert "cleveland passed the filters arrays, clipNorm, roundTo, metrics" in table
    for text in (table, run.report["message"]):
        assert "At budapest, the egress policy withholds all metrics." in text


async def test_a_new_release_and_killed_processes_change_no_allowed_value(tmp_path: Path) -> None:
    undisturbed, disturbed = tmp_path / "undisturbed", tmp_path / "disturbed"
    undisturbed.mkdir()
    disturbed.mkdir()
    async with hubs.federation(undisturbed, 4, minimum=2) as federation:
        reference = await federation.completed()
    async with hubs.federation(disturbed, 4, ("edge-1.train-2", "edge-1.train-3"), minimum=2) as federation:
        await federation.at_work()
        federation.rule("edge-1", release={"arrays": ["*"], "replyIntervalSeconds": 1})
        routes = disturbed / "edge-1-state" / "gate" / "routes"
        await waiting.until_async(lambda: list(routes.glob("*/spool")))
        (federation.signals / "edge-1.train-2").unlink()
        await waiting.until_async(lambda: "train-3" in (federation.signals / "edge-1.calls").read_text())
        lines = [line for log in disturbed.glob("logs/edge-1*") for line in log.read_text().splitlines()]
        (gate_pid,) = (json.loads(line)["pid"] for line in lines if '"gate started"' in line)
        os.kill(gate_pid, signal.SIGKILL)
        federation.kill_aggregator()
        (federation.signals / "edge-1.train-3").unlink()
        status = await federation.completed()
        await waiting.until_async(lambda: not any(routes.iterdir()))
    assert status["model"]["sha256"] == reference["model"]["sha256"]
    counting.assert_no_call_repeated(federation.signals)


async def test_a_round_goes_on_when_the_owner_removes_a_release_or_adds_it_again(tmp_path: Path) -> None:
    """The gate has confirmed message and reply of round 2, so neither hub nor client sends them again."""
    holds = ("edge-1.train-1", "edge-1.train-2", "edge-1.train-3", "edge-1.train-4")
    async with hubs.federation(tmp_path, 4, holds, minimum=2) as federation:
        routes = tmp_path / "edge-1-state" / "gate" / "routes"

        async def change_in(number: int, **rule: object) -> None:
            calls = federation.signals / "edge-1.calls"
            await waiting.until_async(lambda: calls.exists() and f"train-{number}" in calls.read_text())
            federation.rule("edge-1", **rule)

        async def filter_from(number: int, seconds: int) -> None:
            await change_in(number, release={"arrays": ["*"], "replyIntervalSeconds": seconds})
            await waiting.until_async(
                lambda: any(
                    f'"replyIntervalSeconds":{seconds}' in path.read_text()
                    for path in routes.glob("*/last-filtered-route.json")
                )
            )
            (federation.signals / f"edge-1.train-{number}").unlink()

        await filter_from(1, seconds=0)
        await filter_from(2, seconds=3600)
        await waiting.until_async(lambda: list(routes.glob("*/spool/*.reply")))
        federation.rule("edge-1")
        await filter_from(3, seconds=0)
        await change_in(4)  # while the app works
        (federation.signals / "edge-1.train-4").unlink()
        await federation.completed()
    counting.assert_no_call_repeated(federation.signals)


async def test_rules_that_change_while_replies_wait_lose_no_round(tmp_path: Path) -> None:
    holds = tuple(f"edge-1.train-{number}" for number in (1, 2, 3, 4))
    async with hubs.federation(tmp_path, 4, holds, minimum=2, retries_failed_trainings=True) as federation:
        routes = tmp_path / "edge-1-state" / "gate" / "routes"

        async def filter_in(number: int, seconds: int) -> None:
            calls = federation.signals / "edge-1.calls"
            await waiting.until_async(lambda: calls.exists() and f"train-{number}" in calls.read_text())
            federation.rule("edge-1", release={"arrays": ["*"], "replyIntervalSeconds": seconds})
            await waiting.until_async(
                lambda: any(
                    f'"replyIntervalSeconds":{seconds}' in path.read_text()
                    for path in routes.glob("*/last-filtered-route.json")
                )
            )
            (federation.signals / holds[number - 1]).unlink()

        async def change_after(number: int, **release: object) -> None:
            await filter_in(number, seconds=3600)
            await waiting.until_async(lambda: list(routes.glob("*/spool/*.reply")))
            federation.rule(
                "edge-1", name="renamed", release={"arrays": ["*"], "replyIntervalSeconds": 0} | release
            )

        await filter_in(1, seconds=0)
        await change_after(2)
        await change_after(3, metricDecimals=6)
        await change_after(4, minimumExamples=1)  # the gate no longer has the app's own count
        failed = await federation.failed()
        assert failed["round"]["current"] == 4 and "changed the rule" in json.dumps(failed["conditions"])
        assert counting.calls(federation.signals, "edge-1") == counting.UNDISTURBED[:-1]
        assert "hanse trainings retry" in json.dumps(failed["conditions"])
        await federation.retry(1)
        completed = await federation.completed()
    assert counting.calls(federation.signals, "edge-1")[-2:] == [("train-4", 7), ("evaluate-4", 8)]
    assert "may have done that step twice" in json.dumps(completed["conditions"])
