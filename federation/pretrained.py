"""Helps an app that tunes a pretrained PyTorch model, such as one of transformers, peft or timm.

    arrays = pretrained.to_arrays(model)     # what travels: an adapter, or the whole model
    pretrained.load_arrays(model, arrays)
    model = pretrained.share(name, build, arrays)   # in its place, for one copy among simulated edges
    pretrained.save(model, tokenizer)        # in the ServerApp, before the first round
    pretrained.save_timm(model, arrays, classes)    # in its place, for a model of timm

After that, the directory of a run loads with `from_pretrained` and `pipeline`. The weights there are always
the run's own model.safetensors, so they are those of the round that `spec.model.keep` has chosen.

An adapter's trained head is stored under two names, because transformers 5.17 does not find the name that
peft writes. transformers then reports one of the two as unexpected, which is harmless. A timm model must be
loaded with transformers too, because timm's own `local-dir:` expects one file that has only the weights.

Hanse itself needs none of these libraries. Each function imports what it uses.
"""

from __future__ import annotations

import copy
import importlib
import json
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from flwr.app import Array, ArrayRecord

from federation import reused_models
from federation.apps import lock as locks
from federation.apps import pretrained_files, written_files

BASE_WEIGHTS: Final = "base_model.safetensors"
WEIGHTS_INDEX: Final = "model.safetensors.index.json"
MAXIMUM_BASE_BYTES: Final = written_files.MAXIMUM_BYTES - 64 * 2**20
"""A hub stores a limited size of files with a model, and the tokenizer needs a part of it."""

_RUNNING_STATISTICS: Final = (".running_mean", ".running_var")

_log = logging.getLogger("flwr")


def to_arrays(model: Any) -> ArrayRecord:
    """Return the arrays that a strategy may average: a peft model's adapter, or else all of a model.

    An adapter comes with all else that training changes: the running statistics of BatchNorm, and the base
    model's parameters that are not frozen.

    bfloat16 and float16 become float32, because numpy lacks the first and both lose small updates. Integer
    buffers are left out, because their average would be a float. Tied weights appear once.
    """
    arrays, tensors = ArrayRecord(), _select_tensors(model)
    if _has_adapter(model):
        # peft stores a trained head under the base model's name for it. transformers 5.17 looks for it under
        # its name in memory, and would leave the head untrained. So the head has both names.
        tensors |= {name: tensor for name, tensor in model.named_parameters() if ".modules_to_save." in name}
        tensors |= _select_changing_base(model)
    for name, tensor in tensors.items():
        widened = tensor.float() if tensor.element_size() < 4 else tensor
        arrays[name] = Array(widened.detach().cpu().numpy())
    return arrays


def load_arrays(model: Any, arrays: Mapping[str, Any]) -> None:
    """Put arrays of `to_arrays` into a model. arrays: an ArrayRecord, or numpy arrays by name.

    Raises: ValueError if one is missing, because the model would keep its old values without a word.
    """
    torch, names = importlib.import_module("torch"), list(_select_tensors(model))
    if missing := [name for name in names if name not in arrays]:
        raise ValueError(f"the arrays lack {missing[0]}; build the model with the settings of its training")

    def to_tensors(chosen: Iterable[str]) -> dict[str, Any]:
        values = ((name, arrays[name]) for name in chosen)
        return {
            name: torch.tensor(value.numpy() if isinstance(value, Array) else value) for name, value in values
        }

    if not _has_adapter(model):
        model.load_state_dict(to_tensors(names), strict=False)
        return
    importlib.import_module("peft").set_peft_model_state_dict(model, to_tensors(names))
    model.load_state_dict(to_tensors(name for name in _list_base(model) if name in arrays), strict=False)
    # An adapter that Hanse 0.6.0 has stored lacks these, and must still load.
    if lacking := [name for name in _select_changing_base(model) if name not in arrays]:
        _log.warning("the arrays lack %s, which training changes; the model keeps its own values", lacking[0])


def share(name: str, build: Callable[[], Any], arrays: Mapping[str, Any] | None = None) -> Any:
    """Return this process's one model of a name, so that the simulated edges of a pool share its memory.

    Call it for each message. It resets gradients, buffers, hooks, the layers' attributes and configurations.

    Args:
        name: Stands for all settings that `build` depends on.
        build: Returns the model, on its device. It must not depend on an edge's data.
        arrays: As for `load_arrays`. Without them, all parameters must be frozen.

    Raises:
        ValueError: An array is missing, or a parameter could keep what another edge has trained.
    """
    with importlib.import_module("torch").inference_mode(mode=False):  # a later message may train the model
        if name not in reused_models.by_name:
            reused_models.by_name[name] = reused_models.ReusedModel(build())
        model = reused_models.by_name[name]
        model.reset(lambda network: None if arrays is None else load_arrays(network, arrays))
    return model.network


def _select_tensors(model: Any) -> dict[str, Any]:
    if _has_adapter(model):
        # With "auto", peft asks Hugging Face whether the vocabulary has grown.
        return dict(
            importlib.import_module("peft").get_peft_model_state_dict(model, save_embedding_layers=False)
        )
    return {name: tensor for name, tensor in _list_tensors(model).items() if tensor.is_floating_point()}


def _list_base(model: Any) -> dict[str, Any]:
    """Return the floats of a peft model that belong to no adapter, and that no trained copy replaces."""
    excluded_parts = {*model.peft_config, "original_module"}
    return {
        name: tensor
        for name, tensor in _list_tensors(model).items()
        if tensor.is_floating_point() and excluded_parts.isdisjoint(name.split("."))
    }


def _select_changing_base(model: Any) -> dict[str, Any]:
    """Return what training changes outside the adapter. Freezing a layer does not stop its statistics."""
    trained = {name for name, parameter in model.named_parameters() if parameter.requires_grad}
    return {
        name: tensor
        for name, tensor in _list_base(model).items()
        if name in trained or name.endswith(_RUNNING_STATISTICS)
    }


def _list_tensors(model: Any) -> dict[str, Any]:
    """Return the state dict with each tied tensor under its first name."""
    first_names: dict[int, str] = {}
    tensors = model.state_dict(keep_vars=True)
    for name, tensor in tensors.items():
        first_names.setdefault(id(tensor), name)
    return {name: tensors[name].detach() for name in first_names.values()}


def _has_adapter(model: Any) -> bool:
    return hasattr(model, "peft_config")


def save(model: Any, *processors: Any) -> None:
    """Write all that transformers needs beside the arrays. Call it in the ServerApp, in its own directory.

    model: a model of transformers, or a PeftModel of one. processors: its tokenizer or image processor.
    """
    directory = Path(pretrained_files.DIRECTORY)
    directory.mkdir(exist_ok=True)
    for processor in processors:
        processor.save_pretrained(directory)
    network = model.get_base_model() if _has_adapter(model) else model
    name = str(network.name_or_path)
    commit = _find_commit(name)
    configuration = {"base_model_name_or_path": name, "base_model_revision": commit}
    if network.can_generate():
        network.generation_config.save_pretrained(directory)
    if not _has_adapter(model):
        _save_configuration(network, directory, configuration)
        return

    adapter = copy.deepcopy(model.active_peft_config)
    adapter.inference_mode, adapter.revision = True, commit
    if isinstance(adapter.target_modules, set):  # the order of a set differs between processes
        adapter.target_modules = sorted(adapter.target_modules)
    adapter.save_pretrained(str(directory))
    # transformers takes an adapter's configuration from its base model. That suffices for a language model
    # of Hugging Face. A classifier's labels and a local base model must be in the directory itself.
    if network.can_generate() and commit is not None:
        return
    base = copy.deepcopy(model).unload()
    if not _save_base_weights(_list_tensors(base), directory):
        _log.warning("%s is too large to be stored with its adapter; load the result with PeftModel", name)
        return
    _save_configuration(base, directory, configuration | {"transformers_weights": BASE_WEIGHTS})


def save_timm(model: Any, arrays: Mapping[str, Any], classes: Sequence[str]) -> None:
    """Write all that transformers needs to load a classifier of timm. Call it where you would call `save`.

    arrays: the first arrays of the training. They may be a part of the model, such as its last layer. The
    other weights are stored as they are now, and an index says which of the two files has each.
    """
    directory = Path(pretrained_files.DIRECTORY)
    directory.mkdir(exist_ok=True)
    tensors, name = _list_tensors(model), model.pretrained_cfg.get("hf_hub_id")
    if not _save_base_weights({key: tensors[key] for key in tensors if key not in arrays}, directory):
        _log.warning("the base model is too large to be stored, so transformers cannot load the result")
        return
    files = {key: pretrained_files.MODEL if key in arrays else BASE_WEIGHTS for key in tensors}
    _write_json(directory / WEIGHTS_INDEX, {"metadata": {}, "weight_map": files})
    file = directory / "config.json"
    importlib.import_module("timm.models._hub").save_config_for_hf(model, file)
    configuration = json.loads(file.read_bytes()) | {
        "label_names": list(classes),
        "base_model_name_or_path": name,
        "base_model_revision": _find_commit(name) if name else None,
        "transformers_weights": WEIGHTS_INDEX,
    }
    # transformers passes this argument to timm itself, and fails if it is here too.
    configuration.get("model_args", {}).pop("num_classes", None)
    _write_json(file, configuration)


def _find_commit(name: str) -> str | None:
    lock = locks.of_directory(Path.cwd())
    return lock.commits.get(name) if lock else None


def _save_base_weights(tensors: Mapping[str, Any], directory: Path) -> bool:
    """Return False, and write nothing, if they are too large for a hub."""
    if sum(tensor.nbytes for tensor in tensors.values()) > MAXIMUM_BASE_BYTES:
        return False
    contiguous = {key: tensor.cpu().contiguous() for key, tensor in tensors.items()}
    file = directory / BASE_WEIGHTS
    file.touch()
    usual_mode = file.stat().st_mode
    importlib.import_module("safetensors.torch").save_file(contiguous, file, {"format": "pt"})
    file.chmod(usual_mode)  # safetensors makes a file that only its owner can read
    return True


def _save_configuration(network: Any, directory: Path, further: Mapping[str, Any]) -> None:
    configuration = json.loads(network.config.to_json_string())
    configuration |= {"architectures": [type(network).__name__], **further}
    configuration["dtype"] = str(network.dtype).removeprefix("torch.")
    _write_json(directory / "config.json", configuration)


def _write_json(file: Path, content: Mapping[str, Any]) -> None:
    file.write_text(json.dumps(content, indent=2, sort_keys=True) + "\n", "utf-8")
