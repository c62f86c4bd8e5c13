"""Which federation `hanse simulate` runs."""

from pathlib import Path

import pytest

from hanse.common.installed import bundled
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.simulation import examples
from tests.process import federations

HOSPITALS = bundled.SIMULATIONS / "hospitals"


class Notes(Reporter):
    def __init__(self) -> None:
        self.texts: list[str] = []

    def note(self, text: str) -> None:
        self.texts.append(text)


@pytest.mark.parametrize(
    ("working_directory", "place", "want", "want_notes"),
    [
        (".", None, HOSPITALS, ["this runs an example; to create your own federation, run `hanse new DIR`"]),
        (".", Path("simulations/hospitals"), HOSPITALS, []),
        (".", Path("mine/training.yaml"), Path("mine"), []),
        ("mine", None, Path(), []),
    ],
)
def test_the_first_run_needs_no_directory(
    working_directory: str,
    place: Path | None,
    want: Path,
    want_notes: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It runs the example that is installed, or the federation of the working directory."""
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "mine")
    monkeypatch.chdir(tmp_path / working_directory)
    notes = Notes()
    assert examples.federation(Session(reporter=notes), place) == want
    assert notes.texts == want_notes
