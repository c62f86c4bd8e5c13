"""What the other clusters do when the work for one of them fails."""

from __future__ import annotations

import signal
import threading

import pytest

from hanse.simulation.lab import interface
from hanse.simulation.lab.together import is_interrupted, together
from tests.fakes import waiting


def beside_a_failure(work, **options) -> None:
    """Run `work` in one thread after `together` has seen the failure of the other thread."""
    both_run, is_seen = threading.Barrier(2), threading.Event()

    class NoSpace(interface.LabError):
        def __bool__(self) -> bool:
            is_seen.set()
            return True

    def start(cluster: str) -> None:
        both_run.wait()
        if cluster == "edge":
            raise NoSpace("no space left")
        waiting.until(is_seen.is_set, lambda: "the main thread to look at the error")
        work()

    together(start, ["hub", "edge"], **options)


def fail_when_interrupted() -> None:
    waiting.until(is_interrupted, lambda: "the interrupt")
    raise interface.LabError("not ready")


def test_running_calls_finish() -> None:
    interrupts = []
    with pytest.raises(interface.LabError, match="no space left"):
        beside_a_failure(lambda: interrupts.append(is_interrupted()))
    assert interrupts == [False]


def test_failing_fast_names_the_cause_and_not_an_interrupted_call() -> None:
    with pytest.raises(interface.LabError, match="no space left"):
        beside_a_failure(fail_when_interrupted, fail_fast=True)


def test_a_signal_still_interrupts_the_running_calls() -> None:
    interrupted = threading.Event()

    def press_ctrl_c() -> None:
        signal.raise_signal(signal.SIGUSR1)
        waiting.until(is_interrupted, lambda: "the interrupt")
        interrupted.set()

    handler = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            beside_a_failure(press_ctrl_c)
    finally:
        signal.signal(signal.SIGUSR1, handler)
    waiting.until(interrupted.is_set, lambda: "the call's end")
