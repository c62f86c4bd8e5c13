"""Writes tables with pandas, lets Hanse divide them, and compares the parts as pandas reads them.

It runs in the environment of the public tables, which has pandas and pyarrow: python FILE CASE DIRECTORY
"""

import decimal
import pathlib
import sys

import numpy as np
import pandas as pd

from edge_agent.parts import division_files, partitioning
from federation.api.owner_rules import dataset_privacy

ROWS, PERSONS = 90, 30
INDEXES = {
    "range": lambda table: table,
    "filtered": lambda table: table.iloc[np.r_[0:3, 4:9, 11:ROWS]],
    "named": lambda table: table.set_index("visit"),
    "two levels": lambda table: table.set_index(["ward", "visit"]),
}


def draw_table() -> pd.DataFrame:
    draw, numbers = np.random.default_rng(3), np.arange(ROWS)
    grades = pd.CategoricalDtype(["mild", "severe", "never seen", "critical"], ordered=True)
    columns = {
        "patient": numbers % PERSONS + 1,
        "visit": [f"v{number:03}" for number in numbers],
        "weight": np.where(numbers % 7, draw.normal(70, 9, ROWS), np.nan).astype("float32"),
        "children": pd.array([None if number % 5 == 0 else number % 4 for number in numbers], "Int16"),
        "smokes": pd.array([None if number % 9 == 0 else number % 2 == 0 for number in numbers], "boolean"),
        "note": [None if number % 6 == 0 else f"Größe {number}" for number in numbers],
        "ward": pd.Categorical(draw.choice(["north", "south", "east"], ROWS)),
        "grade": pd.Series(draw.choice(["mild", "severe", "critical", None], ROWS), dtype=grades),
        "seen": pd.date_range("2024-03-30", periods=ROWS, freq="7h", tz="Europe/Zurich"),
        "stay": pd.to_timedelta(numbers, "h"),
        "cost": [decimal.Decimal(int(number)) / 4 for number in numbers],
    }
    return pd.DataFrame(columns)


def divide_for_copies(directory: pathlib.Path) -> list[pathlib.Path]:
    """There are more parts than the persons fill, so some are empty."""
    targets = {part: directory / f"part-{part}" for part in range(PERSONS)}
    privacy = dataset_privacy.DatasetPrivacy(record_key="patient", parts=PERSONS)
    partitioning.divide(
        division_files.PartitionRequest(
            source=directory / "data",
            privacy=privacy,
            secret="s",
            targets=targets,
            named_files=("a.parquet",),
        )
    )
    return [target / "a.parquet" for target in targets.values()]


def divide_for_edges(directory: pathlib.Path) -> list[pathlib.Path]:
    import hanse

    project = hanse.new(
        directory / "study",
        partition=directory / "data/a.parquet",
        person="patient",
        time="none",
        label="smokes",
    )
    return sorted(project.glob("edges/*/data/data.parquet"))


def to_comparable(table: pd.DataFrame) -> pd.DataFrame:
    """A part has its own row numbers, and knows only its own unordered categories."""
    plain = table.reset_index(drop=table.index.names == [None])
    return plain.astype({"ward": str}).sort_values("visit", ignore_index=True)


def main(divider: str, directory: pathlib.Path) -> None:
    divide = {"copies": divide_for_copies, "edges": divide_for_edges}[divider]
    for name, with_index in INDEXES.items():
        (directory / name / "data").mkdir(parents=True)
        group_rows = 25 if name == "named" else ROWS
        with_index(draw_table()).to_parquet(directory / name / "data/a.parquet", row_group_size=group_rows)
        whole = pd.read_parquet(directory / name / "data/a.parquet", engine="pyarrow")
        parts = [pd.read_parquet(path, engine="pyarrow") for path in divide(directory / name)]
        assert len(parts) > 1 and all(part.index.names == whole.index.names for part in parts), name
        assert sum(part["patient"].nunique() for part in parts) == PERSONS, name
        filled = [part for part in parts if len(part)]
        pd.testing.assert_frame_equal(to_comparable(pd.concat(filled)), to_comparable(whole), obj=name)


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]))
