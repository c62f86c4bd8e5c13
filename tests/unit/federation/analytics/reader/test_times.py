"""A column of times is ordered by the moment that each cell means."""

import contextlib
import datetime as dt
import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.analytics.reader import cells, dates_and_units, times


def rank(*files: list) -> list[int]:
    return times.order([cells.Column.of(values) for values in files]).ranks.tolist()


@pytest.mark.parametrize(
    "ascending",
    [
        [
            "2025-10-26T02:50:00+02:00",
            "2025-10-26T02:10:00+01:00",
            "2025-10-25 21:20-05",
            "2025-10-26 02:21Z",
        ],
        ["26.10.2025 02:50+0200", "26.10.2025 02:10 +01:00", "26.10.2025 01:11 UTC"],
        ["2026-03-10 08:00:00.000000001", "2026-03-10 08:00:00.000000002", "2026-03-10 08:00:00,1"],
        ["20260310T080000+0530", "20260310T0245Z", "20260310T080000Z", "20260310T080000.5Z"],
        ["2026-03-10 06:00+05:45", "2026-03-10 06:00+05:30", "2026-03-10 06:00+05:29:59"],
        ["3/10/2026 11:59:59.9 AM", "3/10/2026 12:00 PM", "3/10/2026 1:00 PM", "3/13/2026"],
        ["2026-03-10 23:59", "2026-03-10 24:00", "20260311 00:01", "Wed, 11 Mar 2026 00:02:00 GMT"],
        ["2026-03-10 08:00:00 +0100 CET", "2026-03-10 07:30:00 +0000 UTC"],
        [20251231.0, 20260101.0],
        [1012025.0, 1012026.0],
        [41990.0, 42010.0],
        ["02/01/2026", "01/02/2026", "13/02/2026"],
        ["0001-01-01", "1969-12-31 23:59:59.5", "1970-01-01", "9999-12-31 23:59"],
        [-3.0, 9.0, 10.0, 46091.25, 1773129600.5],
        [1773129600.0, "1773129600000000001", "1773129600000000002"],
    ],
)
def test_cells_are_ranked_by_their_moment(ascending: list) -> None:
    assert rank(ascending[::-1]) == list(reversed(range(len(ascending))))


def test_one_moment_has_one_rank_however_it_is_written() -> None:
    assert rank(["20260310T080000Z", "2026-03-10 09:00+01:00"], ["2026-03-10T08:00:00.000Z"]) == [0, 0, 0]


def test_each_file_shows_whether_the_day_comes_first() -> None:
    assert rank(["01/02/2026", "13/03/2026"], ["01/03/2026", "03/14/2026"]) == [1, 2, 0, 3]


@pytest.mark.parametrize("cell", [None, "broken", "2026-02-30 08:00", "2026-03-10 08:00+25:00", "9" * 5000])
def test_a_cell_without_a_time_has_no_rank(cell: str | None) -> None:
    assert rank(["2026-03-10", cell]) == [0, times.NO_TIME]


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        (["01/02/2026", "03/04/2026"], "day or the month first"),
        ([1022025.0, 13012025.0], "end with the year"),
        ([1312026.0, 12312025.0], "end with the year"),
        ([1.2026, 11.2025], "end with the year"),
        (["2026-03-10", 46091.0], "both dates and numbers"),
        (["2026-03-10", "1773129600000000001"], "both dates and numbers"),
    ],
)
def test_a_column_without_a_clear_order_is_refused(values: list, cause: str) -> None:
    with pytest.raises(times.NoOrder, match=cause):
        rank(values)


def test_only_a_mix_of_zones_is_reported() -> None:
    mixed = ["2026-03-10 08:00+01:00", "2026-03-10 09:00"]
    assert times.order([cells.Column.of(mixed)]).guesses == {times.MIXED_ZONES}
    assert not times.order([cells.Column.of(mixed[:1])]).guesses


def test_cycles_follow_the_local_clock() -> None:
    assert times.read_clock_days("19700102T060000+0500") == 1.25
    assert times.read_clock_days("1970-01-01 24:00") == 1
    assert math.isnan(times.read_clock_days("01/02/2026"))


def test_a_part_of_a_table_keeps_offsets_and_fractions() -> None:
    spelling = dates_and_units.Spelling(",")
    spelling.add(["26/10/2025"])
    assert times.make_plain("01/11/2025 00:00:00.25+01:00", spelling) == "2025-11-01 00:00:00.25+01:00"


ZONES = st.integers(-14 * 4, 14 * 4).map(lambda quarters: dt.timezone(dt.timedelta(minutes=15 * quarters)))
MOMENTS = st.datetimes(dt.datetime(2025, 12, 31), dt.datetime(2026, 1, 2), timezones=ZONES)
FORMATS = st.sampled_from(["%Y-%m-%dT%H:%M:%S.%f%z", "%Y%m%dT%H%M%S.%f%z", "%d.%m.%Y %H:%M:%S,%f %z"])


@given(st.lists(st.tuples(MOMENTS, FORMATS), min_size=1, max_size=8))
def test_the_order_is_that_of_pythons_datetime(moments: list) -> None:
    different = sorted({moment for moment, _ in moments})
    assert rank([moment.strftime(form) for moment, form in moments]) == [
        different.index(moment) for moment, _ in moments
    ]


@given(st.text("0123456789-+:./, TZ٣", max_size=30))
def test_any_text_has_a_rank_or_a_refusal(text: str) -> None:
    with contextlib.suppress(times.NoOrder):
        assert rank([text]) in ([0], [times.NO_TIME])
