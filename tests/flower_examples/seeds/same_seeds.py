"""Gives a project without seeds the same random numbers on stock Flower and on Hanse.

Both sides seed the global generators when an entry point starts, and before each message. So the numbers do
not depend on which process answers a message. This directory is on the PYTHONPATH of both.
"""

from __future__ import annotations

import functools
import importlib
import random
import sys
from typing import Any

import numpy as np
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp


def install(*libraries: str) -> None:
    """Import the libraries, whose generators the project may use at once, and seed all."""
    for name in libraries:
        importlib.import_module(name)
    for kind in (ClientApp, ServerApp):
        if not hasattr(kind.__call__, "__wrapped__"):
            kind.__call__ = _seed_before(kind.__call__)  # type: ignore[method-assign]
    _seed()


def _seed_before(method: Any) -> Any:
    @functools.wraps(method)
    def call(*arguments: Any, **keywords: Any) -> Any:
        _seed()
        return method(*arguments, **keywords)

    return call


def _seed() -> None:
    random.seed(0)
    np.random.seed(0)
    if torch := sys.modules.get("torch"):
        torch.manual_seed(0)
    if tensorflow := sys.modules.get("tensorflow"):
        tensorflow.random.set_seed(0)
