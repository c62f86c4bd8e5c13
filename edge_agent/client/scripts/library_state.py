"""Reads and sets the numbers inside models and optimizers of torch and Keras, for `variables`.

After a restart, the script's load creates these objects again, and the saved numbers are written into them in
place. Replacing a model with a saved one would leave its optimizer updating the old model's tensors.
"""

from __future__ import annotations

import io
import sys
from typing import Any

from federation.flower import outside_state


def is_instance(value: object, module: str, name: str) -> bool:
    """Return whether a value is an instance of a library's class, without importing the library.

    If the app has not imported the library, it cannot have such an object.
    """
    return issubclass(type(value), getattr(sys.modules.get(module), name, ()))


def find_numbers(value: Any) -> TorchNumbers | KerasNumbers | None:
    """Return an accessor for the numbers in a model or an optimizer.

    Returns None for any other object, and for a model that is too large to save or has no weights yet.
    """
    if is_instance(value, "keras", "Model") and value.built:
        return KerasNumbers(value) if 4 * value.count_params() <= outside_state.MAXIMUM_BYTES else None
    if is_instance(value, "torch.nn", "Module"):
        tensors, optimizer = [*value.parameters(), *value.buffers()], None
    elif is_instance(value, "torch.optim", "Optimizer"):
        tensors, optimizer = [tensor for group in value.param_groups for tensor in group["params"]], value
    else:
        return None
    if any(map(sys.modules["torch"].nn.parameter.is_lazy, tensors)):
        return None
    size = sum(tensor.numel() * tensor.element_size() for tensor in tensors)
    return TorchNumbers(tensors, optimizer) if size <= outside_state.MAXIMUM_BYTES else None


class TorchNumbers:
    """Exposes an optimizer's state, or a module's tensors and gradients, as the bytes of `torch.save`."""

    def __init__(self, tensors: list[Any], optimizer: Any) -> None:
        self._optimizer, self.tensors = optimizer, [] if optimizer else tensors

    @property
    def numbers(self) -> bytes:
        file, pairs = io.BytesIO(), [(tensor.data, tensor.grad) for tensor in self.tensors]
        sys.modules["torch"].save((pairs, self._optimizer and self._optimizer.state_dict()), file)
        return file.getvalue()

    @numbers.setter
    def numbers(self, content: bytes) -> None:
        pairs, of_optimizer = sys.modules["torch"].load(io.BytesIO(content), weights_only=True)
        for tensor, (data, gradient) in zip(self.tensors, pairs, strict=True):
            tensor.data, tensor.grad = data, gradient
        if self._optimizer:
            self._optimizer.load_state_dict(of_optimizer)


class KerasNumbers:
    """Exposes the variables of a model and its optimizer, except for the metrics, which `fit` resets."""

    def __init__(self, model: Any) -> None:
        self._model, self.tensors = model, ()

    def _list_variables(self) -> list[Any]:
        of_metrics = {id(variable) for metric in self._model.metrics for variable in metric.variables}
        model_variables = [variable for variable in self._model.variables if id(variable) not in of_metrics]
        return model_variables + getattr(getattr(self._model, "optimizer", None), "variables", [])

    @property
    def numbers(self) -> list[Any]:
        return [variable.numpy() for variable in self._list_variables()]

    @numbers.setter
    def numbers(self, arrays: list[Any]) -> None:
        if len(arrays) > len(self._list_variables()):  # an optimizer has no variables before `fit`
            self._model.optimizer.build(self._model.trainable_variables)
        for variable, array in zip(self._list_variables(), arrays, strict=True):
            variable.assign(array)
