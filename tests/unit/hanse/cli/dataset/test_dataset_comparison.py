"""`hanse datasets compare` explains its result."""

from pathlib import Path

from flwr.app import Context, RecordDict

from federation.analytics import histograms
from hanse.cli.dataset import dataset_comparison
from hanse.projects import comparisons
from tests.fakes import saved_tables


def test_a_hidden_count_is_explained() -> None:
    """Fewer than ten patients have a value in `thal`, so the table cannot say how many have none."""
    cells = {"age": [{"name": "missing", "rows": 0}, {"name": "below 50", "rows": 40}]}
    hidden = {"thal": [{"name": "any", "rows": 40}]}
    for columns, want in ((cells, False), (cells | hidden, True)):
        clusters = [
            {"name": "zurich", "rows": 40, "problem": "", "unreadable": 0, "columns": columns, "files": []}
        ]
        lines = dataset_comparison.lines(
            {
                "clusters": clusters,
                "differences": [],
                "sinceLastTime": [],
                "notCompared": {},
                "unlikeOthers": {},
            },
            wide=False,
        )
        assert any("hidden: fewer than 10 rows have a value" in line for line in lines) == want


def test_files_and_columns_that_are_not_compared_are_named(tmp_path: Path) -> None:
    answers = {}
    for edge, extra in (("north", "height"), ("south", "size")):
        (tmp_path / edge).mkdir()
        rows = "".join(f"{row},{3000 + row} g,{row}\n" for row in range(30))
        (tmp_path / edge / "a.csv").write_text(f"age,mass,{extra}\n{rows}Total,,435\n")
        (tmp_path / edge / "b.json").write_text("[]")
        saved_tables.write_workbook(tmp_path / edge / "codes.xlsx", {"One": [["code", "text"], [1, "a"]]})
        settings = {"bins": "{}", "file": ""}
        context = Context(1, 1, {"data": str(tmp_path / edge)}, RecordDict(), settings)
        answers[edge] = histograms.answer(context)

    result = comparisons.summary("d", comparisons.Comparison({"format": 1, "clusters": answers}))

    assert dataset_comparison.lines(result, wide=False)[-5:] == [
        "files     a.csv at north, south (totals at the end are not used)",
        "not used  mass (texts, dates or units, of which only the gaps are compared; --bins names texts)",
        "          height, size (only one cluster has the column)",
        "          1 file *.xlsx at north, south (a workbook with other columns than the other tables)",
        "          1 file *.json at north, south (only CSV, JSON Lines, Parquet and Excel are read)",
    ]


def compare_headers(root: Path, **headers_by_edge: list[str]) -> tuple[dict, str]:
    """Compare edges whose files have these headers, and the same numbers in all columns."""
    answers = {}
    for edge, headers in headers_by_edge.items():
        (root / edge).mkdir()
        for number, header in enumerate(headers):
            rows = (",".join([str(row + number)] * len(header.split(","))) for row in range(40))
            (root / edge / f"{number}.csv").write_text("\n".join([header, *rows]))
        context = Context(1, 1, {"data": str(root / edge)}, RecordDict(), {"bins": "{}", "file": ""})
        answers[edge] = histograms.answer(context)
    result = comparisons.summary("d", comparisons.Comparison({"format": 1, "clusters": answers}))
    return result, "\n".join(dataset_comparison.lines(result, wide=False))


def test_columns_in_another_order_are_pointed_out(tmp_path: Path) -> None:
    usual = ["flow,heat,rpm"]
    result, text = compare_headers(tmp_path, east=["rpm,heat,flow"], north=usual, west=usual)
    assert "order     rpm, flow at east, but flow, rpm at north, west" in text
    assert text.count("Alike (other column order)") == 2
    assert {tuple(pair["clusters"]): pair["reorderedColumns"] for pair in result["differences"]} == {
        ("east", "north"): ["rpm", "flow"],
        ("east", "west"): ["rpm", "flow"],
        ("north", "west"): [],
    }


def test_a_missing_column_is_no_other_order(tmp_path: Path) -> None:
    assert "order" not in compare_headers(tmp_path, east=["flow,rpm"], west=["flow,heat,rpm"])[1]


def test_another_order_within_one_edge_is_pointed_out(tmp_path: Path) -> None:
    _, text = compare_headers(tmp_path, east=["flow,rpm", "rpm,flow"])
    assert "1.csv at east (its columns are in a different order from the first file's)" in text
