"""A study of a million rows and 20 terms, beside statsmodels on the pooled file."""

from __future__ import annotations

import time

from tests.bench import figures, parts, tables

_FORMULA = f"ill ~ {' + '.join(f'x{number}' for number in range(19))}"
_WRITE = """
import sys, numpy as np, pandas as pd
draw = np.random.default_rng(0)
table = pd.DataFrame(draw.normal(50, 10, (int(sys.argv[2]), 19)).round(2)).add_prefix("x")
risks = 1 / (1 + np.exp((table - 50) @ draw.normal(0, 0.03, 19)))
table.assign(ill=1 * (draw.random(len(table)) < risks)).to_csv(sys.argv[1], index=False)
"""
_STATSMODELS = """
import sys, pandas, statsmodels.api, statsmodels.formula.api as formulas
model = formulas.glm(sys.argv[2], pandas.read_csv(sys.argv[1]), family=statsmodels.api.families.Binomial())
print(model.fit().summary())
"""


def _seconds(*words: object) -> float:
    began = time.monotonic()
    tables.python(*words)
    return time.monotonic() - began


def _measure(run: parts.Run) -> None:
    rows, command = 10_000 if run.quick else 1_000_000, ("-m", "hanse.cli.main")
    with run.step(f"{rows:,} rows") as directory:
        directory.mkdir()
        table, study = directory / "table.csv", directory / "study"
        tables.python("-c", _WRITE, table, rows)
        tables.python(
            *command, "new", study, "--partition", table, "--formula", _FORMULA, "--family", "binomial"
        )
        of_hanse, of_statsmodels = [], []
        for number in range(1 if run.quick else 3):
            of_hanse.append(_seconds(*command, "simulate", study, "--keep", directory / f"run-{number}"))
            of_statsmodels.append(_seconds("-c", _STATSMODELS, table, _FORMULA))
        ours, theirs = figures.spread(of_hanse), figures.spread(of_statsmodels)
        run.target("a logistic regression, against statsmodels", 2, ours.median / theirs.median, "times")
        lines = [
            ("`hanse simulate`, three sites, with Table 1 and their own estimates", *ours.durations),
            ("pandas and statsmodels' GLM", *theirs.durations),
        ]
        run.table((f"{rows:,} rows, 20 terms", "median", "lowest", "highest"), lines)


PART = parts.Part("study", "A study", 160, _measure)
