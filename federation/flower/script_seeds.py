"""Lets all copies of a simulation's script draw the same random numbers up to `start_simulation`.

Flower runs such a script once, so an unseeded split of the rows is the same for the server and all clients.
Hanse runs a copy at the hub and at each edge. So each edge begins with the hub's public seed.
"""

from __future__ import annotations

import contextlib
import pathlib
import random
import sys
from collections.abc import Iterator
from typing import Any

import numpy as np
from numpy.random import mtrand

from federation.apps import config as app_config
from federation.flower import host, noise_sources, randomness
from federation.system import import_hooks


def may_share_seed(directory: pathlib.Path) -> bool:
    """Whether hub and edges run the same script, and it has no sign of privacy noise. Raises: AppError.

    The hub could subtract noise that follows from a public seed.
    """
    scripts = app_config.load(directory).scripts
    if scripts is None or scripts.server != scripts.client:
        return False
    return noise_sources.find(directory.rglob("*.py")) is None


@contextlib.contextmanager
def share_seed(public_seed: int) -> Iterator[None]:
    """Seed the global generators as the hub does, for the duration of the block.

    Afterwards they get fresh entropy, so that the clients shuffle independently. A generator that the block
    has seeded itself keeps its state.
    """
    host.seed(public_seed)
    randomness.forget_numpy_seed()
    numpy_bits: Any = mtrand.get_bit_generator()
    seed_python, is_python_seeded = random.seed, False

    def record_seed(*arguments: Any, **options: Any) -> None:
        nonlocal is_python_seeded
        is_python_seeded = True
        seed_python(*arguments, **options)

    random.seed = record_seed  # Python's generator does not show whether it was seeded
    try:
        with import_hooks.after_import("torch", lambda: sys.modules["torch"].manual_seed(public_seed)):
            yield
    finally:
        random.seed = seed_python
        if not is_python_seeded:
            random.seed()
        if mtrand.get_bit_generator() is numpy_bits and numpy_bits.seed_seq is not None:
            mtrand.set_bit_generator(np.random.MT19937())
        torch = sys.modules.get("torch")
        if torch is not None and torch.initial_seed() == public_seed:
            torch.seed()
