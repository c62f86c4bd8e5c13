"""Drawn expressions have the values that R gives, on tables with missing and undefined values.

Each expression may use an earlier derived column, so a type must also survive that step. R comes from the
Debian package r-base-core.
"""

from __future__ import annotations

import json
import math
import os
import random
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fakes import earlier_releases

pytestmark = [
    pytest.mark.conformance,
    pytest.mark.full,
    pytest.mark.skipif(not shutil.which("Rscript"), reason="install R: apt-get install r-base-core"),
]

ROWS, EXPRESSIONS, DEPTH = 30, 400, 3
CELLS = {
    "a": ["0", "1", "2", "-1", "50", "0.1", ""],
    "b": ["0", "0", "1", "3", "0.2", "-2.5", ""],
    "old": ["0", "1", ""],
    "flag": ["TRUE", "FALSE", ""],
    "ward": ["east", "west", "icu", ""],
    "seen": ["2024-03-01", "2024-03-13", "2023-12-31", ""],
    "left": ["01.03.2024", "13.03.2024", "29.02.2024", ""],
}
GRAMMAR = {
    "NUMBER": [
        *("a", "b", "old"),
        *("(NUMBER + NUMBER)", "(NUMBER - CONSTANT)", "(NUMBER * NUMBER)", "(NUMBER / a)", "(NUMBER / b)"),
        *("(-NUMBER)", "(NUMBER)^2", "log(NUMBER)", "sqrt(NUMBER)", "abs(NUMBER)", "(TRUTH + NUMBER)"),
        *("ifelse(TRUTH, NUMBER, CONSTANT)", "ifelse(TRUTH, NA, NUMBER)", "as.numeric(TRUTH)"),
        *("as.numeric(DATE - DATE)", "(NUMBER * a %in% c(1, 2))"),
    ],
    "TRUTH": [
        *("flag", "is.na(a)", "(old == 1)"),
        *("(NUMBER SIGN NUMBER)", "(NUMBER SIGN CONSTANT)", "(NUMBER SIGN CONSTANT)", "(TRUTH SIGN NUMBER)"),
        *("(TRUTH == 0)", "(TRUTH == T)", "(TRUTH != TRUTH)", "(TRUTH & TRUTH)", "(TRUTH | TRUTH & TRUTH)"),
        *(
            "(!TRUTH)",
            "(!NUMBER)",
            "is.na(NUMBER)",
            "(NUMBER %in% c(0, CONSTANT))",
            "(TRUTH %in% c(TRUE, NA))",
        ),
        *("(TEXT == 'east')", "(TEXT %in% c('icu', 'low'))", "(DATE SIGN DATE)", "(DATE SIGN '2024-03-01')"),
    ],
    "TEXT": [
        *("ward", "ward", "ward"),
        *("ifelse(TRUTH, 'low', ward)", "cut(NUMBER, c(-Inf, 0, 2, 50), right = RIGHT)"),
    ],
    "DATE": ["seen", "left", "left", "(DATE + 12)"],
    "CONSTANT": ["0", "1", "2", "0.3"],
    "SIGN": ["==", "!=", "<", "<=", ">", ">="],
    "RIGHT": ["T", "F", "TRUE", "FALSE"],
}
LEAVES = 3
"""The first forms of each type have no further part."""

IN_R = """
d <- read.csv("table.csv", na.strings = "")
d$seen <- as.Date(d$seen); d$left <- as.Date(d$left, "%d.%m.%Y")
for (line in readLines("plans.txt")) {
  x <- suppressWarnings(eval(parse(text = line), d))
  if (is.logical(x)) x <- ifelse(x, "yes", "no")
  cat(ifelse(is.na(x), "", if (is.numeric(x)) sprintf("%.17g", x) else as.character(x)), sep = ";")
  cat("\\n")
}
"""
IN_HANSE = """
import json, pathlib
from federation.tables import cohorts, plans, reading, settings
options = settings.Settings.of({"label": "y"}, {"minimum-persons": 1})
table = reading.read(pathlib.Path("table.csv").resolve(), options, keeps_all_rows=True)
for line in open("plans.txt"):
    try:
        plan = plans.parse({"formula": "y ~ x", "family": "gaussian", "derive": line})
        names, places = cohorts.Cohort(table, plan, "bern").table["x"].categories()
        print(json.dumps([names[place] for place in places]))
    except Exception:
        print("null")
"""


def draw_expression(draw: random.Random, kind: str, depth: int, derived: str = "") -> str:
    """Return an expression of a type. derived: the type of the column `earlier`."""
    if kind == derived and draw.random() < 0.3:
        return "earlier"
    forms = GRAMMAR[kind] if depth > 0 or kind in ("CONSTANT", "SIGN", "RIGHT") else GRAMMAR[kind][:LEAVES]
    return re.sub(
        "|".join(GRAMMAR), lambda part: draw_expression(draw, part[0], depth - 1, derived), draw.choice(forms)
    )


def compare(place: Path, checkout: Path, seed: int, depth: int = DEPTH) -> tuple[list[str], list[str]]:
    """Return the plans whose values differ from R's, and those that Hanse refuses."""
    draw, plans = random.Random(seed), []
    rows = [["y", *CELLS], *([str(row), *map(draw.choice, CELLS.values())] for row in range(ROWS))]
    (place / "table.csv").write_text("".join(",".join(row) + "\n" for row in rows))
    for _ in range(EXPRESSIONS):
        derived, kind = (
            draw.choice(["NUMBER", "TRUTH", "DATE"]),
            draw.choice(["NUMBER", "TRUTH", "TRUTH", "TEXT"]),
        )
        last = draw_expression(draw, kind, draw.randint(1, depth), derived)
        first = f"earlier = {draw_expression(draw, derived, 1)}; " if "earlier" in last else ""
        plans.append(f"{first}x = {last}")
    (place / "plans.txt").write_text("\n".join(plans) + "\n")
    (place / "compare.R").write_text(IN_R)

    def run(*words: str) -> list[str]:
        variables = os.environ | {"PYTHONPATH": str(checkout)}
        ended = subprocess.run(words, cwd=place, env=variables, capture_output=True, text=True)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout.splitlines()

    wrong, refused = [], []
    for plan, theirs, ours in zip(
        plans, run("Rscript", "compare.R"), run(sys.executable, "-c", IN_HANSE), strict=True
    ):
        if (values := json.loads(ours)) is None:
            refused.append(plan)
        elif not all(is_same(*pair) for pair in zip(theirs.split(";"), values, strict=True)):
            wrong.append(plan)
    return wrong, refused


def is_same(theirs: str, ours: str) -> bool:
    try:
        return math.isclose(float(theirs), float(ours), rel_tol=1e-12, abs_tol=1e-12)
    except ValueError:
        return theirs.lower() == {"true": "yes", "false": "no"}.get(ours, ours)  # a file keeps its spelling


@pytest.mark.promise("A study's expression has the value that it has in R")
@pytest.mark.parametrize("seed", range(3))
def test_each_drawn_expression_has_the_value_of_r(tmp_path: Path, seed: int) -> None:
    assert compare(tmp_path, earlier_releases.ROOT, seed) == ([], [])


def test_the_comparison_finds_the_faults_of_release_050(tmp_path: Path) -> None:
    checkout = earlier_releases.checkout(earlier_releases.COMMITS["0.5.0"], tmp_path, "federation")

    wrong, refused = compare(tmp_path, checkout, 0, depth=1)

    print(f"0.5.0: {len(wrong)} wrong and {len(refused)} refused of {EXPRESSIONS}")
    # Each pattern is a whole expression with one cause, so no other fault can explain it.
    for fault in (
        r"\((a|b|old) / [ab]\)|sqrt\((a|b)\)",
        r"\((flag|is\.na\(a\)|\(old == 1\)) == 0\)",
        r"cut\((a|b|old), .* right = T\)",
        r"\((seen [=!]= left|left [=!]= seen|left [=!]= '2024-03-01')\)",
    ):
        assert any(re.fullmatch(f"x = ({fault})", plan) for plan in wrong), fault
    assert any("ifelse" in plan for plan in refused)
