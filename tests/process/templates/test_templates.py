"""The templates of `hanse new` train on tables that they have never seen, without a change of their code."""

from __future__ import annotations

import base64
import json
import random
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import arro3.core
import arro3.io
import pytest
from typer import testing

from hanse.cli import root
from tests.fakes import saved_tables
from tests.process import running
from tests.process.templates.predictor_calls import ASK

pytestmark = [pytest.mark.torch, pytest.mark.process]
FRUITS = {"apple": (150, "Red"), "lemon": (150, "yellow"), "melon": (900, "yellow")}


def write_table(path: Path, kinds: list[str], *, lacks_a_weight: bool = True) -> None:
    """Write 60 rows, as Parquet or as a German spreadsheet saves them."""
    generator, rows = random.Random(path.name), []
    for number in range(60):
        kind = kinds[number % len(kinds)]
        grams = None if lacks_a_weight and number == 7 else round(generator.gauss(FRUITS[kind][0], 20), 1)
        rows.append((f"picker{number}", grams, FRUITS[kind][1], kind))
    header = ("Picker", "Grams", "Colour", "Fruit")
    path.parent.mkdir(exist_ok=True)
    if path.suffix == ".parquet":
        text, real = arro3.core.DataType.string(), arro3.core.DataType.float64()
        columns = zip(header, zip(*rows, strict=True), strict=True)
        arrays = {
            name: arro3.core.Array(list(values), real if name == "Grams" else text)
            for name, values in columns
        }
        arro3.io.write_parquet(arro3.core.Table.from_pydict(arrays), path)
    else:
        lines = (";".join(str(value or "").replace(".", ",") for value in row) for row in (header, *rows))
        path.write_text("\r\n".join(lines), "utf-8-sig")


@pytest.mark.parametrize("template", ["sklearn", "torch", "xgboost"])
def test_a_template_learns_other_tables(tmp_path: Path, template: str) -> None:
    """One edge has two files, and another lacks a class. The hub has a test set."""
    study = tmp_path / "study"
    assert testing.CliRunner().invoke(root.app, ["new", str(study), "--template", template]).exit_code == 0
    for example in study.rglob("data.csv"):
        example.unlink()
    for name in ("north/data/may.csv", "north/data/june.csv", "south/data/all.parquet", "../test/hub.csv"):
        write_table(study / "edges" / name, list(FRUITS))
    # Here the weight gives the fruit. A melon with the usual weight would keep this edge out of sklearn.
    write_table(study / "edges/west/data/west.csv", ["lemon", "melon"], lacks_a_weight=False)

    settings = ("--set", "spec.server.data.path=test", "--set", "person=none")  # each picker is in two files
    run = running.simulate(tmp_path, study, *settings, module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    results = Path(run.report["results"])
    card = json.loads((results / "card.json").read_text())
    rows = {"north": 120, "south": 60, "west": 60}
    assert card["examples"].keys() == rows.keys()
    assert all(0.6 * rows[edge] < trained < rows[edge] for edge, trained in card["examples"].items())
    on_hub = card["kept_metrics"]["ServerEvaluate"]["metrics"]
    assert (on_hub["confusion/melon/melon"], on_hub["recall/apple"]) == (20, 1)
    assert b"picker" not in (results / "model.safetensors").read_bytes()
    rows = json.dumps([{"grams": grams, "colour": colour} for grams, colour in FRUITS.values()])
    answer = subprocess.check_output([sys.executable, "-c", ASK, results, rows], cwd=tmp_path)
    assert [row["fruit"] for row in json.loads(answer)] == list(FRUITS)


@pytest.mark.parametrize("template", ["sklearn", "torch", "xgboost"])
def test_a_template_learns_a_number_from_a_workbook(tmp_path: Path, template: str) -> None:
    generator = random.Random(1)
    rows = [(generator.randint(50, 110), generator.choice(["day", "night"])) for _ in range(300)]
    costs = [[f"{kg} kg", shift, 20 * kg + 500 * (shift == "night")] for kg, shift in rows]
    table = saved_tables.write_workbook(tmp_path / "a.xlsx", {"One": [["Weight", "Shift", "Cost"], *costs]})
    words = ["new", str(tmp_path / "study"), "--template", template, "--partition", str(table)]
    assert "by regression" in testing.CliRunner().invoke(root.app, words).stdout

    run = running.simulate(tmp_path, tmp_path / "study", module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["metrics"][-1]["values"]["r2"] > 0.9
    question = json.dumps([{"weight": 80, "shift": "night"}])
    answer = subprocess.check_output(
        [sys.executable, "-c", ASK, run.report["results"], question], cwd=tmp_path
    )
    assert json.loads(answer)[0]["cost"] == pytest.approx(2100, rel=0.1)


@pytest.mark.timeout(900)
def test_the_template_for_images_learns_shapes_and_answers(tmp_path: Path) -> None:
    """It fetches timm and the pretrained network. One edge lacks a class, and has a damaged file."""
    study, runner = tmp_path / "study", testing.CliRunner()
    assert runner.invoke(root.app, ["new", str(study), "--template", "images"]).exit_code == 0
    rings = (study / "edges/west/data/ring").rename(tmp_path / "rings")
    (study / "edges/west/data/disc/cut.png").write_bytes((rings / "00.png").read_bytes()[:200])
    locking = runner.invoke(root.app, ["app", "lock", str(study / "app")])
    assert locking.exit_code == 0, locking.output

    refused = running.simulate(tmp_path, study, module="hanse.cli.main")
    assert "`skip-unreadable: true`" in json.dumps(refused.report), refused.diagnostics()

    run = running.simulate(tmp_path, study, "--set", "skip-unreadable=true", module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["metrics"][-1]["values"]["accuracy"] > 0.9
    card = json.loads((Path(run.report["results"]) / "card.json").read_text())
    (unused,) = (entry for entry in card["data_use"]["files"] if not entry["used"])
    assert (unused["clusters"], unused["reason"]) == (["west"], "damaged, or too large to open")
    question = json.dumps([{"image": base64.b64encode((rings / "01.png").read_bytes()).decode()}])
    command = [sys.executable, "-m", "hanse.cli.main", "serve", run.report["results"], "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        try:
            url = next(filter(None, (re.search(r"http://\S+/infer", line) for line in server.stdout)))[0]
            with urllib.request.urlopen(url, question.encode(), timeout=120) as answer:
                assert json.load(answer)[0]["class"] == "ring"
        finally:
            server.terminate()
