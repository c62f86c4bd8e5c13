"""Keeps one PyTorch model for all clients of a process, and resets it between them.

A copy for each edge would not fit on a GPU. So the next edge gets the same object, in which nothing of the
last one may remain:

    gradients, buffers, hooks, attributes, configurations    are as they were after the build
    a parameter that training may change                     is overwritten by the hub's arrays
    any other parameter                                      must be unchanged, because no copy of it is kept
"""

from __future__ import annotations

import copy
import importlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

_TENSORS_AND_LAYERS: Final = ("_parameters", "_buffers", "_modules")
_HOOKS: Final = ("_backward_hooks", "_post_accumulate_grad_hooks")


class _Parameter:
    """Remembers a parameter as it was built."""

    def __init__(self, name: str, tensor: Any) -> None:
        self.name, self.tensor = name, tensor
        self._is_trained = tensor.requires_grad
        self._form = tensor.dtype, tensor.device, tensor.shape
        self._checksum = None if self._is_trained else _sum_bits(tensor)
        self._hooks = {kind: dict(getattr(tensor, kind) or {}) for kind in _HOOKS}

    def check(self, *, is_overwritten: bool) -> None:
        """Raise ValueError if the parameter may have anything of an earlier message."""
        tensor = self.tensor
        if self._is_trained and not is_overwritten:
            raise ValueError(
                f"the shared model's parameter {self.name} is neither frozen nor among the arrays, so one "
                "edge could get the values of another; pass the arrays, or freeze it while the model is built"
            )
        is_converted = (tensor.dtype, tensor.device, tensor.shape) != self._form
        if is_converted or (not is_overwritten and _sum_bits(tensor) != self._checksum):
            raise ValueError(
                f"the shared model's parameter {self.name} has changed since the model was built; convert "
                "or move the model while it is built, and merge an adapter only into a copy"
            )

    def reset(self) -> None:
        self.tensor.grad = None
        self.tensor.requires_grad_(self._is_trained)
        for kind, first_hooks in self._hooks.items():
            if (hooks := getattr(self.tensor, kind)) is not None:
                hooks.clear()
                hooks.update(first_hooks)


class ReusedModel:
    def __init__(self, network: Any) -> None:
        self.network = network
        owners: dict[int, object] = {}
        for owner in (*network.modules(), *network.parameters()):
            _collect_owners(owner, owners)
        self._attributes = [(owner, _copy_attributes(vars(owner))) for owner in owners.values()]
        self._buffers = [(buffer, buffer.detach().to("cpu", copy=True)) for buffer in network.buffers()]
        self._parameters = [_Parameter(name, tensor) for name, tensor in network.named_parameters()]

    def reset(self, load: Callable[[Any], None]) -> None:
        """Remove what the last message has left.

        Args:
            load: Writes the hub's arrays into the network.

        Raises:
            ValueError: A parameter could keep what another edge has done to it.
        """
        for owner, attributes in self._attributes:
            vars(owner).clear()
            vars(owner).update(_copy_attributes(attributes))
        for buffer, values in self._buffers:
            buffer.detach().copy_(values)
        versions = [parameter.tensor._version for parameter in self._parameters]
        load(self.network)
        for parameter, version in zip(self._parameters, versions, strict=True):
            parameter.check(is_overwritten=parameter.tensor._version != version)
            parameter.reset()

    def list_lasting_parts(self) -> Iterator[object]:
        """Yield the classes, attributes and hooks that the next edge gets, other than tensors and layers."""
        for owner, attributes in self._attributes:
            yield type(owner)
            yield from (value for name, value in attributes.items() if name not in _TENSORS_AND_LAYERS)
        for parameter in self._parameters:
            yield from (getattr(parameter.tensor, kind) for kind in _HOOKS)


by_name: Final[dict[str, ReusedModel]] = {}


def _collect_owners(owner: object, owners: dict[int, object]) -> None:
    """Add an object whose attributes are reset, with its configurations of transformers or peft."""
    if id(owner) in owners:
        return
    owners[id(owner)] = owner
    for value in vars(owner).values():
        items: Iterable[object] = value.values() if isinstance(value, dict) else (value,)
        for item in items:
            if type(item).__name__.endswith("Config") and hasattr(item, "__dict__"):
                _collect_owners(item, owners)


def _sum_bits(tensor: Any) -> int:
    """Return a checksum. torch's own counter misses a write through `.data`, with which peft merges."""
    torch = importlib.import_module("torch")
    kind = {1: torch.int8, 2: torch.int16}.get(tensor.element_size(), torch.int32)
    return int(tensor.detach().reshape(-1).view(kind).sum(dtype=kind))  # a wider sum would copy the tensor


def _copy_attributes(attributes: dict[str, Any]) -> dict[str, Any]:
    return {
        name: copy.copy(value) if isinstance(value, dict | list | set) else value
        for name, value in attributes.items()
    }
