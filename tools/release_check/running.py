"""Runs the parts that have not passed, and says how each went."""

from __future__ import annotations

import concurrent.futures
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path

from tools.release_check import passed_tests
from tools.release_check.parts import DIST, PARTS_AT_ONCE, STAGES, Part
from tools.release_check.record import NotCommitted, Record, read_commit

PROGRESS_SECONDS = 300
POLL_SECONDS = 0.1


class Check:
    """obtain_programs: puts the programs of a cluster into the cache. `ci` obtains them itself."""

    def __init__(
        self, parts: Mapping[str, Part], record: Record, obtain_programs: Callable[[], None]
    ) -> None:
        self._parts, self._record = parts, record
        self._obtain_programs = obtain_programs
        self._began = time.monotonic()
        self._running: set[Part] = set()
        self._started: set[Part] = set()
        self._stopped: set[Part] = set()
        self._interrupted = threading.Event()

    def run(self, names: Collection[str]) -> None:
        """Run what is open of these parts. A failure ends only the parts that need its files."""
        if DIST in names and not self.has_passed([DIST]):
            if self._record.passed_path(self._parts[DIST]).exists():
                self._print("REGISTRY or dist/ has changed, so the parts that use its files must pass again")
            self._record.forget_dist()
        for stage in STAGES:
            chosen = [[self._parts[name] for name in sequence if name in names] for sequence in stage]
            if any(part.needs_dist for sequence in chosen for part in sequence):
                self._obtain_programs()
            self._run_stage(chosen)

    def has_passed(self, names: Collection[str]) -> bool:
        return all(self._record.has_passed(self._parts[name]) for name in names)

    def summarize(self) -> str:
        commit = self._record.commit[:12]
        verdict = f"{commit} has passed the whole check."
        if not self.has_passed(self._parts):
            verdict = f"{commit} has not passed yet. A call with the same REGISTRY repeats only what is open."
        lines = [self._describe(part) for part in self._parts.values()]
        return "\n".join([*lines, f"This call took {_minutes_since(self._began):.1f} min. {verdict}"])

    def _run_stage(self, sequences: Sequence[Sequence[Part]]) -> None:
        with concurrent.futures.ThreadPoolExecutor(PARTS_AT_ONCE) as threads:
            futures = [threads.submit(self._run_in_turn, sequence) for sequence in sequences]
            try:
                while concurrent.futures.wait(futures, PROGRESS_SECONDS).not_done:
                    progress = sorted(part.name + self._count_tests(part) for part in self._running.copy())
                    self._print(f"still running: {'; '.join(progress)}")
            except KeyboardInterrupt:
                self._interrupted.set()
                raise
        for future in futures:
            future.result()

    def _run_in_turn(self, parts: Sequence[Part]) -> None:
        for part in parts:
            self._run_if_open(part)

    def _run_if_open(self, part: Part) -> None:
        if self._interrupted.is_set() or self._record.has_passed(part):
            return
        if part.needs_dist and not self.has_passed([DIST]):
            self._print(f"{part.name} cannot run without the files of the part {DIST}")
            return
        self._print(f"{part.name} starts; its log is {self._name_log(part)}")
        self._started.add(part)
        self._running.add(part)
        self._run_part(part)
        self._running.remove(part)
        if self._interrupted.is_set():
            self._stopped.add(part)
        self._print(self._describe(part))

    def _run_part(self, part: Part) -> None:
        record, command, variables = self._record, list(part.command), dict(os.environ)
        if part.tests:
            plugin = ("-p", passed_tests.__name__, f"{passed_tests.OPTION}={record.passed_path(part)}")
            command += [*plugin, *record.open_tests(part)]
            variables["HANSE_TEST_PART"] = part.name
        if part.needs_dist:
            variables["HANSE_TEST_DIST"] = str(record.root / "dist")
        began = time.monotonic()
        status = self._call(command, variables, record.log_path(part))
        record.add_minutes(part, _minutes_since(began))
        if not self._is_unchanged():
            record.forget(part)
            self._print(f"{part.name} does not count, because the clone has changed meanwhile")
        elif status == 0 and not part.tests:
            record.add_success(part)
        elif status != 0 and record.has_passed(part):  # pytest has failed outside its tests
            record.forget(part)

    def _call(self, command: Sequence[str], variables: Mapping[str, str], log_path: Path) -> int:
        """Run a command in its own session, and return its exit status.

        Linux shares the CPU among sessions. In one session, all parts together would get as much as
        one process of a simulation.
        """
        with log_path.open("a") as log:
            process = subprocess.Popen(
                command,
                cwd=self._record.root,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        while process.poll() is None:
            if self._interrupted.wait(POLL_SECONDS):
                os.killpg(process.pid, signal.SIGINT)  # pytest then removes its labs
                break
        return process.wait()

    def _is_unchanged(self) -> bool:
        try:
            return read_commit(self._record.root) == self._record.commit
        except NotCommitted:
            return False

    def _describe(self, part: Part) -> str:
        attempts = self._record.read_minutes(part)
        if not attempts:
            return f"not run {part.name}"
        figures = f"{part.name:<10} {sum(attempts):5.1f} min{self._count_tests(part)}"
        if len(attempts) > 1:
            figures += f", in {len(attempts)} attempts"
        if self._record.has_passed(part):
            return f"passed  {figures}"
        if part in self._stopped:
            return f"stopped {figures}"
        if part not in self._started:  # an earlier call has failed, or was interrupted
            return f"open    {figures}"
        return f"FAILED  {figures}; see {self._name_log(part)}"

    def _count_tests(self, part: Part) -> str:
        if not part.tests:
            return ""
        return f", {len(part.tests) - len(self._record.open_tests(part))} of {len(part.tests)} tests"

    def _name_log(self, part: Part) -> str:
        return str(self._record.log_path(part).relative_to(self._record.root))

    def _print(self, line: str) -> None:
        print(f"[{_minutes_since(self._began):3.0f} min] {line}\n", end="", flush=True)


def _minutes_since(began: float) -> float:
    return (time.monotonic() - began) / 60


def install_signal_handlers() -> None:
    """No signal of the terminal reaches the parts, so each must interrupt them."""
    for number in (signal.SIGHUP, signal.SIGTERM):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    # A script's background job ignores SIGINT. The parts would inherit that, but they inherit no handler.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, lambda *_: None)
