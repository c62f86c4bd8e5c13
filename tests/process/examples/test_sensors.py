"""simulations/sensors and its guide: the errors, the predictor, and the shared scaler."""

from __future__ import annotations

import datetime as dt
import json
import re
import shutil
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

import hanse
from tests.process import running

pytestmark = [pytest.mark.torch, pytest.mark.process]

EXAMPLE = running.ROOT / "simulations" / "sensors"
GUIDE = (running.ROOT / "docs/guide/sensors.md").read_text("utf-8")
README = (EXAMPLE / "README.md").read_text("utf-8")
SITES = ("office", "machine", "servers", "road")


def read_hours(site: str) -> tuple[np.ndarray, int]:
    """Return a site's reading for each hour, with NaN for a missing one, and the first held-out hour."""
    rows = [
        line.split(",") for line in (EXAMPLE / "edges" / site / "readings.csv").read_text().split("\n")[1:-1]
    ]
    times = [dt.datetime.fromisoformat(time) for time, _ in rows]
    hours = [(time - times[0]) // dt.timedelta(hours=1) for time in times]
    series = np.full(hours[-1] + 1, np.nan)
    series[hours] = [float(value) for _, value in rows]
    return series, round(0.8 * len(series))


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A run of the example with its README's recipe for a scaler, which it writes into a file."""
    place = tmp_path_factory.mktemp("sensors")
    package = shutil.copytree(EXAMPLE, place / "example") / "app" / "forecast"
    *_, for_client, for_server = re.findall(r"```python\n(.*?)```", README, re.DOTALL)
    with (package / "client_app.py").open("a") as module:
        module.write(for_client)
    server = (package / "server_app.py").read_text()
    server = server.replace("    config = ", '    np.savetxt("scaler.txt", find_scaler(grid))\n    config = ')
    (package / "server_app.py").write_text(server + for_server)
    run = running.simulate(place, place / "example", "--set", "spec.clusters.minimum=4", as_installed=True)
    assert run.process.returncode == 0, run.diagnostics()
    return Path(run.report["results"])


@pytest.mark.parametrize("site", SITES)
def test_the_errors_are_those_of_the_latest_readings_and_of_the_guide(results: Path, site: str) -> None:
    weights = load_file(results / "model.safetensors")["change.weight"]
    series, cut_off = read_hours(site)
    errors = []
    for start in range(cut_off, len(series) - 5):
        past, future = series[start - 48 : start], series[start : start + 6]
        forecasts = past[-1] + weights @ (past - past.mean()), past[-1], series[start - 24 : start - 18]
        errors.append([np.abs(forecast - future).mean() for forecast in forecasts])
    complete = np.array(errors)[np.isfinite(errors).all(axis=1)]
    want = complete.mean(axis=0) / np.nanstd(series[:cut_off])

    card = json.loads((results / "card.json").read_text())
    measured = card["kept_metrics"]["Evaluate"]["clusters"][site]["metrics"]
    assert [measured[name] for name in ("mae-shared", "mae-last-value", "mae-last-day")] == pytest.approx(
        want, rel=1e-4
    )
    row = next(line for line in GUIDE.splitlines() if line.startswith(f"| `{site}`"))
    federated, _, _, *naive = map(float, re.findall(r"\d\.\d{3}", row))
    assert [federated, *naive] == pytest.approx(want, abs=0.01)


@pytest.mark.parametrize("site", SITES)
def test_each_site_serves_the_model_that_has_its_personal_error(results: Path, site: str) -> None:
    series, cut_off = read_hours(site)
    windows = np.array([series[start - 48 : start + 6] for start in range(cut_off, len(series) - 5)])
    windows = windows[np.isfinite(windows).all(axis=1)]
    forecasts = hanse.run(results).predict({"readings": windows[:, :48]}, edge=site)["forecast"]
    error = np.abs(forecasts - windows[:, 48:]).mean() / np.nanstd(series[:cut_off])

    personal = json.loads((results / "report.json").read_text())["personalState"]
    assert personal["clusters"][site]["mae"] == pytest.approx(error, rel=1e-4)
    row = next(line for line in GUIDE.splitlines() if line.startswith(f"| `{site}`"))
    assert float(re.findall(r"\d\.\d{3}", row)[1]) == pytest.approx(error, abs=0.01)


def test_the_shared_scaler_is_that_of_all_training_readings(results: Path) -> None:
    pooled = np.concatenate([series[:cut_off] for series, cut_off in map(read_hours, SITES)])
    assert np.loadtxt(results / "files/scaler.txt") == pytest.approx([np.nanmean(pooled), np.nanstd(pooled)])


def test_the_forecast_has_the_unit_of_the_request(results: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(EXAMPLE / "app")
    from forecast import serve

    predictor = serve.load(load_file(results / "model.safetensors"))
    fahrenheit = read_hours("office")[0][None, -48:]
    forecast = predictor({"readings": fahrenheit})["forecast"]
    assert predictor({"readings": (fahrenheit - 32) / 1.8})["forecast"] == pytest.approx(
        (forecast - 32) / 1.8
    )
    with pytest.raises(ValueError, match="a reading is missing"):
        predictor({"readings": fahrenheit * np.nan})
