"""A new project with torch takes the builds for CPUs where their index answers."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.apps.packages import cpu_index, indexes, needs
from tests.fakes import package_index, terminal
from tests.process import federations


@pytest.fixture
def index(monkeypatch: pytest.MonkeyPatch) -> Iterator[package_index.Index]:
    with package_index.running() as running:
        monkeypatch.setenv("HANSE_CPU_INDEX", f"http://{running.address}/simple")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "")
        yield running


def app_with(directory: Path, dependency: str, further: str = "") -> Path:
    (directory / "pyproject.toml").write_text(
        federations.PYPROJECT.replace("numpy>=1.26", dependency) + further
    )
    return directory


def test_a_new_project_names_the_index_and_its_cost(index: package_index.Index, tmp_path: Path) -> None:
    index.add("torch", "2.9.0+cpu")
    created = terminal.hanse("new", tmp_path / "net", "--template", "torch", "-o", "json")
    assert needs.read(tmp_path / "net/app").cpu_index == f"http://{index.address}/simple"
    sentence = json.loads(created.stdout)["packages"]
    assert "build for CPUs" in sentence
    assert "0.2 GB" in sentence or "installed here" in sentence


@pytest.mark.parametrize(
    "further", ["", "[tool.hanse.other]\nkey = 1\n", "[tool.hanse]  # ours\nmodels = []\n"]
)
def test_an_own_app_keeps_its_other_lines(index: package_index.Index, tmp_path: Path, further: str) -> None:
    index.add("torch", "2.9.0+cpu")
    before = (app_with(tmp_path, "torchvision", further) / "pyproject.toml").read_text()
    cpu_index.adopt(tmp_path)
    assert needs.read(tmp_path).cpu_index
    assert set(before.splitlines()) <= set((tmp_path / "pyproject.toml").read_text().splitlines())


@pytest.mark.parametrize("version", [None, "2.9.0"])
def test_an_index_without_the_builds_is_not_named(
    index: package_index.Index, tmp_path: Path, version: str
) -> None:
    if version:
        index.add("torch", version)
    sentence = cpu_index.adopt(app_with(tmp_path, "torch"))
    assert not needs.read(tmp_path).cpu_index
    assert "was not usable" in sentence and "3 GB" in sentence and "cpu-index = " in sentence


def test_other_apps_ask_no_index(index: package_index.Index, tmp_path: Path) -> None:
    assert cpu_index.adopt(app_with(tmp_path, "numpy")) == ""
    (tmp_path / "pylock.toml").touch()
    assert cpu_index.adopt(app_with(tmp_path, "torch")) == ""
    assert not index.pages


@pytest.mark.parametrize(
    ("variables", "uv", "is_replaced"),
    [
        ({}, {}, False),
        ({"PIP_EXTRA_INDEX_URL": "https://ours.example"}, {}, False),
        ({"PIP_INDEX_URL": "https://mirror.example"}, {}, True),
        ({"PIP_NO_INDEX": "1"}, {}, True),
        ({"UV_OFFLINE": "1"}, {}, True),
        ({}, {"index": [{"url": "https://mirror.example", "default": True}]}, True),
    ],
)
def test_who_has_replaced_pypi(variables: dict, uv: dict, is_replaced: bool) -> None:
    assert indexes.replaces_pypi({"PIP_CONFIG_FILE": os.devnull, **variables}, uv) is is_replaced
