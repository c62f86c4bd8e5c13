"""The program that `hanse doctor` sends to pods, run in the same way on this machine."""

import json
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from hanse.upkeep.doctor import in_pod, installations


def run(*arguments: object) -> dict[str, Any]:
    command = [sys.executable, "-c", Path(in_pod.__file__).read_text(), *map(str, arguments)]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def test_a_mistyped_setting_is_named() -> None:
    text = json.dumps({"state_directory": "/state", "kubernetes": {"model_size": "1Gi"}})
    (error,) = run("settings", installations.HUB.settings_class, text)["errors"]
    assert error.startswith("kubernetes.model_size: ")


def test_an_open_port_is_told_from_a_closed_one(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HANSE_GATE_DIRECTORY", str(tmp_path))
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        assert run("isolation", *server.getsockname(), 0) == {"blocked": True}
        server.listen()
        assert run("isolation", *server.getsockname(), 0) == {"blocked": False}
        report = run("program", *server.getsockname())
    assert (report["listens"], report["disk"]["free"] > 0) == (True, True)


def test_a_hub_that_does_not_answer_is_named(tmp_path: Path) -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        address, file = f"127.0.0.1:{server.getsockname()[1]}", tmp_path / "config.json"
        settings = {"cluster": "bergen", "enrollment_address": address, "ca_pin": "sha256:" + "0" * 64}
        file.write_text(json.dumps(settings | {"token_file": "t", "state_directory": "s", "kubernetes": {}}))
        assert f"no hub answers at {address}" in run("hub", installations.EDGE.settings_class, file)["error"]
