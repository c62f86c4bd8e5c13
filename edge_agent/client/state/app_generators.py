"""Reads and restores the random generators of a ClientApp, and names what a restart would lose.

The generators are the global ones of Python, numpy and PyTorch, and those that are variables of the app's
modules, such as `rng = numpy.random.default_rng(1)`.
"""

from __future__ import annotations

import base64
import json
import random
import sys
from collections.abc import Callable
from typing import Any

import numpy as np

from edge_agent.client.state import module_variables
from federation.flower import generators, randomness


class AppGenerators:
    """Create it after the app's import, and use it on the thread that runs the app.

    is_of_app: whether the module with this name is the app's own.
    lost: returns the variables that a restart would reset (default: all that have changed).
    """

    def __init__(self, is_of_app: Callable[[str], bool], lost: Callable[[], list[str]] | None = None) -> None:
        self._lost = lost
        self._modules = module_variables.Modules(is_of_app, skipped=module_variables.libraries)
        self._imported = self._modules.names()
        self._markers, _ = self._variables()

    def read(self) -> tuple[str, list[str]]:
        """Return the states of all generators as JSON, and the names of what else has changed since the
        app's import.
        """
        markers, app_generators = self._variables()
        global_states = randomness.generators()
        if "cuda" in global_states:
            # cuDNN has a hidden generator for the dropout in recurrent layers. Setting CUDA's state makes
            # torch seed it again from that state, as it does after a restart and in a pool.
            cuda = sys.modules["torch"].cuda
            cuda.set_rng_state_all(cuda.get_rng_state_all())
        version, words, spare_normal = global_states["random"]
        global_states["random"] = version, np.array(words, np.uint32), spare_normal  # is encoded faster
        states = {
            "global": global_states,
            "own": {name: _state_of(value) for name, value in app_generators.items()},
        }
        libraries = (name for name in generators.OTHER_LIBRARIES if name in sys.modules)
        return json.dumps(states, default=_encoded_array), [
            *(self._lost() if self._lost else module_variables.changed(self._markers, markers)),
            *(f"module {name}" for name in self._modules.names() if name not in self._imported),
            *(f"the random generator of {name}" for name in libraries),
        ]

    def restore(self, states: str) -> list[str]:
        """Continue from the states of `read`. Return the names of the generators that cannot."""
        decoded = json.loads(states, object_hook=_decoded_array)
        failed = []
        try:
            randomness.restore_generators(
                {**decoded["global"], "random": _tuples(decoded["global"]["random"])}
            )
        except (ValueError, TypeError, RuntimeError, ImportError):  # such as another kind of bit generator
            failed.append("the global random generators")
        present = dict(module_variables.variables(self._imported))
        for name, state in decoded["own"].items():
            try:
                _set_state(present[name], state)
            except (ValueError, TypeError, LookupError, RuntimeError, AttributeError):
                failed.append(name)
        return failed

    def _variables(self) -> tuple[module_variables.Markers, dict[str, object]]:
        """Return the markers of the app's variables, and its generators by name."""
        markers, app_generators = module_variables.Markers(), {}
        of_torch = getattr(sys.modules.get("torch"), "Generator", None)
        for name, value in module_variables.variables(self._imported):
            kind = type(value)
            if kind is of_torch or (kind in generators.KINDS and generators.is_supported(value)):
                markers[name], app_generators[name] = "generator", value
            else:
                markers[name] = module_variables.marker(value)
        return markers, app_generators


def _is_of_torch(value: object) -> bool:
    return type(value) is getattr(sys.modules.get("torch"), "Generator", None)


def _state_of(generator: Any) -> Any:
    return generator.get_state().numpy() if _is_of_torch(generator) else generators.state_of(generator)


def _set_state(generator: Any, state: Any) -> None:
    if _is_of_torch(generator):
        generator.set_state(sys.modules["torch"].from_numpy(state))
    else:
        generators.set_state(generator, _tuples(state) if isinstance(generator, random.Random) else state)


def _tuples(state: Any) -> Any:
    """Return the state of Python's generator, whose tuples JSON has turned into lists."""
    version, words, spare_normal = state
    return version, tuple(map(int, words)), spare_normal


def _encoded_array(array: Any) -> dict[str, str]:
    return {"dtype": array.dtype.str, "base64": base64.b64encode(array.tobytes()).decode()}


def _decoded_array(fields: dict[str, Any]) -> Any:
    if fields.keys() != {"dtype", "base64"}:
        return fields
    return np.frombuffer(base64.b64decode(fields["base64"]), fields["dtype"]).copy()
