"""Lets a ClientApp of Flower's older API (`client_fn`, NumPyClient) answer today's strategies.

The two APIs name their records differently, and Flower does not convert between them. The conversion is
outside the app's mods, because these were written for the older names.

Flower's converters are private, so they are imported only for the apps that need them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from flwr.app import ArrayRecord, ConfigRecord, Context, Error, Message, MessageType, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.common import Code, GetParametersIns, Parameters

from federation.api import error_codes
from federation.flower import compatibility, messages, watch
from federation.flower.internals import Check
from federation.wire import hanse_pb2 as pb

_OLDER_NAMES: Final = {MessageType.TRAIN: "fit", MessageType.EVALUATE: "evaluate"}

STATUS_RECORDS: Final = (
    "fitres.status",
    "evaluateres.status",
    "getparametersres.status",
    "getpropertiesres.status",
)

_OLDER_KEYS: Final = {"proximal-mu": "proximal_mu"}
"""Values that Flower's strategies send, with the names that their older versions use."""


def adapted(app: ClientApp) -> Callable[[Message, Context], Message]:
    """Return an app that answers both APIs. An app of today's API is returned as it is."""
    if app._call is None:
        return app
    from flwr.compat.common import recorddict_compat

    def answer(message: Message, context: Context) -> Message:
        method = _OLDER_NAMES.get(message.metadata.message_type)
        content = message.content
        models = {name: record for name, record in content.items() if isinstance(record, ArrayRecord)}
        if method is None or len(models) != 1 or f"{method}ins.parameters" in models:
            return app(message, context)
        ((model_name, model),) = models.items()
        array_names = list(model)
        # The caller may use its message again, so the app gets another one.
        older_content = RecordDict(
            {f"{method}ins.parameters": model, f"{method}ins.config": _config(content)}
        )
        reply = app(messages.with_content(message, older_content), context)
        if not reply.has_content() or f"{method}res.status" not in reply.content:
            return reply
        status = reply.content[f"{method}res.status"]
        if status["code"] != Code.OK.value:
            return Message(Error(error_codes.APP_RAISED, str(status["message"])), reply_to=message)
        if method == "evaluate":
            evaluation = recorddict_compat.recorddict_to_evaluateres(reply.content)
            metrics = _metrics({**evaluation.metrics, "loss": evaluation.loss}, evaluation.num_examples)
            return Message(RecordDict({"metrics": metrics}), reply_to=message)
        fit = recorddict_compat.recorddict_to_fitres(reply.content, keep_input=True)
        arrays, metrics = _arrays(fit.parameters, array_names), _metrics(fit.metrics, fit.num_examples)
        return Message(RecordDict({model_name: arrays, "metrics": metrics}), reply_to=message)

    return answer


def build_parameters_request() -> RecordDict:
    """Return the content of a GET_PARAMETERS message. Raises: UnfitFlower."""
    compatibility.require(Check.OLDER_API)
    from flwr.compat.common import recorddict_compat

    return recorddict_compat.getparametersins_to_recorddict(GetParametersIns(config={}))


def parameters_in(content: RecordDict) -> ArrayRecord:
    """Return the arrays in the reply to a GET_PARAMETERS message; none if the client lacks that method."""
    from flwr.compat.common import recorddict_compat

    return _arrays(recorddict_compat.recorddict_to_getparametersres(content, keep_input=True).parameters, [])


def is_status(name: str, record: object) -> bool:
    """Whether a record is the status that the older API adds to each reply."""
    if not isinstance(record, ConfigRecord) or name not in STATUS_RECORDS:
        return False
    has_its_keys = record.keys() == {"code", "message"}
    return has_its_keys and isinstance(record["code"], int) and isinstance(record["message"], str)


def is_placeholder(entries: Sequence[pb.ArrayEntry]) -> bool:
    """Whether a record has only what the older API sends for an empty list of arrays."""
    return len(entries) == 1 and entries[0].name == watch.EMPTY_TENSOR_KEY and not entries[0].length_bytes


def _config(content: RecordDict) -> ConfigRecord:
    configs = [record for record in content.values() if isinstance(record, ConfigRecord)]
    values = {key: value for config in configs for key, value in config.items()}
    return ConfigRecord({older: values[key] for key, older in _OLDER_KEYS.items() if key in values} | values)


def _arrays(parameters: Parameters, names: list[str]) -> ArrayRecord:
    """Return a list of arrays with types and shapes. Arrays beyond `names` are named by their position."""
    if not parameters.tensors:
        return ArrayRecord()
    numbered = watch.arrays_of(parameters)
    return ArrayRecord(dict(zip(names + list(numbered)[len(names) :], numbered.values(), strict=False)))


def _metrics(values: dict[str, Any], examples: int) -> MetricRecord:
    """Return what a strategy can average: numbers, and booleans as 0 or 1."""
    metrics = MetricRecord()
    for name, value in {**values, "num-examples": examples}.items():
        if isinstance(value, int | float):
            metrics[name] = int(value) if isinstance(value, bool) else value
    return metrics
