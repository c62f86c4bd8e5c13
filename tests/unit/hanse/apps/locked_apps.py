"""An app with dependencies, and an index to lock it against."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.apps.packages import (
    needs,
)
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from tests.fakes import package_index

IMAGES = needs.TargetEnvironment.of_images()


class Notes(Reporter):
    def __init__(self) -> None:
        self.text = ""

    def note(self, text: str) -> None:
        self.text += f"{text}\n"


@pytest.fixture
def notes() -> Notes:
    return Notes()


@pytest.fixture
def session(notes: Notes) -> Session:
    return Session(reporter=notes)


@pytest.fixture(autouse=True)
def index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[package_index.Index]:
    with package_index.running() as index:
        index.add("survival", requires=["curves"])
        index.add("curves")
        for name, value in index.variables(tmp_path / "cache").items():
            monkeypatch.setenv(name, value)
        yield index


def write_app(place: Path, *dependencies: str, more: str = "") -> Path:
    app = place / "app"
    app.mkdir(exist_ok=True)
    (app / "pyproject.toml").write_text(
        f'[project]\nname = "study"\nversion = "1"\ndependencies = {json.dumps(dependencies)}\n'
        f'[tool.flwr.app.components]\nclientapp = "study:app"\n{more}'
    )
    (app / "study.py").write_text("app = None\n")
    return app
