"""Checks that the four packages stay within their ceiling of Python lines: `make lint`.

Growth is a decision. Raise CEILING only in a commit of its own, which says what users gain and what you tried
to remove. Never meet it with denser code, or by moving code out of the packages.
"""

from __future__ import annotations

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
CEILING = 220_350


def count_lines(root: Path) -> int:
    """Count all lines, including comments, blank lines and generated modules."""
    files = (file for package in PACKAGES for file in (root / package).rglob("*.py"))
    return sum(len(file.read_bytes().splitlines()) for file in files)


def main(root: Path = ROOT) -> int:
    lines = count_lines(root)
    if lines <= CEILING:
        print(f"The packages have {lines:,} of at most {CEILING:,} Python lines.")
        return 0
    print(
        f"The packages have {lines:,} Python lines, which is {lines - CEILING:,} above the ceiling. Remove "
        "code that is no longer needed, or raise CEILING in tools/line_ceiling.py in a commit of its own."
    )
    return 1


if __name__ == "__main__":
    sys.exit(main())
