"""The table that the app declares. The test writes it, because it has 5 MB."""

from pathlib import Path

import pandas as pd


def hazards() -> pd.Series:
    """Return the population's hazard by age."""
    return pd.read_csv(Path(__file__).parents[1] / "life-table.csv").groupby("age")["hazard"].mean()
