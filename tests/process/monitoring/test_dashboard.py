"""The Grafana dashboard's queries, asked of a real Prometheus that scrapes a federation."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
import yaml

from tests.fakes import ports, waiting
from tests.process import running
from tests.unit.manifests import monitoring_files
from tools import debian

pytestmark = [pytest.mark.process, pytest.mark.full]

ROUNDS = 5000
"""As many as the hospitals' policies allow. The test ends the run when all panels have data."""


def series(address: str, expression: str) -> list[object]:
    """Return what Prometheus answers now; nothing while it starts."""
    query = urllib.parse.urlencode({"query": expression})
    try:
        with urllib.request.urlopen(f"http://{address}/api/v1/query?{query}") as answer:
            result: list[object] = json.load(answer)["data"]["result"]
            return result
    except urllib.error.URLError as error:
        if isinstance(error, urllib.error.HTTPError) and error.code == 400:
            raise
        return []


def test_each_panel_has_data(tmp_path: Path) -> None:
    """Four hospitals train, and no panel of the dashboard is empty."""
    metrics_port, own_port = ports.reserve(), ports.reserve()
    targets = [{"targets": [f"127.0.0.1:{metrics_port}"]}]
    jobs = [{"job_name": "hanse", "scrape_interval": "1s", "static_configs": targets}]
    (tmp_path / "prometheus.yml").write_text(yaml.safe_dump({"scrape_configs": jobs}))
    address = f"127.0.0.1:{own_port}"
    prometheus = [
        debian.program("prometheus", "prometheus"), "--config.file=prometheus.yml",
        "--storage.tsdb.path=data", f"--web.listen-address={address}",
    ]  # fmt: skip
    hospitals = running.ROOT / "simulations" / "hospitals"
    simulation = [
        sys.executable, "-m", "hanse.cli.main", "simulate", str(hospitals),
        "--metrics-port", str(metrics_port), "--set", f"spec.app.runConfig.num-server-rounds={ROUNDS}",
    ]  # fmt: skip
    empty = monitoring_files.panel_expressions()
    assert len(empty) > 15

    def all_have_data() -> bool:
        for panel in [panel for panel, expression in empty.items() if series(address, expression)]:
            del empty[panel]
        return not empty or federation.poll() is not None

    log = (tmp_path / "log").open("w")
    with (
        log,
        subprocess.Popen(prometheus, cwd=tmp_path, stdout=log, stderr=log) as server,
        subprocess.Popen(simulation, cwd=tmp_path, stdout=log, stderr=log) as federation,
    ):
        try:
            waiting.until(all_have_data, lambda: f"without data: {empty}")
        finally:
            federation.send_signal(signal.SIGINT)
            federation.wait()
            server.terminate()
    assert not empty, (tmp_path / "log").read_text()[-2000:]
