"""Reads and sets the numbers inside models and optimizers of torch and Keras, for `script_state`.

The objects themselves come from the script's new start. They are filled in place, so an optimizer keeps
its model's parameters. Neither library is imported here: an app that has such an object has imported it.
"""

from __future__ import annotations

import io
import sys
from typing import Any

from federation.flower import outside_state


def is_instance(value: object, module: str, name: str) -> bool:
    return issubclass(type(value), getattr(sys.modules.get(module), name, ()))


def find_numbers(value: Any) -> TorchNumbers | KerasNumbers | None:
    """Return the access to an object's numbers; None for another kind of object, or for a large model."""
    if is_instance(value, "torch.nn", "Module"):
        is_small = _count_bytes([*value.parameters(), *value.buffers()]) <= outside_state.MAXIMUM_BYTES
        return TorchNumbers(value) if is_small else None
    if is_instance(value, "torch.optim", "Optimizer"):
        tensors = [tensor for group in value.param_groups for tensor in group["params"]]
        return TorchNumbers(value) if _count_bytes(tensors) <= outside_state.MAXIMUM_BYTES else None
    if is_instance(value, "keras", "Model") and value.built:
        return KerasNumbers(value) if 4 * value.count_params() <= outside_state.MAXIMUM_BYTES else None
    return None


def _count_bytes(tensors: list[Any]) -> int:
    is_lazy = sys.modules["torch"].nn.parameter.is_lazy
    return sum(tensor.nbytes for tensor in tensors if not is_lazy(tensor))


class TorchNumbers:
    """A module's parameters, buffers and gradients, or an optimizer's state, as `torch.save` writes them."""

    def __init__(self, owner: Any) -> None:
        self._owner, self._torch = owner, sys.modules["torch"]
        self._is_module = isinstance(owner, self._torch.nn.Module)
        self.tensors = [*owner.parameters(), *owner.buffers()] if self._is_module else []

    @property
    def numbers(self) -> bytes:
        file, pairs = io.BytesIO(), [(tensor.data, tensor.grad) for tensor in self.tensors]
        self._torch.save(pairs if self._is_module else self._owner.state_dict(), file)
        return file.getvalue()

    @numbers.setter
    def numbers(self, content: bytes) -> None:
        saved = self._torch.load(io.BytesIO(content), map_location="cpu", weights_only=True)
        if not self._is_module:
            self._owner.load_state_dict(saved)
            return
        for tensor, (data, gradient) in zip(self.tensors, saved, strict=True):
            tensor.data = data.to(tensor.device)
            tensor.grad = None if gradient is None else gradient.to(tensor.device)


class KerasNumbers:
    """A model's variables, and those of its optimizer. `fit` resets the metrics, so they are left out."""

    tensors = ()

    def __init__(self, model: Any) -> None:
        self._model = model

    def _list_variables(self) -> list[Any]:
        of_metrics = {id(variable) for metric in self._model.metrics for variable in metric.variables}
        of_optimizer = getattr(getattr(self._model, "optimizer", None), "variables", [])
        return [
            variable for variable in (*self._model.variables, *of_optimizer) if id(variable) not in of_metrics
        ]

    @property
    def numbers(self) -> list[Any]:
        return [variable.numpy() for variable in self._list_variables()]

    @numbers.setter
    def numbers(self, arrays: list[Any]) -> None:
        if len(arrays) > len(self._list_variables()):  # the first `fit` has added the optimizer's
            self._model.optimizer.build(self._model.trainable_variables)
        for variable, array in zip(self._list_variables(), arrays, strict=True):
            variable.assign(array)
