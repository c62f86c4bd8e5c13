"""A copy of an app finds the wheels that the app names by a relative path."""

from __future__ import annotations

import shutil
import tomllib
from pathlib import Path

import pytest

from hanse.apps import packing
from hanse.apps.packages import local_wheels
from hanse.common.session.errors import Refused
from tests.unit.hanse.apps.locked_apps import write_app


def test_near_wheels_are_copied_and_far_ones_get_a_new_path(tmp_path: Path) -> None:
    (tmp_path / "code").mkdir()
    settings = '[tool.uv]\nfind-links = ["../../far"]\n[tool.uv.sources]\nours = {path = "../near.whl"}'
    app, copy = write_app(tmp_path / "code", more=settings), tmp_path / "deep/down/study/app"
    (tmp_path / "code/near.whl").write_text("wheel")
    (tmp_path / "far").mkdir()
    shutil.copytree(app, copy)

    assert len(list(local_wheels.follow(app, copy))) == 2

    uv = tomllib.loads((copy / "pyproject.toml").read_text())["tool"]["uv"]
    assert (copy / uv["find-links"][0]).samefile(tmp_path / "far")
    assert uv["sources"]["ours"]["path"] == "../near.whl" and (copy / "../near.whl").read_text() == "wheel"


def test_apply_names_the_command_that_gives_a_bare_app_a_training(tmp_path: Path) -> None:
    with pytest.raises(Refused, match=r"a Flower app without a training; `.*new DIR --app"):
        packing.read_manifest(write_app(tmp_path), [])
