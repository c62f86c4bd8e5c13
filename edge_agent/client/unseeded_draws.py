"""Observes whether a script draws unseeded random numbers while it loads, which its next start cannot repeat.

A variable that is too large to save may depend on them, as a shuffled table does. The observation covers the
global generators of Python, numpy and torch, `numpy.random.default_rng()`, and the generators of Python and
numpy that the app's own code creates. Other sources go unnoticed, so `script_state` also compares what a
later start has really created.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import itertools
import linecache
import pickle
import random
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

from edge_agent.client import stand_ins
from federation.system import import_hooks


class UnseededDraws:
    """What one load has drawn.

    Torch is kept apart because most scripts create an unseeded model, which does not affect their rows.
    """

    def __init__(self) -> None:
        self.affects_arrays = self.affects_tensors = False

    @contextlib.contextmanager
    def observing(self, is_of_app: Callable[[str, str], bool]) -> Iterator[None]:
        """is_of_app: Whether the module with this name and file is the app's own."""
        with (
            self._observe_global(random, random.getstate),
            self._observe_global(np.random, lambda: pickle.dumps(np.random.get_state(legacy=False))),
            self._observe_new_generators(),
            self._observe_entropy(is_of_app),
            self._observe_torch(),
        ):
            yield

    def _note_draw(self) -> None:
        self.affects_arrays = self.affects_tensors = True

    @contextlib.contextmanager
    def _observe_global(self, module: types.ModuleType, read_state: Callable[[], object]) -> Iterator[None]:
        unseeded_state: object | None = read_state()

        def check() -> None:
            if unseeded_state is not None and read_state() != unseeded_state:
                self._note_draw()

        def seed(original: Callable[..., None], *arguments: Any, **options: Any) -> None:
            nonlocal unseeded_state
            check()
            original(*arguments, **options)
            unseeded_state = None if _has_seed(*arguments, **options) else read_state()

        with stand_ins.wrapping(module, "seed", seed):
            yield
        check()

    @contextlib.contextmanager
    def _observe_new_generators(self) -> Iterator[None]:
        first_states = []

        def create(original: Callable[..., np.random.Generator], *arguments: Any, **options: Any) -> object:
            generator = original(*arguments, **options)
            if not _has_seed(*arguments, **options):
                first_states.append((generator, generator.bit_generator.state))
            return generator

        with stand_ins.wrapping(np.random, "default_rng", create):
            yield
        if any(generator.bit_generator.state != state for generator, state in first_states):
            self._note_draw()

    @contextlib.contextmanager
    def _observe_entropy(self, is_of_app: Callable[[str, str], bool]) -> Iterator[None]:
        """Count only the app's own generators, because libraries create some for names and retries."""

        def check(caller: types.FrameType) -> None:
            while caller.f_back is not None and caller.f_globals.get("__name__") == random.__name__:
                caller = caller.f_back
            module, code = caller.f_globals.get("__name__", ""), caller.f_code
            if is_of_app(module, code.co_filename) and not _calls_seeded_random_state(code, caller.f_lasti):
                self._note_draw()

        def seed(original: Callable[..., None], generator: object, *arguments: Any, **options: Any) -> None:
            if not _has_seed(*arguments, **options):
                check(sys._getframe(2))  # frame 1 belongs to the stand-in
            original(generator, *arguments, **options)

        def fetch_entropy(original: Callable[[int], int], bits: int) -> int:
            check(sys._getframe(2))
            return original(bits)

        with contextlib.ExitStack() as stack:
            stack.enter_context(stand_ins.wrapping(random.Random, "seed", seed))
            if hasattr(np.random.bit_generator, "randbits"):  # the name is not part of numpy's API
                stack.enter_context(stand_ins.wrapping(np.random.bit_generator, "randbits", fetch_entropy))
            yield

    @contextlib.contextmanager
    def _observe_torch(self) -> Iterator[None]:
        def read_state() -> tuple[int, bytes]:
            torch = sys.modules["torch"]
            return torch.initial_seed(), bytes(torch.get_rng_state().tolist())

        first_states = [read_state()] if "torch" in sys.modules else []
        with import_hooks.after_import("torch", lambda: first_states.append(read_state())):
            yield
        if first_states:
            (first_seed, first_state), (seed, state) = first_states[0], read_state()
            self.affects_tensors |= seed == first_seed and state != first_state


@functools.lru_cache(maxsize=256)
def _calls_seeded_random_state(code: types.CodeType, offset: int) -> bool:
    """`RandomState` fetches entropy even if it has a seed, so only the source shows the difference."""
    first_line, last_line, start, end = next(itertools.islice(code.co_positions(), offset // 2, None))
    assert first_line is not None  # only Python's own bookkeeping has no lines
    assert last_line is not None
    lines = [
        linecache.getline(code.co_filename, number).encode() for number in range(first_line, last_line + 1)
    ]
    lines[-1] = lines[-1][:end]
    try:
        call = ast.parse(b"(%b)" % b"".join(lines)[start:], mode="eval").body
    except SyntaxError:  # the file has changed, or Python keeps no columns
        return False
    if not isinstance(call, ast.Call) or not ast.unparse(call.func).endswith("RandomState"):
        return False
    return any(ast.unparse(seed) != "None" for seed in (*call.args, *(word.value for word in call.keywords)))


def _has_seed(*arguments: object, **options: object) -> bool:
    return next(iter((*arguments, *options.values())), None) is not None
