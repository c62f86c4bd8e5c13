"""Keeps one PyTorch model for all clients of a process, and resets it between them.

A copy for each edge would not fit on a GPU. So the next edge gets the same object, in which nothing of the
last one may remain:

    gradients, buffers, hooks, the layers' attributes    are as they were after the build
    a parameter that training may change                 is overwritten by the hub's arrays
    any other parameter                                  must be untouched, because no copy of it is kept
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from typing import Any, Final

_TENSORS_AND_LAYERS: Final = ("_parameters", "_buffers", "_modules")


class ReusedModel:
    def __init__(self, network: Any) -> None:
        self.network = network
        owners = [*network.modules(), *network.parameters()]
        self._attributes = [(owner, _copy_attributes(vars(owner))) for owner in owners]
        self._buffers = [(buffer, buffer.detach().to("cpu", copy=True)) for buffer in network.buffers()]
        self._parameters = [
            (name, parameter, parameter.requires_grad, _mark(parameter))
            for name, parameter in network.named_parameters()
        ]

    def reset(self, load: Callable[[Any], None]) -> None:
        """Remove what the last message has left.

        Args:
            load: Writes the hub's arrays into the network.

        Raises:
            ValueError: A parameter could keep what another edge has trained.
        """
        for owner, attributes in self._attributes:
            vars(owner).clear()
            vars(owner).update(_copy_attributes(attributes))
        for buffer, values in self._buffers:
            buffer.detach().copy_(values)
        earlier_marks = [_mark(parameter) for _, parameter, _, _ in self._parameters]
        load(self.network)
        for (name, parameter, is_trained, first_mark), earlier in zip(
            self._parameters, earlier_marks, strict=True
        ):
            is_overwritten = _mark(parameter) != earlier
            if not is_overwritten and (is_trained or earlier != first_mark):
                raise ValueError(
                    f"the shared model's parameter {name} can change, and is not among the arrays, so one "
                    "edge could get the values of another; pass the arrays, or freeze the parameter and move "
                    "it to its device while the model is built"
                )
            parameter.grad = None
            parameter.requires_grad_(is_trained)
            for hooks in (parameter._backward_hooks, parameter._post_accumulate_grad_hooks):
                if hooks:
                    hooks.clear()

    def list_lasting_parts(self) -> Iterator[object]:
        """Yield the classes and attributes that the next edge gets, other than tensors and layers."""
        for owner, attributes in self._attributes:
            yield type(owner)
            yield from (value for name, value in attributes.items() if name not in _TENSORS_AND_LAYERS)


by_name: Final[dict[str, ReusedModel]] = {}


def _mark(parameter: Any) -> tuple[int, int]:
    """Return a value that changes when torch writes to a tensor, converts it or moves it."""
    return parameter._version, parameter.data_ptr()


def _copy_attributes(attributes: dict[str, Any]) -> dict[str, Any]:
    return {
        name: copy.copy(value) if isinstance(value, dict | list | set) else value
        for name, value in attributes.items()
    }
