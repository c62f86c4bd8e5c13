"""Tests for where an agent keeps the apps that it has fetched."""

from __future__ import annotations

import os
import pathlib

import pytest

from edge_agent.agent.clients import app_downloads
from federation.apps import bundle


def packed(directory: pathlib.Path, number: int) -> bundle.Bundle:
    app = directory / f"app-{number}"
    app.mkdir()
    (app / "pyproject.toml").write_text(f'[project]\nname = "app-{number}"\n')
    return bundle.pack(app)


def test_archives_that_were_used_last_stay(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The agent's volume is small. What is gone is said to be, and is not there empty."""
    monkeypatch.setattr(app_downloads, "MAXIMUM_ARCHIVES", 2)
    bundle_store = app_downloads.Archives(tmp_path / "bundle_store")
    first, second, third = (packed(tmp_path, number) for number in range(3))
    for age, app in ((20, first), (10, second)):
        bundle_store.put(app.digest, app.data)
        os.utime(tmp_path / "bundle_store" / app.digest.removeprefix("sha256:"), (age, age))
    assert bundle_store.read(first.digest) == first.data
    bundle_store.put(third.digest, third.data)
    assert [bundle_store.holds(app.digest) for app in (first, second, third)] == [True, False, True]
    with pytest.raises(FileNotFoundError):
        bundle_store.read(second.digest)
    assert not bundle_store.holds(second.digest)
