"""Writes numbers as a paper prints them."""


def format_number(value: float, digits: int = 4) -> str:
    is_whole = not digits or 10 ** (digits - 1) <= abs(value) < 1e9
    text = f"{value:,.0f}" if is_whole else f"{value:#.{digits}g}"
    # A spreadsheet would take "-" for a formula.
    return text.replace("-", "\N{MINUS SIGN}", text.startswith("-"))


def format_with_interval(value: float, low: float, high: float) -> tuple[str, str]:
    """A ratio for each unit of income is close to 1, and needs more digits."""
    digits = next((own for own in range(4, 13) if high - low >= abs(value) * 10.0 ** (2 - own)), 13)
    return format_number(value, digits), f"{format_number(low, digits)} to {format_number(high, digits)}"


def format_p(p: float) -> str:
    return "< 0.001" if p < 0.001 else f"{p:.3f}"
