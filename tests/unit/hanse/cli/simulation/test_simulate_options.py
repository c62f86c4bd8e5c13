"""Options of `hanse simulate` that do not work together are refused before anything starts."""

from pathlib import Path

import pytest

from tests.fakes import terminal


@pytest.mark.parametrize(
    ("options", "refusal"),
    [
        ("--on kind --resume", "--resume is for --on process"),
        ("--on kind --port 5000", "--metrics-port are for --on process"),
        ("--on bare --pool", "--pool is for --on process"),
        ("--on bare --clients-per-gpu 1", "--clients-per-gpu is for --on process"),
        ("--keep-lab", "--keep-lab are for --on bare"),
        ("--sweep rate=1,2 --ui", "--ui are for one run"),
        ("--sweep rate=1,2 --as-owner bern", "--as-owner is for one run"),
        ("--sweep rate=1,2 --logs", "--logs is for one run"),
        ("--parallel 2", "--parallel is for the runs of --sweep"),
    ],
)
def test_simulate_refuses_conflicting_options(tmp_path: Path, options: str, refusal: str) -> None:
    result = terminal.hanse("simulate", str(tmp_path), *options.split())
    assert result.exit_code != 0
    assert refusal in " ".join(result.stderr.split())
