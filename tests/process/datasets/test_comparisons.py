"""`hanse datasets compare` in a simulation: real clients count the hospitals' files under their owners'
policies.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]


def compare(directory: Path, *options: str) -> dict[str, Any]:
    command = ("datasets", "compare", "heart-disease", "hospitals", "-o", "json", *options)
    run = running.complete(directory, *command)
    assert run.process.returncode == 0, run.diagnostics()
    return run.report


def test_sites_and_times_are_compared(tmp_path: Path) -> None:
    """Zurich has no cholesterol, Long Beach forbids the comparison, and Budapest's patients get older."""
    hospitals = tmp_path / "hospitals"
    shutil.copytree(running.ROOT / "simulations" / "hospitals", hospitals)
    policy = hospitals / "edges" / "long-beach" / "policy.yaml"
    policy.write_text(policy.read_text().replace('name: "*"', "name: hospitals"))

    first = compare(tmp_path, "--bins", "age=40,50,60")

    clusters = {cluster["name"]: cluster for cluster in first["clusters"]}
    assert {name: cluster["rows"] for name, cluster in clusters.items()} == {
        "budapest": 294, "cleveland": 303, "zurich": 123, "long-beach": 0,
    }  # fmt: skip
    assert "cardiology/hospitals" in clusters["long-beach"]["problem"]
    assert {cell["name"]: cell["rows"] for cell in clusters["zurich"]["columns"]["chol"] if cell["rows"]} == {
        "0": 123
    }
    ages = {cell["name"]: cell["rows"] for cell in clusters["cleveland"]["columns"]["age"] if cell["rows"]}
    assert ages == {"below 40": 15, "40 to 49": 72, "50 to 59": 125, "60 or more": 91}
    most = first["differences"][0]
    assert (most["clusters"], most["column"], most["verdict"]) == (
        ["cleveland", "zurich"],
        "chol",
        "Different",
    )
    assert first["sinceLastTime"] == []

    data = hospitals / "edges" / "budapest" / "data" / "budapest.csv"
    header, *rows = data.read_text().splitlines()
    older = [f"{int(age) + 20},{cells}" for age, _, cells in (row.partition(",") for row in rows)]
    data.write_text("\n".join([header, *older]))
    second = compare(tmp_path, "--bins", "age=40,50,60")

    changes = {change["cluster"]: (change["verdict"], change["column"]) for change in second["sinceLastTime"]}
    assert changes.pop("budapest") == ("Different", "age")
    assert {verdict for verdict, _ in changes.values()} == {"Alike"}
