"""Makes a GPU compute the same bytes each time, so that a resumed training equals an undisturbed one."""

import contextlib
import logging
import os
from collections.abc import Callable, Iterator
from typing import TypeVar

import torch

Result = TypeVar("Result")

os.environ.setdefault("CUBLAS_WORKSPACE_CONFIG", ":4096:8")  # older versions of torch require it


@contextlib.contextmanager
def required() -> Iterator[None]:
    torch.use_deterministic_algorithms(True)
    try:
        yield
    finally:
        torch.use_deterministic_algorithms(False)


def attempt(step: Callable[..., Result], *arguments: object) -> Result:
    """Run a step. If torch has no deterministic algorithm for it, give up on that for the rest of the block.

    `warn_only=True` would be shorter, but it leaves attention nondeterministic in every network.
    """
    try:
        return step(*arguments)
    except RuntimeError as error:
        operation, is_lacking, _ = str(error).partition(" does not have a deterministic implementation")
        if not is_lacking:
            raise
    logging.getLogger("flwr").warning(
        "torch has no deterministic algorithm for %s, so a repeated or resumed training may differ slightly",
        operation,
    )
    torch.use_deterministic_algorithms(False)
    return step(*arguments)
