"""The reader of tables in the examples and in `hanse datasets compare`."""

from __future__ import annotations

import collections
import contextlib
import gzip
import random
import sys
from pathlib import Path

import arro3.io
import pytest
from arro3.core import Array, DataType, Table

from federation.analytics import histograms
from federation.analytics.reader import row_reader, table_files


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "kiel.csv"


def prices(file: Path) -> list[float]:
    return [price for _, (price,) in row_reader.numbers(file, ["Price"])]


def counted(file: Path) -> list[collections.Counter[str]]:
    ((counters, _),) = row_reader.text_counts(file, row_reader.layout(file))
    return counters


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("area;price\n0,125;1.250", 1250),
        ("area;price\n0,125;1,250", 1.25),
        ("area;price\n8.5;1.250", 1.25),
        ("area;price\n8,5;1.250\n7;0.5", 1.25),
        ("area;price\n8;1.250\n7;1.000.000", 1250),
        ("area,price\n8,1.250", 1.25),
        ('area,price\n8.5,"1,250"', 1250),
        ('note,price\n"1,5",1.250\nnew,3\nold,4', 1.25),
        ("area;price\n8;(1'250.50)", -1250.5),
        pytest.param(
            "area;price\n8;1.250\n" + "7;3\n" * row_reader.CHUNK_ROWS + "7;3,5", 1250, id="last row"
        ),
    ],
)
def test_other_numbers_show_the_decimal_mark(file: Path, text: str, want: float) -> None:
    file.write_text(text)
    assert prices(file)[0] == want


@pytest.mark.parametrize(
    "text",
    [
        "area;price\n8;7.310",
        'area,price\n8,"7,310"',
        "area\tprice\n8\t7.310\n9\t980",
        "area;price\n8;7.310\n9;1,5\n7;2.5",
    ],
)
def test_a_number_with_two_meanings_is_refused_without_its_value(file: Path, text: str) -> None:
    file.write_text(text)
    for read in (prices, lambda file: histograms.count([file], {})):
        with pytest.raises(
            row_reader.Unreadable, match=r"line 2, column price: a number such as 1.250 may be"
        ):
            read(file)


def test_any_notation_gives_the_same_numbers(file: Path, rng: random.Random) -> None:
    for _ in range(100):
        separator, marks = rng.choice(",;\t| "), rng.choice([",.", ".,", "\u202f,", "'."])
        want = [round(rng.uniform(-1, 1) * 10 ** rng.randrange(8), rng.randrange(5)) for _ in range(5)]
        texts = [f"{value:,}".removesuffix(".0").translate(str.maketrans(",.", marks)) for value in want]
        lines = [f"area{separator}price", *(f'"8{marks[1]}5"{separator}"{text}"' for text in texts)]
        file.write_text("\n".join(lines), rng.choice(["utf-8", "utf-8-sig"]))
        assert prices(file) == want, lines


def test_any_text_is_read_or_refused(file: Path, rng: random.Random) -> None:
    pieces = ["price", "area", "total", "mean", "1", "0", "1.250", "²", *',;\t  "\n\n\n\r\0-']
    for _ in range(300):
        file.write_text("".join(rng.choices(pieces, k=rng.randrange(25))), "utf-8")
        for read in (prices, counted):
            with contextlib.suppress(row_reader.Unreadable):
                read(file)


@pytest.mark.parametrize(
    ("end", "rows"),
    [
        ("average,20\npoor,20\naverage,20", 5),
        ("average,17", 3),
        ("total,12", 3),
        ("Average,20", 2),
        ("Total:,40\nMean,20.0", 2),
    ],
)
def test_a_last_row_is_left_out_only_if_it_is_a_summary(file: Path, end: str, rows: int) -> None:
    file.write_text(f"grade,price\nfine,10\npoor,30\n{end}\n")
    assert counted(file)[0].total() == len(prices(file)) == rows
    assert sum(map(len, row_reader.chunks(file, row_reader.layout(file)))) == rows


@pytest.mark.parametrize(
    ("text", "header", "first"),
    [
        ("  age   kg\n   41 70.5 \n    9 31.0\n", ("age", "kg"), ["41", "70.5"]),
        ("Ward 3 in May\nage kg\n41 70,5\n9 31,5\n", ("age", "kg"), ["41", "70,5"]),
        (
            '"age" "town"\n"1" 41 "Bad Ems"\n"2" 9 "Ulm"\n',
            ("column 1", "age", "town"),
            ["1", "41", "Bad Ems"],
        ),
        ("home town\nBad Ems\nSt Gallen\n", ("home town",), ["Bad Ems"]),
        ("Heart clinic\nage, kg\n41, 70\n9, 31\n8, 30\n", ("age", "kg"), ["41", "70"]),
        ("age,kg\nNA,NA\n9,31\n8,30\n", ("age", "kg"), ["NA", "NA"]),
    ],
)
def test_header_and_first_row(file: Path, text: str, header: tuple[str, ...], first: list[str]) -> None:
    file.write_text(text)
    assert (row_reader.layout(file).header, [next(iter(texts)) for texts in counted(file)]) == (header, first)


@pytest.mark.parametrize(
    ("name", "content", "want"),
    [
        ("a.csv", b'price,note\n1,"new\n2,old\n', "line 2: a quote is not closed"),
        ("a.csv", b"area,price\n8,12,5\n", "line 2: 3 values for 2 columns"),
        ("a.csv", b"price,Price\n1,2\n", "two columns price"),
        ("a.csv", b"Ann,Miller,42\n", "no column Price; want a line with the names"),
        ("a.csv", b"x" * 1_000_001, "a line of more than"),
        ("a.xlsx", b"PK\x03\x04", "save the table as CSV or Parquet"),
        ("a.csv.gz", gzip.compress(b"price\n1\n")[:-9], "incomplete gzip"),
        ("a.parquet", b"PAR1" + bytes(40), "incomplete Parquet"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_broken_file_is_refused_with_the_cause(
    tmp_path: Path, name: str, content: bytes, want: str
) -> None:
    (tmp_path / name).write_bytes(content)
    with pytest.raises(row_reader.Unreadable, match=want):
        prices(tmp_path / name)


def test_parquet_means_the_same_as_csv(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    parquet, node_config = file.with_suffix(".parquet"), {"data": str(file.parent)}
    columns = {
        "Price": Array([0.7, 1.125] * 10, DataType.float32()),
        "area": Array(["8,5", None] * 10, DataType.string()),
        "__index_level_0__": Array(list(range(20)), DataType.int64()),
    }
    arro3.io.write_parquet(Table.from_pydict(columns), parquet, compression="snappy")
    assert table_files.list_files(node_config).tables == [parquet]
    file.write_text("price,area\n" + "0.7,8.5\n1.125,\n" * 10)
    assert table_files.list_files(node_config).tables == [file]
    assert prices(parquet) == prices(file)
    assert histograms.count([parquet], {}) == histograms.count([file], {})

    monkeypatch.setitem(sys.modules, "arro3.io", None)  # as in the image of an earlier release
    with pytest.raises(row_reader.Unreadable, match="pip install arro3-io"):
        prices(parquet)


def test_an_empty_directory_is_not_blamed_on_the_node_config(tmp_path: Path) -> None:
    with pytest.raises(row_reader.Unreadable, match=r"^the dataset's directory has no file"):
        table_files.list_files({"data": str(tmp_path)})
