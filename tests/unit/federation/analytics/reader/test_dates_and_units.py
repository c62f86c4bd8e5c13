"""Dates, and numbers with a unit."""

from __future__ import annotations

import datetime as dt

import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.analytics.reader import dates_and_units


def respelled(texts: list[str], separator: str = ";") -> list[str] | str:
    spelling = dates_and_units.Spelling(separator)
    spelling.add(texts)
    return spelling.problem or [spelling.plain(text) for text in texts]


@pytest.mark.parametrize(
    "text",
    ["2024-03-01", "2024/3/1", "1.3.2024", "01.03.24", "1 March 2024", "01-Mar-24", "Mar 1, 2024", "2024-03"],
)
def test_a_date_has_many_forms(text: str) -> None:
    assert dates_and_units.date(text) == dt.datetime.fromisoformat("2024-03-01")
    for time in (" 14:05", " 2:05 PM", "T14:05:00.123+01:00"):
        assert dates_and_units.date(text + time) == dt.datetime.fromisoformat("2024-03-01 14:05")


@pytest.mark.parametrize("text", ["may", "1.2.3", "30-39", "2024-02-30", "2nd", "A12", "10.0.0.1", "3 + 4"])
def test_other_texts_are_neither(text: str) -> None:
    assert not dates_and_units.are_measures([text])


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("3750 g", (3750, "g")),
        ("71,5kg", (71.5, "kg")),
        ("-3.5 °C", (-3.5, "°C")),
        ("24 kg/m2", (24, "kg/m2")),
        ("80 m²", (80, "m²")),
        ("CHF 1'250.50", (1250.5, "CHF")),
    ],
)
def test_a_number_has_its_unit(text: str, want: tuple[float, str]) -> None:
    assert dates_and_units.quantity(text) == want


def test_other_cells_decide_between_two_meanings() -> None:
    assert respelled(["01/02/2024", "13/02/2024"]) == ["2024-02-01", "2024-02-13"]
    assert respelled(["01/02/2024 9:30", "02/13/2024"]) == ["2024-01-02 09:30:00", "2024-02-13"]
    assert respelled(["1,250 kg", "2,5 kg"]) == ["1.2500 kg", "2,5 kg"]
    assert respelled(["1.250 g", "2,5 g"]) == ["1250 g", "2,5 g"]
    assert respelled(["1,250 g", "2.5 g"]) == ["1250 g", "2.5 g"]
    assert "day or the month" in respelled(["01/02/2024", "13/02/2024", "02/13/2024"])
    assert "1250 or 1.25" in respelled(["1.250 g", "980 g"])


@given(st.lists(st.text("0123/-.,: gMar", max_size=14), max_size=4))
def test_a_plain_cell_needs_no_other(texts: list[str]) -> None:
    plain = respelled(texts)
    for text in plain if isinstance(plain, list) else ():
        assert respelled([text], ",") == [text]
