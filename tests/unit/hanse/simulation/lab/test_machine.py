"""What a machine can do is judged from what was found, and each refusal says what to do."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from typer import testing

from hanse.cli import root
from hanse.simulation.lab import interface, machine

KIND, BARE = interface.Provider.KIND, interface.Provider.BARE


@pytest.mark.parametrize(
    ("missing", "want_well", "want_words"),
    [
        ({KIND: "", BARE: ""}, True, "provider kind or bare"),
        ({KIND: "no Docker", BARE: ""}, True, "provider bare; kind cannot be used: no Docker"),
        ({KIND: "no Docker", BARE: "no root"}, False, "no Docker; or: no root"),
    ],
    ids=["both", "one", "none"],
)
def test_one_provider_is_enough(missing: dict, want_well: bool, want_words: str) -> None:
    """If no provider is available, the message contains both reasons."""
    (check,) = machine.providers(missing)
    assert check.passed is want_well
    assert want_words in (check.finding, check.to_do)


def test_an_old_python_is_told() -> None:
    """3.10 is too old, 3.11 is not."""
    assert (machine.python((3, 11, 0)).passed, machine.python((3, 10, 9)).passed) == (True, False)


def test_programs_that_are_not_there_are_no_trouble_but_take_time() -> None:
    """The first lab makes them; how long that takes is said before."""
    assert machine.lab_programs("1.34", ()).to_do == ""
    check = machine.lab_programs("1.34", ("etcd", "kubelet"))
    assert (check.passed, "etcd kubelet" in check.finding, "25 minutes" in check.to_do) == (True, True, True)


def test_room_is_measured_where_it_will_be_needed(tmp_path: Path) -> None:
    """Of a directory that is not there yet, its nearest parent counts."""
    assert machine.disk("clusters", machine.CLUSTERS, 1, tmp_path / "a" / "b").passed
    full = machine.disk("clusters", machine.CLUSTERS, 2**62, tmp_path / "a")
    assert not full.passed
    assert str(tmp_path) in full.to_do


def test_inotify_is_told_with_the_command_that_raises_it() -> None:
    """As `hanse lab up` tells it."""
    assert machine.inotify(52, 128, 13).passed
    assert "sysctl -w fs.inotify.max_user_instances=256" in machine.inotify(10, 128, 13).to_do


def test_the_command_says_each_check_and_makes_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As text and as JSON; on a machine that runs the tests, processes work."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    printed = testing.CliRunner().invoke(root.app, ["doctor", "-o", "json"])
    assert printed.exit_code == 0, printed.output
    checks = {check["name"]: check for check in json.loads(printed.stdout)}
    assert checks["Python"]["ok"]
    assert {"lab", "disk for clusters"} <= checks.keys()
    assert "programs" in checks or "memory" in checks  # of a bare lab, or of kind
    result = testing.CliRunner().invoke(root.app, ["doctor"])
    assert "for hanse simulate:\n  ok  Python" in result.stdout
    assert list(tmp_path.iterdir()) == []
