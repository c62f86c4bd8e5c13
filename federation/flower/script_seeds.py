"""Seeds the global random generators while a script loads, and gives them fresh entropy afterwards.

- Flower runs a script with `start_simulation` once, so an unseeded split of the rows is the same for the
  server and all clients. Hanse runs a copy at the hub and at each edge, so each begins with the hub's seed.
  From that call on, each edge has fresh generators, even if the script has seeded them itself
  (`secret_seeds.renew_generators`).
- A restarted client loads its script again, which must give the same split as before. So each load of any
  other script begins with the same secret seed.
"""

from __future__ import annotations

import contextlib
import pathlib
import random
import secrets
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
from numpy.random import mtrand

from federation.apps import config as app_config
from federation.flower import host, noise_sources, randomness
from federation.system import import_hooks


def may_share_seed(directory: pathlib.Path, *, is_private: bool = False) -> bool:
    """Whether hub and edges run the same script, and it has no sign of privacy noise. Raises: AppError.

    The hub could subtract noise that follows from a public seed.
    """
    scripts = app_config.load(directory).scripts
    if scripts is None or scripts.server != scripts.client:
        return False
    return noise_sources.find_in_app(directory, is_private=is_private) is None


def share_seed(public_seed: int) -> contextlib.AbstractContextManager[None]:
    """Seed the global generators as the hub does, for the duration of a block."""
    host.seed(public_seed)
    randomness.forget_numpy_seed()

    def unseed_torch(torch: Any) -> None:
        if torch.initial_seed() == public_seed:
            torch.seed()

    return _unseeding(lambda torch: torch.manual_seed(public_seed), unseed_torch)


def repeat_draws(secret: bytes) -> contextlib.AbstractContextManager[None]:
    """Seed the global generators from 64 secret bytes, for the duration of a block."""
    random.seed(secret[:28])
    mtrand.set_bit_generator(np.random.MT19937(int.from_bytes(secret[28:56])))
    torch_seed, own_calls = int.from_bytes(secret[56:63]), list[object]()

    def seed_torch(torch: Any) -> None:
        nonlocal own_calls
        torch.default_generator.manual_seed(torch_seed)
        torch.cuda.manual_seed_all(torch_seed)
        own_calls = _list_waiting_seeds(torch)

    def unseed_torch(torch: Any) -> None:
        if own_calls and _list_waiting_seeds(torch) == own_calls:
            torch.cuda.manual_seed_all(secrets.randbits(63))
        for generator in (torch.default_generator, *torch.cuda.default_generators):
            if generator.initial_seed() == torch_seed:
                generator.seed()

    return _unseeding(seed_torch, unseed_torch)


def _list_waiting_seeds(torch: Any) -> list[object]:
    """Return the calls that will seed CUDA when it starts. Asking for its seed would start it."""
    if torch.cuda.is_initialized() or not torch.cuda.device_count():
        return []
    return list(torch.cuda._lazy_seed_tracker.get_calls())


@contextlib.contextmanager
def _unseeding(seed_torch: Callable[[Any], object], unseed_torch: Callable[[Any], None]) -> Iterator[None]:
    """Give fresh entropy to each generator that the block has not seeded or set itself.

    Clients then shuffle independently, and a restarted one cannot repeat noise that it has already used.
    """
    # Python's generator shows a seed only by dropping its spare normal value, so it is given one.
    version, words, _ = random.getstate()
    random.setstate((version, words, random.Random(hash(words)).gauss()))  # noqa: S311
    numpy_bits: Any = mtrand.get_bit_generator()
    numpy_state, began = numpy_bits.state, time.process_time()
    if "torch" in sys.modules:
        seed_torch(sys.modules["torch"])
    try:
        with import_hooks.after_import("torch", lambda: seed_torch(sys.modules["torch"])):
            yield
    finally:
        if random.getstate()[2] is not None:
            random.seed()
        is_unseeded = mtrand.get_bit_generator() is numpy_bits and numpy_bits.seed_seq is not None
        if is_unseeded and _follows(numpy_bits.state, numpy_state, time.process_time() - began):
            mtrand.set_bit_generator(np.random.MT19937())
        if "torch" in sys.modules:
            unseed_torch(sys.modules["torch"])


def _follows(state: Any, earlier_state: Any, cpu_seconds: float) -> bool:
    """Whether draws have led to a state of numpy's generator, because `set_state` leaves no other trace.

    This repeats the draws in bulk, which is faster than any way in which a script can have made them.
    """
    present, earlier = np.random.MT19937(), np.random.MT19937()
    present.state, earlier.state = state, earlier_state
    first, second = present.random_raw(2)
    deadline, words = time.process_time() + 2 * cpu_seconds, np.empty(0, np.uint64)
    while True:
        words = np.concatenate([words[-1:], earlier.random_raw(2**16)])
        if ((words[:-1] == first) & (words[1:] == second)).any():
            return True
        if time.process_time() > deadline:
            return False
