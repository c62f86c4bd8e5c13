"""The fast reader gives each cell the value that the reader of rows gives it."""

import csv
import io
import math
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from federation.analytics.reader import cells, files, notation, row_reader

KINDS = [
    ["1", "007", "-3", "+4", "12345678901234567890123", "", "NA"],
    ["1.5", "1.250", "980", "1e5", ".5", "inf", "nan", " 2.25 ", "1,234.5"],
    ["1,5", "1.250", "1,250", "3", "1.234,5", "(4)", "12%", "€ 7"],
    ["1.250", "2.500", "980"],
    ["1.5", "3,5", "1.250"],
    ["north", "Süd", "none", "a, b", 'say "no"', "two\nlines", " ", "Total", "?"],
]
TABLES = st.lists(st.sampled_from(KINDS), min_size=1, max_size=4).flatmap(
    lambda kinds: st.lists(st.tuples(*map(st.sampled_from, kinds)), min_size=1, max_size=12)
)


def by_rows(path: Path) -> list[list]:
    layout = row_reader.layout(path)
    reader = row_reader.NumberReader(path, layout)

    def value(text: str, place: int) -> object:
        number = None if notation.is_long_code(text) else reader.read(text, place)
        return number if number is not None else None if text.lower() in cells.GAPS else text

    return [
        list(map(value, row, range(len(row)))) for chunk in row_reader.chunks(path, layout) for row in chunk
    ]


def by_columns(path: Path) -> list[list]:
    def values(column: cells.Column) -> list:
        texts = [*column.texts, None]
        pairs = zip(column.numbers.tolist(), column.codes, strict=True)
        return [texts[code] if math.isnan(number) else number for number, code in pairs]

    return list(map(list, zip(*map(values, files.read(path, row_reader.layout(path)).columns), strict=True)))


def outcome(read, path: Path) -> object:
    try:
        return read(path)
    except row_reader.Unreadable:
        return "refused"


@pytest.mark.slow
@settings(max_examples=300)
@given(
    TABLES,
    st.sampled_from(",;\t"),
    st.sampled_from(["utf-8", "utf-8-sig"]),
    st.sampled_from(["", "Export of May\r\n\r\n"]),
    st.sampled_from(["", "\r\n", ",,\r\n", "1\r\n", '1,"open\r\n2,3\r\n']),
)
def test_both_readers_agree(tmp_path_factory, rows, separator, encoding, title, end) -> None:
    text = io.StringIO()
    csv.writer(text, delimiter=separator).writerows([list("abcd")[: len(rows[0])], *rows])
    path = tmp_path_factory.getbasetemp() / "agreeing.csv"
    path.write_bytes(f"{title}{text.getvalue()}{end}".encode(encoding))
    assert outcome(by_columns, path) == outcome(by_rows, path)


@pytest.mark.parametrize(
    ("last", "is_regular", "value"),
    [("2.5,x", True, 1.25), ('"2,5",x', True, 1250), ('2.5, "x"', False, 1.25)],
)
def test_the_last_row_of_many_batches_can_decide(
    tmp_path: Path, last: str, is_regular: bool, value: float
) -> None:
    path = tmp_path / "long.csv"
    path.write_text("a,b\n1.250,y\n" + "980,y\n" * 260_000 + f"{last}\n")

    content = files.read(path, row_reader.layout(path))

    assert (content.is_regular, content.rows) == (is_regular, 260_002)
    assert content.columns[0].numbers[[0, 1, -1]].tolist() == [value, 980, 2.5]
    assert content.columns[1].text_counts == {"y": 260_001, "x": 1}
