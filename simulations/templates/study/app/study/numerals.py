"""Writes numbers as a paper prints them."""

import math

_LEAST_DECIMALS, _MOST_DECIMALS = 2, 13
_LARGEST_WHOLE = 1e9
"""A larger number gets an exponent."""
_LARGEST_WITH_DECIMALS = 1e6
_LARGER_DIGITS, _SPREAD_DIGITS = 4, 2
_NEGLIGIBLE_RATIO = 1e6
"""A spread that is so many times smaller than its mean gets no digits of its own."""
_LEAST_P = 0.001
"""Journals print no smaller p."""
_MINUS = "\N{MINUS SIGN}"
"""A spreadsheet would take a leading hyphen for a formula."""


def format_number(value: float, digits: int = 4) -> str:
    """Return so many significant digits, or all digits before the point. digits: 0 for a whole number."""
    is_whole = not digits or 10 ** (digits - 1) <= abs(value) < _LARGEST_WHOLE
    text = f"{value:,.0f}" if is_whole else f"{value:#.{digits}g}"
    return _MINUS + text[1:] if text.startswith("-") else text


def format_with_spread(mean: float, spread: float) -> str:
    """Return both with the same decimals: four digits of the larger one, and at least two of the spread."""
    largest = max(abs(mean), spread) or 1
    smallest = spread if spread > largest / _NEGLIGIBLE_RATIO else largest
    decimals = max(_decimals_for(largest, _LARGER_DIGITS), _decimals_for(smallest, _SPREAD_DIGITS), 0)
    return f"{mean:,.{decimals}f} ({spread:,.{decimals}f})".replace("-", _MINUS)


def count_decimals(low: float, high: float) -> int:
    """Return two for most intervals. A ratio for each unit of income needs more."""
    for decimals in range(_LEAST_DECIMALS, _MOST_DECIMALS):
        width_has_two_digits = high - low >= 10.0 ** (1 - decimals)
        low_would_vanish = 0 < low <= 10.0**-decimals
        if width_has_two_digits and not low_would_vanish:
            return decimals
    return _MOST_DECIMALS


def format_with_interval(value: float, low: float, high: float, least_decimals: int) -> tuple[str, str]:
    decimals = max(count_decimals(low, high), least_decimals)

    def format_one(number: float) -> str:
        if abs(number) >= _LARGEST_WITH_DECIMALS:
            return format_number(number)
        return f"{number:.{decimals}f}".replace("-", _MINUS)

    return format_one(value), f"{format_one(low)} to {format_one(high)}"


def format_p(p: float) -> str:
    return f"< {_LEAST_P}" if p < _LEAST_P else f"{p:.3f}"


def _decimals_for(value: float, digits: int) -> int:
    """Return the decimals with which a positive value has so many significant digits."""
    return digits - 1 - math.floor(math.log10(value))
