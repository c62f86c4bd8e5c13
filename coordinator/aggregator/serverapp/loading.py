"""Loads the ServerApp of a training: the user's own, or one for `spec.strategy`.

Many teams write only the ClientApp. For them, `spec.strategy` has the name and the parameters of a Flower
strategy, and this module creates the ServerApp.
"""

from __future__ import annotations

import importlib
import inspect
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import pydantic
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp import strategy as strategies

from federation import strategies as own_strategies
from federation.api import gate_terms
from federation.apps import errors as app_errors
from federation.flower import messages as flower_messages
from federation.flower import older_clients

INITIAL_ARRAYS = "initial-arrays"
"""The strategy parameter with the app's function that returns the first model, as `module:function`."""

TRAIN_CONFIG = "train-config"
EVALUATE_CONFIG = "evaluate-config"
WRAPPED = "strategy"


class StrategyInvalidError(Exception):
    """The manifest's strategy cannot be created. The message is one sentence for its author."""


class StrategyUnknownError(StrategyInvalidError):
    """No strategy has this name."""


@dataclass(frozen=True)
class StrategySpec:
    """`spec.strategy` of a FederatedTraining."""

    name: str
    rounds: int
    parameters: Mapping[str, Any]


def from_strategy(
    spec: StrategySpec, *, has_first_model: bool = False, attested_app: Path | None
) -> ServerApp:
    """Return a ServerApp that runs a strategy of Flower or Hanse for `spec.rounds` rounds.

    has_first_model: the manifest names the first model, so no client has to send one.
    attested_app: the app's directory in a confidential guest. Gates verify the app but not the parameters,
        so `initial-arrays` must not let the hub call other code of the image.

    Parameters are those of the strategy's constructor, with dashes or underscores; `initial-arrays`; and
    values for the ClientApp in each message, as `train-config.NAME` and `evaluate-config.NAME`.

    Raises: StrategyInvalidError for an unknown strategy or parameter, with the known ones.
    """
    configs: dict[str, dict[str, Any]] = {TRAIN_CONFIG: {}, EVALUATE_CONFIG: {}}
    arguments: dict[str, Any] = {}
    for name, value in spec.parameters.items():
        config, dot, key = name.partition(".")
        if dot and key and config in configs:
            configs[config][key] = value
        elif name != INITIAL_ARRAYS:
            arguments[name.replace("-", "_")] = value
    strategy = build(spec.name, arguments)
    source = spec.parameters.get(INITIAL_ARRAYS)
    if source and not _REFERENCE.fullmatch(str(source)):
        raise StrategyInvalidError(
            f"spec.strategy.parameters.{INITIAL_ARRAYS}: {source!r} is not a module:function of the app"
        )
    if source and attested_app is not None and str(source).partition(":")[0] not in _modules_in(attested_app):
        raise StrategyInvalidError(
            f"spec.strategy.parameters.{INITIAL_ARRAYS}: a confidential training takes {source!r} only from "
            "a packed app; put the function there, or set spec.model.from"
        )
    app = ServerApp()

    @app.main()
    def main(grid: Grid, context: Context) -> None:
        del context
        if source:
            arrays = _initial_arrays(str(source))
        else:
            arrays = ArrayRecord() if has_first_model else _arrays_of_a_client(grid)
        strategy.start(
            grid=grid,
            initial_arrays=arrays,
            num_rounds=spec.rounds,
            timeout=gate_terms.LONGEST_ROUND_SECONDS,  # spec.round.deadlineSeconds decides
            train_config=ConfigRecord(dict(configs[TRAIN_CONFIG])),
            evaluate_config=ConfigRecord(dict(configs[EVALUATE_CONFIG])),
        )

    return app


def build(name: str, arguments: Mapping[str, Any]) -> strategies.Strategy:
    """Create a strategy by its class name.

    For a strategy that wraps another one, such as Flower's for differential privacy, the parameter `strategy`
    has the name of the inner strategy (default: FedAvg), and `strategy.NAME` has its parameters.

    Raises: StrategyInvalidError, UnfitFlower.
    """
    classes = {
        cls: getattr(strategies, cls) for cls in strategies.__all__ if cls not in ("Strategy", "Result")
    }
    classes |= {cls: getattr(own_strategies, cls) for cls in own_strategies.__all__}
    if name not in classes:
        raise StrategyUnknownError(
            f"spec.strategy.name: {name} is not a strategy; there are: {', '.join(sorted(classes))}"
        )
    accepted = inspect.signature(classes[name], eval_str=True).parameters
    if WRAPPED in accepted:
        outer = {key: value for key, value in arguments.items() if not key.startswith(f"{WRAPPED}.")}
        inner = {key.partition(".")[2]: arguments[key] for key in arguments.keys() - outer.keys()}
        arguments = {**outer, WRAPPED: build(str(outer.get(WRAPPED, "FedAvg")), inner)}
    for argument in arguments:
        if argument not in accepted:
            raise StrategyInvalidError(
                f"spec.strategy.parameters: {name} takes no {argument.replace('_', '-')}; "
                f"it takes {', '.join(parameter.replace('_', '-') for parameter in accepted)}"
            )
        _check_type(argument, arguments[argument], accepted[argument].annotation)
    try:
        built: strategies.Strategy = classes[name](**arguments)
    except app_errors.UnfitFlower:
        raise
    except Exception as error:
        raise StrategyInvalidError(f"spec.strategy.parameters: {name} refuses them: {error}") from error
    return built


_REFERENCE = re.compile(r"[^:\s]+:[^:\s]+")


def _modules_in(directory: Path) -> set[str]:
    paths = (path.relative_to(directory).with_suffix("") for path in directory.rglob("*.py"))
    return {".".join(path.parts).removesuffix(".__init__") for path in paths}


def _check_type(argument: str, value: Any, annotation: Any) -> None:
    """Check the type here, because Flower's strategies accept any value and then fail in the first round."""
    if argument == WRAPPED:
        return
    allowing = pydantic.ConfigDict(arbitrary_types_allowed=True)
    adapter: pydantic.TypeAdapter[Any] = pydantic.TypeAdapter(annotation, config=allowing)
    try:
        adapter.validate_python(value, strict=True)
    except pydantic.ValidationError as error:
        why = error.errors()[0]["msg"].removeprefix("Input should be ")
        place = f"spec.strategy.parameters.{argument.replace('_', '-')}"
        raise StrategyInvalidError(f"{place}: {value!r} is not {why}") from error


def _initial_arrays(source: str) -> ArrayRecord:
    arrays = _function(source)()
    if isinstance(arrays, ArrayRecord):
        return arrays
    if isinstance(arrays, list):
        return ArrayRecord(arrays)
    if isinstance(arrays, Mapping) and all(isinstance(value, np.ndarray) for value in arrays.values()):
        return ArrayRecord({name: Array(value) for name, value in arrays.items()})
    return ArrayRecord(arrays)


def _function(reference: str) -> Callable[[], Any]:
    module, _, attribute = reference.partition(":")
    try:
        function: Callable[[], Any] = getattr(importlib.import_module(module), attribute)
    except (ImportError, AttributeError) as error:
        raise StrategyInvalidError(
            f"spec.strategy.parameters.{INITIAL_ARRAYS}: {reference}: {error}"
        ) from error
    return function


def _arrays_of_a_client(grid: Grid) -> ArrayRecord:
    """Request the model of the first client, as Flower's older API does. A NumPyClient answers this."""
    node = min(grid.get_node_ids())
    answers = list(
        grid.send_and_receive(
            [Message(older_clients.build_parameters_request(), node, flower_messages.GET_PARAMETERS)]
        )
    )
    if not answers:
        why = "it did not answer"
    elif answers[0].has_error():
        why = str(answers[0].error.reason)
    elif arrays := older_clients.parameters_in(answers[0].content):
        return arrays
    else:
        why = "its get_parameters is missing or returns no arrays"
    raise StrategyInvalidError(
        "the app has no ServerApp and nothing says what the first model is: set "
        f"spec.strategy.parameters.{INITIAL_ARRAYS} to module:function, or set spec.model.from "
        f"(a client was asked as well: {why})"
    )
