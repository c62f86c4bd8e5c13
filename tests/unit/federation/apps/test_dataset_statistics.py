"""The app that compares datasets: its results reveal no person, and it reads files as people save them."""

from __future__ import annotations

import collections
import itertools
import random
from pathlib import Path

import pytest

from federation.analytics import histograms
from federation.analytics.disclosure import bins
from federation.analytics.reader import row_reader
from federation.apps import bundle, comparison
from federation.apps.comparison.dataset_statistics import cells, grouping, stability
from federation.apps.comparison.dataset_statistics import comparison as documents


def test_no_small_count_follows_from_what_is_published() -> None:
    """For each possible column of five cells, a reader who knows the rule cannot tell a count from 1 to 2."""
    minimum, most = 3, 6
    by_result = collections.defaultdict[tuple[grouping.Group, ...], list[tuple[int, ...]]](list)
    for column in itertools.product(range(most + 1), repeat=5):
        by_result[tuple(bins.cover(column, minimum, apart=2))].append(column)
    for published, possible in by_result.items():
        assert [cell for first, last, _ in published for cell in range(first, last + 1)] == list(range(5))
        rows = [number for *_, number in published]
        if sum(rows) < minimum or max(rows) > most:  # too few rows, or not all columns were tried
            continue
        assert all(number == 0 or number >= minimum for number in rows)
        for cell in range(5):
            values = {column[cell] for column in possible}
            assert len(values) > 1 or not 0 < values.pop() < minimum, (published, possible)


def test_the_highest_value_is_hidden_in_a_bin_of_ten_rows() -> None:
    """One patient of 97 years does not show, and neither does the youngest."""
    ages = [23, *[45] * 20, *[55] * 20, 97]
    counts = [0] * cells.STANDARD.number
    for age in ages:
        counts[cells.STANDARD.of(str(age))] += 1
    published = bins.cover(counts, grouping.MINIMUM_ROWS, apart=cells.FIRST_BIN)
    named = [(cells.STANDARD.name(*group[:2], integers=True), group[2]) for group in published if group[2]]
    assert named == [("below 50", 21), ("50 or more", 21)]


@pytest.mark.parametrize(
    ("rows", "shift", "verdict"),
    [(60, 0, "Alike"), (350, 0, "Alike"), (350, 12, "Different"), (350, 60, "Different")],
)
def test_sites_are_judged_by_their_number_of_rows(rows: int, shift: int, verdict: str) -> None:
    """Equal sites pass the usual limit of 0.1 by chance if they are small, and are still called alike."""
    chance = random.Random(7)

    def site(mean: float) -> dict[str, list[grouping.Group]]:
        counts = [0] * cells.STANDARD.number
        for _ in range(rows):
            counts[cells.STANDARD.of(str(round(chance.gauss(mean, 9))))] += 1
        return {"age": bins.cover(counts, grouping.MINIMUM_ROWS, apart=cells.FIRST_BIN)}

    difference = stability.difference(site(54), site(54 + shift))
    assert difference is not None
    assert difference.verdict == verdict


ROWS = [("Age", "Weight", "Sex"), *((20 + n, 60 + n / 2, ("f", "m")[n % 2]) for n in range(40))]


def _lines(separator: str = ",", point: str = ".") -> str:
    return "".join(separator.join(str(cell).replace(".", point) for cell in row) + "\n" for row in ROWS)


@pytest.mark.parametrize(
    "saved",
    [
        _lines().encode(),
        _lines("   ", ",").encode(),
        _lines(";", ",").encode(),
        _lines("\t").replace("\n", "\r\n").encode("utf-8-sig"),
        ("Kardiologie Zürich\n\n" + _lines(";")).encode(),
        ("sep=;\n" + _lines(";")).encode(),
        _lines().upper().replace("\n", ",\n").encode() + b",,,\n",
        _lines().replace("Sex\n", "Sex\nyears,kg,\n").encode() + b"Total,3000,\n",
    ],
    ids=[
        "plain",
        "blanks",
        "excel-german",
        "tabs",
        "title",
        "separator-line",
        "trailing-separators",
        "units-and-total",
    ],
)
def test_a_table_means_the_same_however_it_was_saved(tmp_path: Path, saved: bytes) -> None:
    """Separators, encodings, decimal commas, titles, units and totals do not change the counts."""
    (tmp_path / "plain.csv").write_text(_lines())
    (tmp_path / "saved.csv").write_bytes(saved)
    named = {"sex": cells.named(["f", "m"])}
    counts = histograms.count([tmp_path / "saved.csv"], named)
    assert counts == histograms.count([tmp_path / "plain.csv"], named)
    assert counts["rows"] == 40
    assert counts["columns"]["sex"] == [(0, 0, 0), (1, 1, 0), (2, 2, 20), (3, 3, 20)]


def test_a_problem_is_told_without_a_value(tmp_path: Path) -> None:
    """Messages leave the site, so they name only the line. A file's name may be a person's."""
    (tmp_path / "notes.csv").write_text(_lines() + "51,70,m,Mrs Miller\n")
    with pytest.raises(
        row_reader.Unreadable, match=r"the dataset's table, line 42: 4 values for 3 columns"
    ) as caught:
        histograms.count([tmp_path / "notes.csv"], {})
    assert "Miller" not in str(caught.value)
    (tmp_path / "few.csv").write_text("Age\n41\n")
    with pytest.raises(row_reader.Unreadable, match="fewer than 10 rows"):
        histograms.count([tmp_path / "few.csv"], {})


def test_the_app_is_packed_without_the_package_around_it() -> None:
    """Its digest, which owners may approve, depends on the app alone."""
    assert {name.partition("/")[0] for name in bundle.files(comparison.DIRECTORY)} == {
        "pyproject.toml",
        "dataset_statistics",
    }


def test_a_name_in_capitals_is_the_same_column(tmp_path: Path) -> None:
    """In the files of one cluster, for named bins, between clusters, and since the last comparison."""
    small, capital, both = (tmp_path / f"{name}.csv" for name in ("small", "capital", "both"))
    small.write_text("Größe\n" + "150\n" * 40, "utf-8")
    capital.write_text("GRÖSSE\n" + "190\n" * 40, "utf-8")
    both.write_text("Maße,Masse\n" + "1,2\n" * 40, "utf-8")

    def document(**files: Path) -> dict[str, object]:
        return {"format": 1, "clusters": {name: histograms.count([file], {}) for name, file in files.items()}}

    assert list(histograms.count([small, capital], {})["columns"]) == ["größe"]
    assert histograms.count([capital], {"größe": cells.named([170])})["columns"]["größe"][-1] == (3, 3, 40)
    (pair,) = documents.pairs(documents.read_answers(document(north=small, south=capital)))
    (change,) = documents.since(document(north=small), document(north=capital))
    assert pair.difference == change.difference
    assert (pair.difference.column, pair.difference.verdict) == ("größe", "Different")
    assert list(histograms.count([both], {"masse": cells.named([1])})["columns"]) == ["maße", "masse"]


def test_a_file_with_many_different_values_is_counted_whole(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(row_reader, "MAXIMUM_TEXTS", 1000)
    path = tmp_path / "rows.csv"
    path.write_text("a,b,c,d\n" + "".join(f"{row},{row},{row},{row}\n" for row in range(1500)))
    answer = histograms.count([path], {"d": cells.named([1000])})
    assert (answer["rows"], answer["columns"]["d"][-2:]) == (1500, [(2, 2, 1000), (3, 3, 500)])
