"""The alerts, judged by promtool with the metrics of a real training."""

from __future__ import annotations

import collections
import contextlib
import json
import signal
import time
import urllib.request
from pathlib import Path

import pytest

from tests.fakes import ports
from tests.process import running
from tests.unit.manifests import monitoring_files

pytestmark = [pytest.mark.process, pytest.mark.full]

ROUNDS = 150
"""The example has converged long before."""
MINUTES_OF_A_ROUND = 4

Scrape = dict[str, float]


def scrape(port: int) -> Scrape:
    """Return the values by series; nothing while the hub starts."""
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as answer:
        lines = [line.rpartition(" ") for line in answer.read().decode().splitlines() if line[0] != "#"]
        return {series: float(value) for series, _, value in lines}
    return {}


def scrapes_by_round(place: Path, edges: int) -> dict[int, Scrape]:
    port = ports.reserve()
    settings = ("--set", "spec.clusters.minimum=2", "--set", "spec.app.runConfig.num-server-rounds=5000")
    hospitals = running.ROOT / "simulations" / "hospitals"
    run = running.Run(place, "simulate", hospitals, "--edges", edges, "--metrics-port", port, *settings)
    scrapes: dict[int, Scrape] = {}

    def has_converged() -> bool:
        values = scrape(port)
        number = int(values.get('hanse_round{training="cardiology/hospitals"}', 0))
        if number:
            scrapes[number] = values
        return number >= ROUNDS

    try:
        run.until(has_converged, f"round {ROUNDS}")
        run.signal(signal.SIGINT)
        run.wait()
    finally:
        run.end()
    return scrapes


def slow_series(scrapes: dict[int, Scrape]) -> dict[str, list[str]]:
    """Return a value for each minute of a slower training. The hub renews its certificates meanwhile."""
    names = {series for values in scrapes.values() for series in values}
    values_by_series, current, now = collections.defaultdict(list), scrapes[min(scrapes)], time.time()
    for minute in range(ROUNDS * MINUTES_OF_A_ROUND):
        current = scrapes.get(minute // MINUTES_OF_A_ROUND + 1, current)
        for series in names:
            shift = 60 * minute - now if "_timestamp_seconds" in series else 0
            values_by_series[series].append(f"{current[series] + shift:f}" if series in current else "_")
    return values_by_series


@pytest.mark.promise("No alert fires during a long, healthy training")
@pytest.mark.parametrize("edges", [2, 4])
def test_no_alert_fires_in_ten_hours_of_the_example(tmp_path: Path, edges: int) -> None:
    series = slow_series(scrapes_by_round(tmp_path, edges))
    drifts = [float(values[-1]) for name, values in series.items() if name.startswith("hanse_cluster_drift")]
    assert len(drifts) == edges
    assert max(drifts) > 1.5, "the updates cancel"
    series["hanse_leader"] = ["1x600"]  # a simulation elects none
    (tmp_path / "rules.yaml").write_text(json.dumps(monitoring_files.rule_groups()))
    fired = 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[10h]))'
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": " ".join(values)} for name, values in series.items()],
        "promql_expr_test": [{"expr": fired, "eval_time": "599m", "exp_samples": []}],
    }
    tested = monitoring_files.promtool(tmp_path, "test", {"rule_files": ["rules.yaml"], "tests": [case]})
    assert tested.returncode == 0, tested.stdout + tested.stderr
