"""Mixes a client's secret into the seeds that its app gives the global random generators.

Apps often seed with the round's number, and then draw privacy noise. The hub could compute that noise. With
the secret, equal seeds still give one client equal numbers, such as the same split of its rows. The secret
sets the whole state of a Mersenne Twister, because all seeds of 32 bits can be tried.

Equal noise on two results reveals their difference, and the hub can repeat a round's number. So each step of
Opacus also gets new entropy. Generators that the app creates itself are not changed.

The app chooses the versions of its libraries, so a replacement may have no effect. Each one is therefore
probed when its library is imported (`seed_probes`), and `check` refuses the app if a probe has failed.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import importlib
import random
import secrets
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from numpy.random import mtrand

from federation.apps import errors
from federation.flower import seed_probes
from federation.system import import_hooks

WORDS: Final = 624
"""The 32-bit words in the state of a Mersenne Twister."""

TORCH_WORDS: Final = slice(24, 24 + 8 * WORDS)
"""Their bytes in torch.get_rng_state(), 8 for each (CPUGeneratorImplStateLegacy in ATen)."""

_Function = Callable[..., Any]

_secrets: list[bytes] = []
"""The last is in force. Clients of a pool share libraries, which may keep a replaced function."""


_problems: dict[types.ModuleType, str] = {}
"""By library that was probed in this process: why its replacements do not work; empty if they do."""


class SeedsNotSecretError(errors.AppError):
    """The hub could compute the noise that the app draws."""


@contextlib.contextmanager
def mixed_with(secret: bytes) -> Iterator[None]:
    """Replace the seeding functions of Python, numpy and PyTorch during the block."""
    with _use_secret(secret), contextlib.ExitStack() as undo:
        for name in _LIBRARIES:
            if name in sys.modules:
                _protect(name, undo)
            else:
                undo.enter_context(import_hooks.after_import(name, functools.partial(_protect, name, undo)))
        yield


def check() -> None:
    """Raise SeedsNotSecretError if a secret is in force, and an imported library escapes it."""
    for name in _LIBRARIES if _secrets else ():
        if (library := sys.modules.get(name)) is None:
            continue
        if problem := _problems.get(library, "it was not imported from its source files"):
            title = f"{name} {getattr(library, '__version__', '')}".strip()
            raise SeedsNotSecretError(
                f"the app's noise must be secret, but the hub could compute the noise of "
                f"{title}, because {problem}; pin another version of {name} in the app's dependencies"
            )


def renew_generators() -> None:
    """Give the global generators fresh entropy, whatever a script has seeded them with.

    Flower runs the clients of a simulation in other processes, which the script's own seeds do not reach.
    With those seeds, all edges would draw the same noise, and the hub, which runs the script too, knows it.
    """
    random.seed()
    mtrand.set_bit_generator(np.random.MT19937())
    if (torch := sys.modules.get("torch")) is not None:
        torch.seed()  # of all devices, but the CPU's generator uses only 32 of its bits
        _set_torch_words(np.frombuffer(secrets.token_bytes(4 * WORDS), "<u4"))


@contextlib.contextmanager
def _use_secret(secret: bytes) -> Iterator[None]:
    _secrets.append(secret)
    try:
        yield
    finally:
        _secrets.pop()


def _protect(name: str, undo: contextlib.ExitStack) -> None:
    """Replace a library's functions. An error must wait for `check`, because an app could catch it."""
    library, (adapt, probe) = sys.modules[name], _LIBRARIES[name]
    try:
        adapt(undo)
        if library not in _problems:
            probe(_use_secret)
            _problems[library] = ""
    except seed_probes.ProbeFailedError as error:
        _problems[library] = str(error)
    except Exception as error:
        _problems[library] = f"Hanse cannot adapt this version ({type(error).__name__}: {error})"


def _replace(undo: contextlib.ExitStack, owner: object, name: str, replacement: _Function) -> None:
    """The replacement gets the original function before its arguments."""
    original = getattr(owner, name)

    @functools.wraps(original)
    def call(*args: Any, **kwargs: Any) -> Any:
        return replacement(original, *args, **kwargs) if _secrets else original(*args, **kwargs)

    undo.callback(setattr, owner, name, original)
    setattr(owner, name, call)


def _derive(label: str) -> npt.NDArray[np.uint32]:
    return np.frombuffer(hashlib.shake_256(_secrets[-1] + label.encode()).digest(4 * WORDS), "<u4")


def _adapt_python(undo: contextlib.ExitStack) -> None:
    _replace(undo, random, "seed", _seed_python)


def _adapt_numpy(undo: contextlib.ExitStack) -> None:
    _replace(undo, np.random, "seed", _seed_numpy)


def _seed_python(original: _Function, *args: Any, **kwargs: Any) -> None:
    original(*args, **kwargs)
    original(_derive(f"python {random.getstate()}").tobytes())


def _seed_numpy(original: _Function, *args: Any, **kwargs: Any) -> None:
    original(*args, **kwargs)
    original(_derive(f"numpy {np.random.bytes(32).hex()}"))


def _adapt_torch(undo: contextlib.ExitStack) -> None:
    torch = sys.modules["torch"]
    for module in (torch, torch.random):
        _replace(undo, module, "manual_seed", _seed_torch)
    for device in ("cuda", "mps", "xpu"):  # torch.manual_seed calls these
        for name in ("manual_seed", "manual_seed_all"):
            if hasattr(getattr(torch, device, None), name):
                _replace(undo, getattr(torch, device), name, _seed_device)


def _seed_torch(original: _Function, seed: int) -> Any:
    generator = original(seed)
    _set_torch_words(_derive(f"torch {int(seed)}"))
    return generator


def _seed_device(original: _Function, seed: int) -> Any:
    return original(int.from_bytes(_derive(f"device {int(seed)}")[:2].tobytes()))


def _set_torch_words(words: npt.NDArray[np.uint32]) -> None:
    torch = sys.modules["torch"]
    state = torch.get_rng_state()
    state.numpy()[TORCH_WORDS].view(np.uint64)[:] = words
    torch.set_rng_state(state)


def _adapt_opacus(undo: contextlib.ExitStack) -> None:
    for optimizer in vars(importlib.import_module("opacus.optimizers")).values():
        if isinstance(optimizer, type) and "pre_step" in vars(optimizer):  # it clips, and adds the noise
            _replace(undo, optimizer, "pre_step", _step_with_new_entropy)


def _step_with_new_entropy(original: _Function, *args: Any, **kwargs: Any) -> Any:
    torch = sys.modules["torch"]
    _set_torch_words(_derive(secrets.token_hex()))
    if torch.cuda.is_initialized():
        torch.cuda.manual_seed_all(secrets.randbits(63))
    if torch.backends.mps.is_available():
        torch.mps.manual_seed(secrets.randbits(63))
    return original(*args, **kwargs)


_LIBRARIES: Final = {
    "random": (_adapt_python, seed_probes.probe_python),
    "numpy": (_adapt_numpy, seed_probes.probe_numpy),
    "torch": (_adapt_torch, seed_probes.probe_torch),
    "opacus": (_adapt_opacus, seed_probes.probe_opacus),
}
