"""The state of a simulation is removed completely, and nothing else is."""

from pathlib import Path

import pytest

from hanse.simulation.local import state_directory


@pytest.mark.parametrize("edges", [0, 40])
def test_remove_leaves_no_key(tmp_path: Path, edges: int) -> None:
    state = tmp_path / "state"
    for directory in ("coordinator", *(f"edges/{number}/identity" for number in range(edges))):
        (state / directory).mkdir(parents=True)
        (state / directory / "tls.key").write_text("secret")

    state_directory.remove(state)

    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("link", ["edges", "edges/north"])
def test_remove_follows_no_link(tmp_path: Path, link: str) -> None:
    state, data = tmp_path / "state", tmp_path / "data"
    data.mkdir()
    (data / "rows.csv").write_text("1\n")
    (state / link).parent.mkdir(parents=True)
    (state / link).symlink_to(data)

    state_directory.remove(state)

    assert not state.exists()
    assert (data / "rows.csv").read_text() == "1\n"
