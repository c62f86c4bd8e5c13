"""`hanse new --partition` and its function."""

import json
import re
from pathlib import Path

import numpy as np
import pytest
from arro3 import core, io
from hypothesis import given
from hypothesis import strategies as st
from typer import testing

import hanse
from federation.trust import identity
from hanse.apps.partitions import schemes
from hanse.cli.root import app
from hanse.simulation.local import scenario
from tests.fakes import parquet_samples, saved_tables

HEADER = "Id,Town,Class"
ROWS = [f"{number:03},{('Zürich', 'ZÜRICH', '../Bern', '')[number % 4]},{number % 3}" for number in range(60)]


@pytest.fixture(autouse=True)
def _table(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("people.csv").write_text("\n".join([HEADER, *ROWS]))


def parts(directory: Path) -> dict[str, list[str]]:
    return {file.parts[-3]: file.read_text().splitlines()[1:] for file in directory.glob("edges/*/data/*")}


def test_each_row_is_at_one_edge_and_the_seed_decides_where() -> None:
    words = ["new", "--partition", "people.csv", "--sites", "12", "--template", "xgboost", "-o", "json"]
    assert list(json.loads(testing.CliRunner().invoke(app, words).stdout)["rows"].values()) == [5] * 12

    divided = parts(Path("people"))
    assert sorted(row for rows in divided.values() for row in rows) == ROWS
    assert Path("people/edges/edge-01/data/data.csv").read_text().startswith(f"{HEADER}\n")
    assert "xgboost" in Path("people/app/pyproject.toml").read_text()
    assert parts(hanse.new("same", partition="people.csv", edges=12)) == divided
    assert parts(hanse.new("other", partition="people.csv", edges=12, seed=1)) != divided


def test_the_values_of_a_column_become_edges_and_the_model_ignores_it() -> None:
    study = hanse.new("study", partition="people.csv", by="town")

    assert {edge: len(rows) for edge, rows in parts(study).items()} == {
        "zurich": 30,
        "bern": 15,
        "unknown": 15,
    }
    assert scenario.read(study).training.spec.app.run_config == {
        "positive-probability": True,
        "num-server-rounds": 20,
        "label": "class",
        "task": "classification",
        "ignore": "town,id",
        "person": "",
    }
    grouped = parts(hanse.new("grouped", partition="people.csv", by="town", edges=2))
    assert parts(study)["zurich"] in grouped.values()


def test_a_spreadsheet_gives_plain_parts_whose_numbers_need_no_other_rows(
    capsys: pytest.CaptureFixture[str],
) -> None:
    text = "Export of May\r\n\r\ntown;size;rooms\r\nBern;1,250;2\r\nGenève;2,5;3\r\nTotal;3,75;5\r\n"
    Path("saved.csv").write_bytes(text.encode())
    assert parts(hanse.new("study", partition="saved.csv", by="town")) == {
        "bern": ["Bern,1.25,2"],
        "geneve": ["Genève,2.5,3"],
    }
    assert "saved.csv: totals at the end are not used" in capsys.readouterr().err


def test_parquet_keeps_its_types() -> None:
    table = core.Table.from_pydict({"Size": core.Array.from_numpy(np.arange(9, dtype=np.float32))})
    io.write_parquet(table, "sizes.parquet", max_row_group_size=2)

    files = hanse.new("study", partition="sizes.parquet").glob("edges/*/data/data.parquet")

    sizes = np.concatenate([io.read_parquet(file).read_all()["Size"].to_numpy() for file in files])
    assert (sizes.dtype, sorted(sizes)) == (np.float32, list(range(9)))


@pytest.mark.parametrize("write", parquet_samples.DIVISIBLE)
def test_parquet_parts_have_the_values_and_types_of_unusual_columns(write) -> None:
    source = write(Path("t.parquet"))
    files = hanse.new("study", partition="t.parquet", time="none").glob("edges/*/data/data.parquet")
    assert parquet_samples.read_parts(files).equals(source)


@pytest.mark.parametrize(("write", "message"), parquet_samples.REFUSED)
def test_a_parquet_column_that_would_change_is_refused(write, message: str) -> None:
    write(Path("t.parquet"))
    with pytest.raises(hanse.Error, match=message):
        hanse.new("study", partition="t.parquet", time="none")


@pytest.mark.parametrize("alpha", [0.1, 1.0, 10.0])
def test_the_shares_of_a_class_have_the_variance_of_a_dirichlet_distribution(alpha: float) -> None:
    classes = np.repeat(np.arange(400), 500)
    _, owners = schemes.assign(schemes.Scheme(5, dirichlet=alpha), classes, list(map(str, range(400))))
    shares = np.bincount(classes * 5 + owners, minlength=2000) / 500
    assert shares.var() == pytest.approx(0.2 * 0.8 / (5 * alpha + 1), rel=0.15)


@given(st.integers(2, 50), st.integers(50, 900), st.sampled_from([0.01, 0.5, 1e6]), st.integers(0, 2**32 - 1))
def test_no_edge_is_left_without_rows(edges: int, rows: int, alpha: float, seed: int) -> None:
    _, owners = schemes.assign(schemes.Scheme(edges, dirichlet=alpha, seed=seed), np.arange(rows) % 2, "ab")
    assert np.bincount(owners, minlength=edges).min() >= min(10, rows // edges)


@given(st.lists(st.text(max_size=80)))
def test_any_values_give_different_names_of_clusters(values: list[str]) -> None:
    assert len(set(filter(identity.is_label, schemes.edge_names(values)))) == len(values)


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ({"edges": 61}, "the table has 60"),
        ({"edges": 10**9}, "2 to 1,000"),
        ({"by": "city"}, "it has id, town"),
        ({"by": "town", "dirichlet": 1}, "pass only one of them"),
        ({"dirichlet": float("nan")}, "very skewed"),
        ({"dirichlet": 1, "label": "id"}, "60 different values"),
        ({"partition": "absent.csv"}, "no such file"),
        ({"partition": None, "edges": 5}, "add --partition"),
    ],
)
def test_a_refusal_leaves_nothing(options: dict[str, object], sentence: str) -> None:
    with pytest.raises(hanse.Error, match=sentence):
        hanse.new("study", **{"partition": "people.csv"} | options)
    assert not Path("study").exists()


def test_a_workbook_with_a_numeric_label_becomes_a_regression_and_the_guesses_are_named() -> None:
    rows = [[f"{day}/02/2024", f"0{day % 9 + 1}/03/1980", 100.5 + day] for day in range(1, 21)]
    sheets = {"Costs": [["Seen", "Born", "Cost"], *rows, ["Total", None, 2220]], "About": [["Made up"]]}
    saved_tables.write_workbook(Path("costs.xlsx"), sheets)

    output = testing.CliRunner().invoke(app, ["new", "--partition", "costs.xlsx", "--time", "none"]).stdout

    for text in (
        "predicts 'cost' by regression",
        "its largest sheet, Costs, is read, and 1 other sheet is not used",
        "totals at the end are not used",
        "column seen: dates are read with the day first",
        "column born is listed in ignore: a date such as",
    ):
        assert text in output
    settings = scenario.read(Path("costs")).training.spec.app.run_config
    assert (settings["task"], settings["ignore"]) == ("regression", "born")
    assert min(row for rows in parts(Path("costs")).values() for row in rows) == "2024-02-01,02/03/1980,101.5"


def test_a_label_that_no_template_can_predict_is_refused_at_once() -> None:
    Path("names.csv").write_text("age,name\n" + "".join(f"{age},person {age}\n" for age in range(60)))
    with pytest.raises(hanse.Error, match=r"name has more than 50 different values.*--label"):
        hanse.new("study", partition="names.csv")


def test_a_category_of_booleans_is_divided() -> None:
    columns = {"size": core.Array.from_numpy(np.arange(9)), "ill": core.Array.from_numpy(np.arange(9) < 4)}
    saved_tables.write_categories(Path("ill.parquet"), columns, ["ill"])

    files = hanse.new("study", partition="ill.parquet").glob("edges/*/data/data.parquet")

    assert sum(sum(io.read_parquet(file).read_all()["ill"].to_pylist()) for file in files) == 4


@pytest.mark.parametrize("options", [{"person": "Patient"}, {"by": "patient", "edges": 3}])
def test_a_persons_rows_stay_at_one_edge_and_the_training_names_the_column(options: dict) -> None:
    Path("visits.csv").write_text(
        "patient,pulse,ill\n" + "".join(f"P{n % 30},{n % 7},{n % 2}\n" for n in range(90))
    )

    study = hanse.new("study", partition="visits.csv", **options)

    assert [len({row.partition(",")[0] for row in rows}) for rows in parts(study).values()] == [10] * 3
    assert scenario.read(study).training.spec.app.run_config["person"] == "patient"


def test_an_id_that_repeats_becomes_the_person(capsys: pytest.CaptureFixture[str]) -> None:
    Path("visits.csv").write_text(
        "id,pulse,ill\n" + "".join(f"{n % 30},{n % 7},{n % 2}\n" for n in range(90))
    )
    study = hanse.new("study", partition="visits.csv")
    assert "person is set to id" in capsys.readouterr().err
    assert scenario.read(study).training.spec.app.run_config["person"] == "id"


def test_the_sites_of_a_study_get_whole_persons() -> None:
    rows = "".join(f"{n % 30},{n % 7},{n % 2}\n" for n in range(90))
    Path("visits.csv").write_text(f"patient_id,pulse,ill\n{rows}")
    study = hanse.new("study", partition="visits.csv", formula="pulse ~ ill", family="gaussian")
    patients = [{row.partition(",")[0] for row in rows} for rows in parts(study).values()]
    assert (len(patients), sum(map(len, patients))) == (3, 30)


@pytest.mark.parametrize("name", ["pat_nr", "patientennummer", "usubjid"])
def test_a_patients_number_is_the_person_and_not_their_street(capsys, name: str) -> None:
    rows = (f"Ringweg {n % 28},{7000 + n % 30},{n % 7},{n % 2}\n" for n in range(180))
    Path("visits.csv").write_text(f"street,{name},pulse,ill\n" + "".join(rows))
    study = hanse.new("study", partition="visits.csv")
    notes = capsys.readouterr().err
    assert re.findall(r"person is set to (\w+)", notes) == [name]
    assert "column street is left out: it seems to have addresses" in notes
    assert scenario.read(study).training.spec.app.run_config["person"] == name


@pytest.mark.parametrize("slip", ["north.", "\uff4e\uff4f\uff52\uff54\uff48", "nroth"])
def test_a_site_that_is_once_mistyped_is_named_and_leaves_the_real_one_its_name(capsys, slip: str) -> None:
    sites = [slip, *["north", "south", "site 1"] * 20, "site 2"]
    Path("s.csv").write_text(
        "site,ill\n" + "".join(f"{site},{n % 2}\n" for n, site in enumerate(sites)), "utf-8"
    )

    divided = parts(hanse.new("study", partition="s.csv", by="site"))

    assert len(divided["north"]) == 20
    assert re.findall(r'site is "(.*?)" in 1 row and "(.*?)" in 20', capsys.readouterr().err) == [
        (slip, "north")
    ]
