"""Makes the random numbers that protect people unpredictable, and leaves the others repeatable.

A ServerApp's global generators start from a public seed. If the app protects people, their states are
*masked*: combined by XOR with bytes derived from a secret. A mask covers the whole state of a Mersenne
Twister, because `numpy.random.seed(n)` and `torch.manual_seed(n)` use 32 bits, which can all be tried.

    sign of protection                               masked
    the manifest promises differential privacy       from the start, even if the app seeds a generator
    the app creates one of Flower's `_PROTECTIONS`   from then on, so that sampling is secret too
    the app calls one of Flower's `_NOISES`          before each call; see below for a real edge
    its code has its own noise (`noise_sources`)     from the first reply, so the first model is repeatable

Each reply adds a mask that depends on its id. So a random first model does not reveal later noise, and a
round that is repeated with other replies gets other noise. XOR commutes: replies may come on any thread.

Without a promise, an app that seeds numpy or PyTorch gets stock Flower's numbers, and a warning.
With one, a client's seeds are mixed with its secret (`secret_seeds`). On a real edge, an app that imports
Opacus counts as having made that promise.

On a real edge, each call of Flower's `_NOISES` draws from a new generator with the system's entropy, whatever
the app has seeded. The app's own generator then continues as if the call had not happened.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import hashlib
import pkgutil
import random
import secrets
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from flwr.server import strategy as older_strategies
from flwr.server.workflow import SecAggPlusWorkflow
from flwr.serverapp import strategy as strategies
from numpy.random import mtrand

from federation.flower import host, noise_sources, secret_seeds
from federation.system import import_hooks
from federation.telemetry import logs

log = logs.get_logger(__name__)

SECRET_BYTES: Final = 32

_PRIVATE_PREFIXES: Final = ("DifferentialPrivacy", "DP")


def _list_noisy_strategies() -> Iterator[type]:
    """Yield the base class of each private strategy that Flower exports, which apps can extend too."""
    for module in (strategies, older_strategies):
        for name in module.__all__:
            if name.startswith(_PRIVATE_PREFIXES):
                bases = reversed(getattr(module, name).__mro__)
                yield next(base for base in bases if base.__name__.startswith(_PRIVATE_PREFIXES))


NOISY_STRATEGIES: Final = tuple(dict.fromkeys(_list_noisy_strategies()))
_PROTECTIONS: Final = (*NOISY_STRATEGIES, SecAggPlusWorkflow)
_NOISES: Final = (
    "flwr.supercore.differential_privacy:add_gaussian_noise_inplace",
    "flwr.compat.common.dp:add_gaussian_noise",
)

_Wrap = Callable[[Callable[..., Any]], Callable[..., Any]]

_installed: list[Randomness] = []


def compute_public_seed(run_id: int, run_config: Mapping[str, object]) -> int:
    """Return the seed of a run's global generators. It differs for each `seed` in the run config.

    The seed 0 is the default of many apps, and gives the same numbers as a run without a seed.
    """
    seed = run_config.get("seed")
    if not seed:
        return run_id
    return int.from_bytes(hashlib.sha256(f"{run_id} {seed}".encode()).digest()[:7])


class Randomness:
    """The global random generators of one app. Thread-safe."""

    def __init__(
        self,
        secret: bytes,
        *,
        is_promised: bool,
        replays_unmasked: bool = False,
        seed_secret: bytes | None,
        has_fresh_noise: bool = False,
    ) -> None:
        """Store the secret, which must never be logged or sent.

        is_promised: the manifest promises differential privacy.
        replays_unmasked: a release without masks began the training. Masks start with the first new reply.
        seed_secret: is mixed into the seeds of a ClientApp.
        has_fresh_noise: Flower's noise never has to be repeated, as at a real edge.
        """
        self._seed_secret, self._has_fresh_noise = seed_secret, has_fresh_noise
        self._secret, self._is_promised, self._replays_unmasked = secret, is_promised, replays_unmasked
        self.protects = is_promised
        """Whether protection is promised, or the app has used one of Flower's."""
        self._own_noise: noise_sources.OwnNoise | None = None
        self._public_seed: int | None = None
        self._was_seeded = self._has_warned = False
        self._lock = threading.RLock()  # a noise function that was imported late may be wrapped twice

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Watch for Flower's protections. Enter before the app is imported, which may create a strategy."""
        with watching(), self.in_force(), import_hooks.after_import("torch", self._seed_late_torch):
            forget_numpy_seed()
            yield

    @contextlib.contextmanager
    def in_force(self) -> Iterator[None]:
        """Take the signs of protection that `watching` sees meanwhile."""
        _installed.append(self)
        try:
            with (
                secret_seeds.mixed_with(self._seed_secret) if self._seed_secret else contextlib.nullcontext()
            ):
                yield
        finally:
            _installed.pop()

    def seed_import(self, public_seed: int, own_noise: noise_sources.OwnNoise | None) -> None:
        """Seed the generators before a ServerApp is imported, which may draw its first model. `seed` follows.

        The import may also draw the seed of the app's own noise, so then these numbers are secret.
        """
        # Another seed than that of `seed`, or the app would draw the same numbers twice.
        self._public_seed = public_seed ^ 1
        self._own_noise = own_noise and dataclasses.replace(own_noise, uses_python=True)
        host.seed(self._public_seed)
        forget_numpy_seed()
        if self.protects or own_noise is not None:
            self._apply([b"import"])

    def _seed_late_torch(self) -> None:
        """A ServerApp has imported PyTorch after its other generators were seeded."""
        if self._public_seed is None:
            return
        torch = sys.modules["torch"]
        torch.manual_seed(self._public_seed)
        if self.protects or self._own_noise is not None:
            self._mask_torch(torch, [b"import"])
            torch.cuda.manual_seed_all(int.from_bytes(self._mask("cuda", [b"import"])[:2].tobytes()))

    def seed(self, public_seed: int, own_noise: noise_sources.OwnNoise | None) -> None:
        """Seed the generators of a loaded ServerApp, so that it draws the same numbers after a restart."""
        self._public_seed, self._own_noise = public_seed, own_noise
        host.seed(public_seed)
        forget_numpy_seed()
        if own_noise is not None:
            log.info("app may add noise, so its random numbers differ between runs", detail=own_noise.place)
        if self.protects:
            self.protect()
        torch = sys.modules.get("torch")
        if torch is not None and (self.protects or own_noise) and not self._replays_unmasked:
            torch.cuda.manual_seed_all(int.from_bytes(self._mask("cuda", [b""])[:2].tobytes()))

    def protect(self) -> None:
        """The app is about to draw numbers that protect people."""
        with self._lock:
            self.protects = True
            if not self._replays_unmasked:
                # The state differs at each call, so that two masks never cancel each other.
                state: Any = np.random.get_state(legacy=False)["state"]
                labels = [bytes(state.get("key", b"")), str(random.getstate()).encode()]
                if self._seed_secret:  # the hub can make a client repeat its seeds
                    labels.append(secrets.token_bytes(SECRET_BYTES))
                self._apply(labels)

    @contextlib.contextmanager
    def drawing_noise(self) -> Iterator[None]:
        """One of Flower's functions draws noise from numpy's global generator during the block."""
        if self._is_promised or not self._has_fresh_noise:
            self.protect()
        if not self._has_fresh_noise:
            yield
            return
        with self._lock:
            self.protects = True
            app_bits, app_state = mtrand.get_bit_generator(), np.random.get_state(legacy=False)
            mtrand.set_bit_generator(np.random.MT19937(secrets.randbits(32 * secret_seeds.WORDS)))
            try:
                yield
            finally:
                mtrand.set_bit_generator(app_bits)
                np.random.set_state(app_state)  # it includes the second normal value of the last pair

    def replied(self, replies: Iterable[bytes]) -> None:
        """The app gets replies. Each has a label that is unique, and the same after a restart."""
        labels = list(replies)
        if labels:
            with self._lock:
                self._replays_unmasked = False
                if self.protects or self._own_noise is not None:
                    self._apply(labels)

    def state(self) -> list[bool]:
        """Return what a snapshot needs besides the generators' states."""
        return [self.protects, self._replays_unmasked, self._is_numpy_seeded()]

    def restore(self, state: list[bool]) -> None:
        """Continue from a result of `state`."""
        protects, self._replays_unmasked, self._was_seeded = state
        self.protects = protects or self._is_promised

    def _is_numpy_seeded(self) -> bool:
        bits: Any = mtrand.get_bit_generator()
        return self._was_seeded or bits.seed_seq is None  # numpy.random.seed removes it

    def _mask(self, generator: str, labels: list[bytes]) -> npt.NDArray[np.uint32]:
        digest = hashlib.shake_256(b"\0".join([self._secret, generator.encode(), *labels]))
        return np.frombuffer(digest.digest(4 * secret_seeds.WORDS), "<u4")

    def _apply(self, labels: list[bytes]) -> None:
        is_server = self._public_seed is not None  # a client's generators start from the system's entropy
        if is_server and (self.protects or (self._own_noise is not None and self._own_noise.uses_python)):
            version, (*words, position), _ = random.getstate()
            masked = np.array(words, np.uint32) ^ self._mask("python", labels)
            random.setstate((version, (*masked.tolist(), position), None))
        if isinstance(mtrand.get_bit_generator(), np.random.MT19937) and self._may_mask(
            "numpy.random.seed", is_seeded=self._is_numpy_seeded()
        ):
            state: Any = np.random.get_state()
            np.random.set_state((state[0], state[1] ^ self._mask("numpy", labels), state[2], 0, 0.0))
        torch = sys.modules.get("torch") if is_server else None
        if torch and self._may_mask("torch.manual_seed", is_seeded=torch.initial_seed() != self._public_seed):
            self._mask_torch(torch, labels)

    def _mask_torch(self, torch: Any, labels: list[bytes]) -> None:
        torch_state = torch.get_rng_state()
        torch_state.numpy()[secret_seeds.TORCH_WORDS].view(np.uint64)[:] ^= self._mask("torch", labels)
        torch.set_rng_state(torch_state)

    def _may_mask(self, seed_function: str, *, is_seeded: bool) -> bool:
        if self._is_promised or not is_seeded:
            return True
        if not self._has_warned:
            self._has_warned = True
            log.warning(
                "noise from the app's own seed can be subtracted",
                detail=f"for privacy, remove {seed_function} or set spec.privacy.differentialPrivacy",
            )
        return False


@contextlib.contextmanager
def watching() -> Iterator[None]:
    """Report each use of Flower's protections to the `Randomness` that is in force."""
    places: list[tuple[object, str, _Wrap]] = [(cls, "__init__", _announcing) for cls in _PROTECTIONS]
    for reference in _NOISES:
        try:
            noise = pkgutil.resolve_name(reference)
        except (ImportError, AttributeError):  # the self-test has noticed it, and its verdict applies
            continue
        modules = [module for name, module in list(sys.modules.items()) if name.startswith("flwr.")]
        name = noise.__name__
        places += [(module, name, _drawing_noise) for module in modules if vars(module).get(name) is noise]
    with contextlib.ExitStack() as undo:
        for owner, name, wrap in places:
            original = getattr(owner, name)
            undo.callback(setattr, owner, name, original)
            setattr(owner, name, wrap(original))
        yield


def _drawing_noise(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def drawing_noise(*args: Any, **kwargs: Any) -> Any:
        with _installed[-1].drawing_noise() if _installed else contextlib.nullcontext():
            return function(*args, **kwargs)

    return drawing_noise


def _announcing(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def announcing(*args: Any, **kwargs: Any) -> Any:
        if _installed:
            _installed[-1].protect()
        return function(*args, **kwargs)

    return announcing


def forget_numpy_seed() -> None:
    """Keep numpy's state in a new bit generator, on which a later numpy.random.seed shows."""
    if isinstance(previous := mtrand.get_bit_generator(), np.random.MT19937):
        bits = np.random.MT19937()
        bits.state = previous.state
        mtrand.set_bit_generator(bits)


def generators() -> dict[str, Any]:
    """Return the states of the process's random generators."""
    states: dict[str, Any] = {"random": random.getstate(), "numpy": np.random.get_state(legacy=False)}
    if (torch := sys.modules.get("torch")) is not None:
        states["torch"] = torch.get_rng_state().numpy()
        if torch.cuda.is_initialized():
            states["cuda"] = [state.numpy() for state in torch.cuda.get_rng_state_all()]
        if torch.backends.mps.is_available():
            states["mps"] = torch.mps.get_rng_state().numpy()
    if _installed:
        states["masks"] = _installed[-1].state()
    return states


def restore_generators(states: Mapping[str, Any]) -> None:
    random.setstate(states["random"])
    np.random.set_state(states["numpy"])
    if _installed and "masks" in states:  # snapshots of older releases do not have it
        _installed[-1].restore(states["masks"])
    if "torch" in states:
        import torch  # the app had imported it at that time

        torch.set_rng_state(torch.from_numpy(states["torch"]))
        if "cuda" in states:
            of_devices = states["cuda"][: torch.cuda.device_count()]  # this node may have fewer
            if of_devices:  # until CUDA starts, torch queues the states, and applies an app's seed after them
                torch.cuda.init()
            torch.cuda.set_rng_state_all([torch.from_numpy(state) for state in of_devices])
        if "mps" in states and torch.backends.mps.is_available():
            torch.mps.set_rng_state(torch.from_numpy(states["mps"]))
