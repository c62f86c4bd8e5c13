"""A plugin of pytest that runs the tests against mutants.

The tests are collected once. A first fork runs them all, and notes which lines each reaches. Then each mutant
gets a fork, which replaces the code of one function in memory, and runs the tests that reach the changed
statement until one fails. No file of the repository changes, so a process that a test starts has the mutant
only if it comes from the tests' fork server; see `forks`.
"""

from __future__ import annotations
import __future__

import collections
import contextlib
import dataclasses
import gc
import importlib
import inspect
import os
import pickle
import signal
import sys
import textwrap
import time
import traceback
import types
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import coverage
import pytest
from _pytest import runner

from tools.mutants import forks, mutations, results, selection

SLOWDOWN = 5
"""A mutant is caught if a test takes this many times as long as without it, plus the spare seconds."""
SPARE_PROCESSOR_SECONDS = 2.0
SPARE_SECONDS = 15.0


@dataclasses.dataclass(frozen=True)
class Baseline:
    """What one test does without a mutant."""

    seconds: float
    processor_seconds: float
    failure: str
    lines: dict[str, set[int]]


class Judge:
    def __init__(
        self,
        root: Path,
        scratch: Path,
        pending: Sequence[tuple[selection.Row, mutations.Mutant]],
        verdicts: results.Results,
    ) -> None:
        self._root, self._scratch, self._pending, self._verdicts = root, scratch, pending, verdicts
        self._paths = sorted({mutant.path for _, mutant in pending})
        self._forks = forks.Forks(scratch)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed or not session.items:
            pytest.exit("the tests could not be collected", returncode=2)
        with contextlib.ExitStack() as stack:
            if any("fork_server" in item.fixturenames for item in session.items):
                stack.enter_context(self._forks.run_server())
            self._try_all(session)
        return True

    def _try_all(self, session: pytest.Session) -> None:
        functions = self._find_functions()
        gc.freeze()
        baselines = self._take_baselines(session.items)
        gc.freeze()
        catches: collections.Counter[tuple[str, str]] = collections.Counter()
        for number, (row, mutant) in enumerate(self._pending, 1):
            tests = [
                item
                for item in session.items
                if any(selection.covers(name, item.nodeid.partition("[")[0]) for name in row.tests)
                and baselines[item.nodeid].lines[mutant.path].intersection(mutant.lines)
            ]
            # The likeliest and the quickest come first.
            tests.sort(
                key=lambda item: (
                    item.nodeid != self._verdicts.failed_test(mutant),
                    baselines[item.nodeid].seconds / (1 + 10 * catches[mutant.place, item.nodeid]),
                )
            )
            failed_test = ""
            if tests:
                function = functions[str(self._root / mutant.path), mutant.first_line]
                failed_test = self._try_mutant(mutant, function, tests, baselines)
            catches[mutant.place, failed_test] += 1
            self._verdicts.record(row, mutant, failed_test)
            if number % 100 == 0:
                print(f"{number} of {len(self._pending)} mutants tried", flush=True)

    def _find_functions(self) -> dict[tuple[str, int], types.FunctionType]:
        for path in self._paths:
            importlib.import_module(path.removesuffix(".py").replace("/", "."))
        return forks.index_functions()

    def _take_baselines(self, tests: Sequence[pytest.Item]) -> dict[str, Baseline]:
        def measure(send: Callable[[object], None]) -> None:
            files = {path: str(self._root / path) for path in self._paths}
            tracer = coverage.Coverage(data_file=None, config_file=False, include=list(files.values()))
            tracer.set_option("run:disable_warnings", ["no-data-collected"])
            tracer.start()
            self._forks.order_tracing(files.values())
            measured, reached_in_forks = {}, {}
            for test, following in _with_following(tests):
                tracer.switch_context(test.nodeid)
                started, processor_started = time.monotonic(), time.process_time()
                failure = _run(test, following)
                measured[test.nodeid] = (
                    time.monotonic() - started,
                    time.process_time() - processor_started,
                    failure,
                )
                reached_in_forks[test.nodeid] = self._forks.take_reached_lines()
                self._forks.forget_processes()
            tracer.stop()
            reached = {name: {path: set() for path in files} for name in measured}
            for path, file in files.items():
                for line, names in tracer.get_data().contexts_by_lineno(file).items():
                    for name in filter(None, names):
                        reached[name][path].add(line)
                for name, places in reached_in_forks.items():
                    reached[name][path].update(line for traced, line in places if traced == file)
            send(({name: Baseline(*measured[name], reached[name]) for name in measured}, list(sys.modules)))

        messages = self._in_fork(measure)
        if not messages:
            pytest.exit("the tests ended their process without a mutant", returncode=2)
        baselines, modules = messages[0]
        for name, baseline in baselines.items():
            if baseline.failure:
                pytest.exit(f"{name} fails without a mutant:\n{baseline.failure}", returncode=2)
        for module in modules:  # or each fork would import them again
            with contextlib.suppress(Exception):  # a test has made the module
                importlib.import_module(module)
        return baselines

    def _try_mutant(
        self,
        mutant: mutations.Mutant,
        function: types.FunctionType,
        tests: Sequence[pytest.Item],
        baselines: dict[str, Baseline],
    ) -> str:
        """Return the first test that fails, hangs or ends its process; empty if the mutant survives."""
        code = _compile(mutant, function.__code__)
        self._forks.order_mutant(function.__code__, code)

        def run_tests(send: Callable[[object], None]) -> None:
            function.__code__ = code
            for test, following in _with_following(tests):
                send(test.nodeid)
                baseline = baselines[test.nodeid]
                signal.setitimer(signal.ITIMER_REAL, SLOWDOWN * baseline.seconds + SPARE_SECONDS)
                signal.setitimer(
                    signal.ITIMER_PROF, SLOWDOWN * baseline.processor_seconds + SPARE_PROCESSOR_SECONDS
                )
                if _run(test, following):
                    return
                self._forks.forget_processes()
            send("")

        return self._in_fork(run_tests)[-1]

    def _in_fork(self, work: Callable[[Callable[[object], None]], None]) -> list:
        """Run `work` in a fork, and return its messages. Processes that it leaves behind are killed."""
        mailbox = self._scratch / "messages"
        mailbox.write_bytes(b"")
        sys.stdout.flush()
        child = os.fork()
        if child == 0:
            try:
                os.setsid()
                # A mutant that deletes a relative path must not find the repository.
                (self._scratch / "work").mkdir(exist_ok=True)
                os.chdir(self._scratch / "work")
                with mailbox.open("ab", buffering=0) as messages:
                    work(lambda message: messages.write(pickle.dumps(message)))
            except Exception:
                traceback.print_exc()
            finally:
                os._exit(0)
        try:
            os.waitpid(child, 0)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child, signal.SIGKILL)
            self._forks.kill_processes()
        received = []
        with mailbox.open("rb") as messages:
            while messages.peek(1):
                received.append(pickle.load(messages))
        return received


def _with_following(tests: Sequence[pytest.Item]) -> Iterator[tuple[pytest.Item, pytest.Item | None]]:
    return zip(tests, [*tests[1:], None], strict=True)


def _run(test: pytest.Item, following: pytest.Item | None) -> str:
    """Run one test, and return its failure; empty if it passes."""
    reports = runner.runtestprotocol(test, log=False, nextitem=following)
    return "".join(report.longreprtext or "failed" for report in reports if report.failed)


def _compile(mutant: mutations.Mutant, original: types.CodeType) -> types.CodeType:
    """Return the code of the changed function. A method is compiled in a class, for `super()`."""
    source = mutant.source
    for class_name in reversed(mutant.function.split(".")[:-1]):
        source = f"class {class_name}:\n{textwrap.indent(source, '    ')}"
    flags = original.co_flags & __future__.annotations.compiler_flag
    code = compile(source, original.co_filename, "exec", flags, dont_inherit=True)
    for name in mutant.function.split("."):
        code = next(
            constant for constant in code.co_consts if inspect.iscode(constant) and constant.co_name == name
        )
    # A mutant without its call of `super()` must still fit the function's closure.
    return code.replace(co_freevars=original.co_freevars)
