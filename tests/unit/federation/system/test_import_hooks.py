"""A function runs between a module's import and the next line of its importer."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from pathlib import Path

import pytest

from federation.system import import_hooks


def test_the_call_follows_the_import_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "late_library.py").write_text("seed = None")
    (tmp_path / "late_importer.py").write_text("import late_library\nseen = late_library.seed")
    monkeypatch.syspath_prepend(tmp_path)
    calls = []

    def seed() -> None:
        calls.append("seed")
        vars(sys.modules["late_library"])["seed"] = 7

    with import_hooks.after_import("late_library", seed):
        assert importlib.util.find_spec("late_library") is not None
        assert calls == []
        importer = importlib.import_module("late_importer")
    del sys.modules["late_library"], sys.modules["late_importer"]
    unseeded = importlib.import_module("late_library")
    del sys.modules["late_library"]

    assert (importer.seen, unseeded.seed, calls) == (7, None, ["seed"])
