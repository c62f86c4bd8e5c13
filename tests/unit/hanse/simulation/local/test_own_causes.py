"""A failure names what Hanse itself has done to the app's files and packages."""

from pathlib import Path

import pytest

from hanse.simulation.local import own_causes
from tests.fakes.ended_runs import outcome
from tests.unit.hanse.apps.adopted_scripts import CLIENT, SERVER, create


@pytest.mark.parametrize(
    ("error", "words"),
    [
        ("OSError: cannot open weights/first.bin", "weights/first.bin exists but is not packed"),
        ("FileNotFoundError: data/rows.csv", "each edge's dataset at `data`"),
        ("FileNotFoundError: logs/run.txt", "directories in [tool.hanse.scripts]"),
        ("no client: ModuleNotFoundError: No module named 'ox'", "package with ox"),
        ("no client: ModuleNotFoundError: No module named 'ox'", "hanse app lock"),
        (
            "no client: ModuleNotFoundError: No module named 'kit'",
            "PYTHONPATH=tools ",
        ),
        ("ValueError: numpy.dtype size changed, may indicate binary incompatibility", 'add "numpy<2"'),
        ("OSError: Cannot save file into a non-existent directory: 'out'", "its empty directories"),
        ("KeyError: 'age'", None),
        ("KeyError: 'the column does not exist'", None),
        ('KeyError: 1\n  File "client.py", line 1, in f\n    with suppress(FileNotFoundError): a[1]', None),
    ],
)
def test_an_error_at_an_edge_gets_hanses_part_in_it(tmp_path: Path, error: str, words: str | None) -> None:
    client = f"open('data/rows.csv')\n{CLIENT}"
    files = {"server.py": SERVER, "client.py": client, "weights/first.bin": "", "tools/kit.py": ""}
    _, plan, _ = create(tmp_path, dict(files))
    reason = "AppNotLoadable" if error.startswith("no client") else "ClientAppFailed"
    failed = {"name": "north", "state": "Failed", "reason": reason, "message": error}
    advice = own_causes.find(plan, outcome(clusters=[failed]))
    assert words in advice if words else not advice
