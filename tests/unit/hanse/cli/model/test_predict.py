"""`hanse predict` with an app's own predictor: what it writes, and what it refuses."""

from __future__ import annotations

import csv
import io
import json
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest

from federation.analytics.reader import batches
from federation.models.stored_models import open_model
from federation.serving import server
from hanse.common.session.reporter import Reporter
from hanse.results import scored_files
from tests.fakes import saved_tables, stored_models, terminal
from tests.process import federations

PREDICTOR = """
import numpy as np

def load(arrays):
    print("loading")
    def predict(inputs):
        if (inputs["count"] == 13).any():
            raise ValueError("13 is unlucky")
        if (inputs["count"] == 14).any():
            raise KeyError("fourteen")
        total = inputs["Unit Price"] * inputs["count"]
        return {"total": total, "halves": np.stack([total / 2] * 2, 1), "echo": inputs["name"]}
    predict.inputs = {"Unit Price": "FP64", "count": COUNT, "name": "BYTES"}
    predict.usual = {"Unit Price": (0, 100)}
    return predict
"""


def store(place: Path, count: object = "INT32") -> None:
    (place / "app").mkdir(parents=True)
    (place / "app/pyproject.toml").write_text(
        federations.PYPROJECT + '[tool.hanse]\npredictor = "priced_rows:load"\n'
    )
    (place / "app/priced_rows.py").write_text(PREDICTOR.replace("COUNT", repr(count)))
    stored_models.store(place / "run", {"weights": np.zeros(1)}, app=place / "app")


@pytest.fixture(autouse=True)
def _place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    store(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(batches, "_BATCH_CELLS", 1)
    monkeypatch.setattr(batches, "_MIN_BATCH_ROWS", 3)
    yield
    sys.modules.pop("priced_rows", None)


def predict(*lines: str, exit_code: int = 0) -> tuple[list[dict[str, str]], str]:
    Path("rows.csv").write_text("\n".join(lines) + "\n")
    result = terminal.hanse("predict", "run", "rows.csv")
    assert result.exit_code == exit_code, result.output
    return list(csv.DictReader(io.StringIO(result.stdout))), result.stderr


def test_a_bad_row_has_its_cause_and_costs_no_other_row_its_answer() -> None:
    good = ["a,1.5,2"] * 4
    bad = ["b,cheap,1", "c,1,1.5", "d,1,", "e,1,13", "f,1,14", "g,1,2,3"]
    rows, notes = predict("name,unit price,count", *good, ",,", " , ,", *good, *bad, "h,900,1", exit_code=1)
    assert [row["total"] for row in rows] == ["3.0"] * 8 + [""] * 6 + ["900.0"]
    assert [row["error"].partition(";")[0] for row in rows[8:]] == [
        'Unit Price "cheap" is not a number',
        "count 1.5 is not a value of INT32",
        "count is missing",
        "13 is unlucky",
        "the predictor failed with KeyError: 'fourteen'",
        "4 values for 3 columns",
        "",
    ]
    assert rows[13]["count"] == "2,3"
    assert rows[-1]["warning"].startswith("Unit Price 900 is far from the usual values")
    assert "row 9: Unit Price" in notes
    assert "predicted 9 of 15 rows, 1 of them with a warning" in notes


def test_cells_keep_their_spelling_and_none_is_a_formula() -> None:
    (row,), _ = predict("Name;UNIT PRICE;count;=x;total;error", "=1+1;-2,5;007;-A1;@a;-3")
    assert row == {
        **{
            "Name": "'=1+1",
            "UNIT PRICE": "-2,5",
            "count": "007",
            "'=x": "'-A1",
            "total": "'@a",
            "error": "-3",
        },
        **{"predicted total": "-17.5", "halves[0]": "-8.75", "halves[1]": "-8.75", "echo": "'=1+1"},
        **{"warning": "", "error_": ""},
    }


def test_a_later_part_decides_a_decimal_mark_and_totals_are_left_out() -> None:
    rows, notes = predict("Prices", "name;unit price;count", *["a;1.250;1"] * 7, "b;3,5;1", "Total;8753,5;8")
    assert [row["total"] for row in rows] == ["1250.0"] * 7 + ["3.5"]
    assert "totals at the end are not used" in notes


def test_a_workbook_is_written_to_a_file() -> None:
    saved_tables.write_workbook(
        Path("rows.xlsx"), {"One": [["name", "unit price", "count"], ["a", 1.125, 2]]}
    )
    result = terminal.hanse("predict", "run", "rows.xlsx", "--to", "out.csv", "-o", "json")
    assert json.loads(result.stdout) == {"path": "out.csv", "rows": 1, "warnings": 0, "errors": 0}
    assert Path("out.csv").read_text().splitlines()[1] == "a,1.125,2,2.25,1.125,1.125,a,,"


@pytest.mark.parametrize(
    ("content", "arguments", "why"),
    [
        ("name,count\na,1", "run rows.csv --to out.csv", "no column for the model's inputs Unit Price"),
        ("name,unit price,count", "run rows.csv --to out.csv", "has a header and no row"),
        ("name,unit price,count\na,1,13", "run rows.csv --to out.csv", "row 1: 13 is unlucky"),
        ('name,unit price,count\n"a,1,1\n', "run rows.csv --to out.csv", "a quote is not closed"),
        ("", "run rows.csv --to rows.csv", "would replace the table itself"),
        ("", "run other.csv", "other.csv is not a file"),
        ("", "run rows.csv --to no/out.csv", "there is no directory no"),
        ("", "wide/run rows.csv", 'its input "count" has the shape [-1, 2]'),
    ],
)
def test_a_refusal_leaves_the_earlier_result(content: str, arguments: str, why: str) -> None:
    store(Path("wide"), ("INT32", [-1, 2]))
    Path("rows.csv").write_text(content)
    Path("out.csv").write_text("earlier")
    result = terminal.hanse("predict", *arguments.split())
    assert (result.exit_code, why in " ".join(result.output.split())) == (2, True), result.output
    assert Path("out.csv").read_text() == "earlier"


@pytest.mark.promise("The result of `hanse predict` is private, and git ignores it")
def test_a_new_result_is_private_and_ignored_and_an_existing_one_keeps_its_mode() -> None:
    subprocess.run(["git", "init", "-q"], check=True)
    Path("rows.csv").write_text("name,unit price,count\na,1,2\n")
    scored = Path("app/scored [1].csv")
    assert terminal.hanse("predict", "run", "rows.csv", "--to", scored).exit_code == 0
    assert stat.S_IMODE(scored.stat().st_mode) == 0o600
    scored.chmod(0o640)
    assert terminal.hanse("predict", "run", "rows.csv", "--to", scored).exit_code == 0
    assert stat.S_IMODE(scored.stat().st_mode) == 0o640
    untracked = subprocess.check_output(["git", "status", "--porcelain", "-uall"], text=True)
    assert "rows.csv" in untracked and "scored" not in untracked


@pytest.mark.slow
@pytest.mark.parametrize("name", ["SIGTERM", "SIGKILL"])
def test_a_signal_leaves_no_rows_behind(name: str) -> None:
    stopping = f"import os, signal, time; os.kill(os.getpid(), signal.{name}); time.sleep(600)"
    source = Path("app/priced_rows.py")
    source.write_text(source.read_text().replace('raise ValueError("13 is unlucky")', stopping))
    Path("rows.csv").write_text("name,unit price,count\na,1,13\n")
    Path("results").mkdir()
    Path("results/scored.csv").write_text("earlier")
    command = ["predict", "run", "rows.csv", "--app", "app", "--to", "results/scored.csv"]
    ended = subprocess.run([sys.executable, "-m", "hanse.cli.main", *command], capture_output=True)
    assert ended.returncode == (-9 if name == "SIGKILL" else 130), ended.stderr
    assert {file.name: file.read_text() for file in Path("results").iterdir()} == {"scored.csv": "earlier"}


def test_a_stream_that_takes_a_few_bytes_at_a_time_gets_all_rows() -> None:
    class Slow(io.BytesIO):
        def write(self, data: memoryview) -> int:
            return super().write(data[:7])

    Path("rows.csv").write_text("name,unit price,count\n" + "a,1.5,2\n" * 5)
    model, stream = server.load(open_model(Path("run")), Path("app")), Slow()
    scored_files.write(model.predictor, Path("rows.csv"), stream, Reporter())
    assert stream.getvalue().decode().splitlines()[1:] == ["a,1.5,2,3.0,1.5,1.5,a,,"] * 5


@pytest.mark.slow
def test_output_that_is_appended_to_the_table_is_refused() -> None:
    Path("rows.csv").write_text(table := "name,unit price,count\na,1.5,2\n")
    with Path("rows.csv").open("a") as output:
        command = [sys.executable, "-m", "hanse.cli.main", "predict", "run", "rows.csv"]
        ended = subprocess.run(command, stdout=output, stderr=subprocess.PIPE, text=True, check=False)
    assert (ended.returncode, Path("rows.csv").read_text()) == (2, table)
    assert "would be written into rows.csv" in ended.stderr
