"""A restarted client draws the numbers of an unbroken one, and names what it has lost."""

from __future__ import annotations

import errno
import importlib
import os
import random
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import numpy as np
import pytest
import structlog
from flwr.app import ConfigRecord, Message, RecordDict

from edge_agent.client.state import app_generators, encrypted_files, saved_generators
from federation.apps import tracebacks
from federation.flower import messages as flower_messages
from federation.flower import randomness
from tests.fakes import exchange as fakes

process = fakes.process

SEEDED = """
import random
import numpy as np

random.seed(1)
np.random.seed(2)
modern, older, pythons = np.random.default_rng(3), np.random.RandomState(4), random.Random(5)

def draw():
    return [random.gauss(), np.random.normal(), modern.random(), older.normal(), pythons.gauss()]
"""

WITH_TORCH = """
import torch

torch.manual_seed(1)
own = torch.Generator().manual_seed(2)

def draw():
    return [torch.randn(1).item(), torch.randn(1, generator=own).item()]
"""


class DrawingApp:
    """An app's directory and the disk of its client."""

    def __init__(self, directory: Path) -> None:
        self.app, self.disk = directory / "app", directory / "random"
        self.app.mkdir()
        self.unconfirmed: set[str] = set()

    def start(
        self, source: str = SEEDED, *, is_restart: bool = True, sync: Callable[[int], None] = os.fsync
    ) -> list[str]:
        """Import the app as a new process does. Return what the log names as lost."""
        (self.app / "drawing.py").write_text(source)
        self.forget_modules()
        random.seed()
        np.random.seed()
        self._module = importlib.import_module("drawing")
        self._saved = saved_generators.SavedGenerators(
            self.disk,
            bytes(encrypted_files.KEY_BYTES),
            app_generators.AppGenerators(tracebacks.AppCode(self.app).has_module),
            is_unconfirmed=self.unconfirmed.__contains__,
            sync=sync,
        )
        with structlog.testing.capture_logs() as lines:
            self._saved.open(is_restart=is_restart)
        return [line["name"] for line in lines if line.get("reason") == "NotRestored"]

    def answer(self, message_id: str, content: str = "", *, fails: bool = False) -> list[float]:
        message = Message(RecordDict({"config": ConfigRecord({"text": content})}), 5, "train")
        flower_messages.set_message_id(message, message_id)
        with self._saved.answering(message) as attempt:
            numbers, attempt.has_failed = list(self._module.draw()), fails
        assert attempt.mark is not None
        self.mark = attempt.mark.before, attempt.mark.after
        return numbers

    def forget_modules(self) -> None:
        importlib.invalidate_caches()
        for path in self.app.glob("*.py"):
            sys.modules.pop(path.stem, None)


@pytest.fixture
def edge(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[DrawingApp]:
    edge, states = DrawingApp(tmp_path), randomness.generators()
    monkeypatch.syspath_prepend(edge.app)
    yield edge
    edge.forget_modules()
    randomness.restore_generators(states)


@pytest.mark.parametrize(
    "source", [SEEDED, pytest.param(WITH_TORCH, marks=pytest.mark.torch)], ids=["numpy", "torch"]
)
def test_a_restart_before_each_message_changes_no_number(edge: DrawingApp, source: str) -> None:
    namespace: dict[str, Callable[[], list[float]]] = {}
    exec(source, namespace)
    unbroken = [namespace["draw"]() for _ in range(3)]

    drawn = []
    for number in range(3):
        assert edge.start(source, is_restart=number > 0) == []
        drawn.append(edge.answer(f"m-{number}"))

    assert drawn == unbroken


@pytest.mark.parametrize("repeated", [["m-1", "m-2"], ["m-1"], ["m-2"], []])
def test_a_message_whose_reply_was_lost_gets_its_numbers_again(edge: DrawingApp, repeated: list[str]) -> None:
    edge.unconfirmed |= {"m-1", "m-2"}
    edge.start(is_restart=False)
    drawn = {message_id: edge.answer(message_id) for message_id in ("m-0", "m-1", "m-2")}
    drawn["m-3"] = sys.modules["drawing"].draw()

    edge.start()

    for message_id in (*repeated, "m-3"):
        assert edge.answer(message_id) == drawn[message_id]


def test_another_message_with_the_same_id_never_gets_the_same_noise(edge: DrawingApp) -> None:
    edge.start(is_restart=False)
    noise = edge.answer("m-1", "one model")

    edge.start()

    assert not set(edge.answer("m-1", "another model")) & set(noise)


def test_a_restart_names_what_has_changed_and_is_not_saved(edge: DrawingApp) -> None:
    source = """
import functools
import numpy as np

calls, losses, late, constant = 0, [], None, [1, 2]

class Rows:
    cached = None

@functools.cache
def load():
    return 1

def draw():
    global calls, late
    import helper
    calls, late, Rows.cached = calls + load(), np.random.default_rng(1), np.zeros(1)
    losses.append(0.5)
    return []
"""
    (edge.app / "helper.py").write_text("")
    edge.start(source, is_restart=False)
    edge.answer("m-1")

    (names,) = edge.start(source)

    variables = ("calls", "losses", "late", "Rows.cached", "load")
    assert set(names.split(", ")) == {*(f"drawing.{name}" for name in variables), "module helper"}
    assert edge.answer("m-2") == []


@pytest.mark.parametrize("cause", ["older release", "damage", "full disk"])
def test_a_client_without_saved_generators_starts_and_says_so(edge: DrawingApp, cause: str) -> None:
    is_full = False

    def sync(_: int) -> None:
        if is_full:
            raise OSError(errno.ENOSPC, "No space left on device")

    if cause != "older release":
        edge.start(is_restart=False, sync=sync)
        is_full = cause == "full disk"
        edge.answer("m-1")
    if cause == "damage":
        (edge.disk / "generators").write_bytes(b"damaged")

    assert edge.start() == ["the random generators"]
    assert edge.answer("m-2")
    assert edge.start() == []


@pytest.mark.parametrize(
    ("fails", "message_id", "content", "is_repeated"),
    [
        (True, "t-4-5.a1", "", True),
        (False, "t-4-5.a1", "", False),
        (True, "t-6-5", "", False),
        (True, "t-4-5.a1", "another model", False),
    ],
)
def test_only_the_numbers_of_a_failed_attempt_are_drawn_again(
    edge: DrawingApp, fails: bool, message_id: str, content: str, is_repeated: bool
) -> None:
    """Equal noise on two results would reveal their difference."""
    edge.start(is_restart=False)
    edge.answer("t-2-5")
    assert edge.mark == ("", "t-2-5")
    numbers = edge.answer("t-4-5", fails=fails)
    assert edge.mark == ("t-2-5", "t-2-5" if fails else "t-4-5")
    edge.start()
    assert (edge.answer(message_id, content) == numbers) == is_repeated
    assert edge.mark == ("t-2-5" if is_repeated else "t-4-5", message_id)
