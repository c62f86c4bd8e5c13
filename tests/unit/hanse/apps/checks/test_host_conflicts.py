"""A name or a version that cannot work beside Hanse is reported early."""

import re

import pytest

from hanse.apps import packing
from hanse.apps.checks import host_conflicts
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.simulation import app_environments
from hanse.simulation.local import scenario
from tests.fakes import terminal


def create_project(place, requirement):
    assert terminal.hanse("new", place).exit_code == 0
    file = place / "app/pyproject.toml"
    file.write_text(re.sub(r'"flwr[^"]*"', f'"{requirement}"', file.read_text()))
    return place / "app"


def test_a_project_cannot_have_the_name_of_a_package(tmp_path) -> None:
    result = terminal.hanse("new", tmp_path / "coordinator")
    assert result.exit_code and "my-coordinator" in f"{result.output}{result.exception}"
    assert not (tmp_path / "coordinator").exists()


@pytest.mark.parametrize(
    ("requirement", "is_newer"),
    [
        ("flwr[simulation]>=1.43", True),
        ("flwr==2.*", True),
        ("flwr>1.42", True),
        ("flwr~=1.40", False),
        ("flwr==1.5", False),
    ],
)
def test_only_a_newer_flower_gets_the_warning(tmp_path, requirement, is_newer) -> None:
    assert (
        any(host_conflicts.describe_newer_flower(create_project(tmp_path, requirement), "1.42.0")) is is_newer
    )


def test_simulate_and_apply_name_both_conflicts(tmp_path) -> None:
    (create_project(tmp_path, "flwr>=9") / "federation.py").touch()
    notes = []

    class Notes(Reporter):
        def note(self, text):
            notes.append(text)

    app_environments.lock(Session(reporter=Notes()), scenario.read(tmp_path))
    packing.submission_of(Session(reporter=Notes()), tmp_path, (), "", ())
    assert str(notes).count("requires flwr>=9") == str(notes).count("a module federation") == 2
