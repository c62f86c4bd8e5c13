"""Observes whether a script draws unseeded random numbers while it loads, which its next start cannot repeat.

A variable that is too large to save may depend on them, as a shuffled table does. The observation covers the
global generators of Python, numpy and torch, and `numpy.random.default_rng()`. Other sources go unnoticed, so
`script_state` also compares what a later start has really created.
"""

from __future__ import annotations

import contextlib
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
    def observing(self) -> Iterator[None]:
        with (
            self._observe_global(random, random.getstate),
            self._observe_global(np.random, lambda: pickle.dumps(np.random.get_state(legacy=False))),
            self._observe_new_generators(),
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


def _has_seed(*arguments: object, **options: object) -> bool:
    return next(iter((*arguments, *options.values())), None) is not None
