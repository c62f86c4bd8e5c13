"""Stores the model that a client evaluates, for a model service of this edge.

If the model in service has the same code, the client evaluates it as well. Its termination message says
what it measured. From that, the agent decides which of the two answers requests.

    DIRECTORY/TRAINING.VERSION/model.safetensors  card.json  app.fab  evaluation.json
                              personal-state.safetensors (only for an app with `personal-state`)

Such an app's state is stored once, with the weights. Each later evaluation of that version gets a copy,
and has no value if it changes the copy, because a comparison must measure what would be served.

DIRECTORY belongs to this version alone, and the agent mounts the model in service into it read-only.
"""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import json
import pathlib
from collections.abc import Mapping
from typing import Any, cast

from flwr.app import ArrayRecord, ConfigRecord, Context, Error, Message, MetricRecord, RecordDict

from edge_agent.client import config as client_config
from edge_agent.client import shutdown
from edge_agent.client.local_results import personal_evaluations
from federation.api import error_codes
from federation.api.statuses import kept_models as api
from federation.apps import bundle
from federation.apps import lock as locks
from federation.flower import model_files
from federation.models import cards, personal_state, stored_models
from federation.serving import table_imports
from federation.system import durable, version
from federation.telemetry import logs

log = logs.get_logger(__name__)

EVALUATE = "evaluate"
"""The type of Flower's messages that evaluate a model."""

EVALUATION = "evaluation.json"


def for_services(app: shutdown.App, config: client_config.ClientConfig) -> shutdown.App:
    """Return the app as it is for a training, or wrapped for the evaluation of a model service."""
    is_simulated = config.only_evaluates and config.kept_model is None
    if is_simulated and config.files_directory is not None and personal_evaluations.is_declared(config):
        app = personal_evaluations.keeping_in(config.files_directory, app)
    if config.only_evaluates:
        app = only_evaluating(app)
    return app if config.kept_model is None else KeptModels(config.kept_model, config).around(app)


def only_evaluating(app: shutdown.App) -> shutdown.App:
    """Return the app, wrapped so that each message but an evaluation gets an error."""

    def call(message: Message, context: Context) -> object:
        if message.metadata.message_type.partition(".")[0] == EVALUATE:
            return app(message, context)
        reason = "the edge has allowed only the evaluation of a model; ask its owner to allow a training"
        return _refuse(message, reason)

    return call


@dataclasses.dataclass(frozen=True)
class _Result:
    """What one call of the app has given. state: None for an app without `personal-state`."""

    reply: object
    state: personal_state.Records | None = None
    has_changed_state: bool = False

    def read_value(self, metric: str) -> str:
        is_valid = isinstance(self.reply, Message) and not self.has_changed_state
        return _value(cast(Message, self.reply), metric) if is_valid else "nan"


class KeptModels:
    def __init__(self, kept_model: client_config.KeptModel, config: client_config.ClientConfig) -> None:
        """An earlier process of this client may have stored the model already."""
        self._model, self._config = kept_model, config
        self._is_personal = personal_evaluations.is_declared(config)
        self._write_termination_message()

    def around(self, app: shutdown.App) -> shutdown.App:
        """Return the app, wrapped so that each model that it has evaluated is stored."""

        def call(message: Message, context: Context) -> object:
            if message.metadata.message_type.partition(".")[0] != EVALUATE:
                return app(message, context)
            try:
                if _asks_for_stored_model(message):
                    message = self._insert_stored_model(message)
                stored_state = self._read_state(self._model.name) if self._is_stored() else None
            except (stored_models.ModelUnreadable, OSError) as error:
                log.warning("stored model not readable", name=self._model.name, error=str(error))
                self._report_loss()
                reason = "the edge's copy of the model cannot be read, so the hub will send it again"
                return _refuse(message, reason)
            # An app may change the arrays of its message, for example to put its own layers into them.
            original = _copy_message(message) if self._is_personal else message
            result = self._evaluate(app, message, context, stored_state)
            arrays = _arrays(original)
            if arrays is not None and isinstance(result.reply, Message) and result.reply.has_content():
                self._store(arrays, self._measure(app, original, context, result), context.run_config, result)
            return result.reply

        return call

    def _is_stored(self) -> bool:
        # Without its directory, a personal state must be reported as lost instead of being fitted again.
        return self._model.is_stored and (
            self._is_personal or (self._model.directory / self._model.name).is_dir()
        )

    def _read_state(self, name: str) -> personal_state.Records | None:
        """Return a stored model's state; None for an app without one. Raises: ModelUnreadable, OSError."""
        if not self._is_personal:
            return None
        place = self._model.directory / name
        sha256 = stored_models.read_card(place).get("sha256", "")
        return personal_state.read(place / personal_state.FILE, sha256, self._config.dataset)

    def _evaluate(
        self,
        app: shutdown.App,
        message: Message,
        context: Context,
        stored_state: personal_state.Records | None,
    ) -> _Result:
        if not self._is_personal:
            return _Result(app(message, context))
        reply, state = personal_evaluations.evaluate(app, message, context, stored_state or {})
        if stored_state is None or personal_state.digest(state) == personal_state.digest(stored_state):
            return _Result(reply, state)
        log.warning("evaluation has changed a stored state", detail="fit a record only if it is absent")
        return _Result(reply, state, has_changed_state=True)

    def _insert_stored_model(self, message: Message) -> Message:
        """Return the message as it would be with the weights. Raises: ModelUnreadable, OSError."""
        if not self._model.is_stored:
            raise stored_models.ModelUnreadable("it is no longer stored")
        completed = _with_model(message, self._model.directory / self._model.name)
        for name, record in list(completed.content.config_records.items()):
            settings = {key: value for key, value in record.items() if key != api.USE_STORED}
            completed.content[name] = ConfigRecord(settings)
        return completed

    def _report_loss(self) -> None:
        """Write a termination message that does not list this model, so that the agent asks for it again."""
        report = {"metric": self._model.metric, "value": "nan", "beside": "", "beside_value": "nan"}
        if self._config.termination_log is not None:
            with contextlib.suppress(OSError):
                pathlib.Path(self._config.termination_log).write_text(api.to_words({**report, "stored": []}))

    def _write_termination_message(self) -> None:
        """Write what is stored into the termination message. The agent reads it however this process ends."""
        if self._config.termination_log is None:
            return
        try:
            evaluation = json.loads((self._model.directory / self._model.name / EVALUATION).read_bytes())
            if evaluation.pop("uid", None) != self._config.training_uid:
                return  # an earlier evaluation has stored it, perhaps with other settings
            words = api.to_words({**evaluation, "stored": self._stored(), api.READS_STORED: True})
            pathlib.Path(self._config.termination_log).write_text(words)
        except FileNotFoundError:  # no model is stored yet
            return
        except (OSError, ValueError) as error:
            log.warning("termination message not written", error=str(error))

    def _measure(
        self, app: shutdown.App, message: Message, context: Context, result: _Result
    ) -> dict[str, str | bool]:
        """Return the metric of this model and of the one in service."""
        metric, beside = self._model.metric, self._model.beside
        evaluation: dict[str, str | bool] = {
            "uid": self._config.training_uid,
            "metric": metric,
            "value": result.read_value(metric),
            "beside": beside,
            "beside_value": "nan",
        }
        if self._is_personal:
            evaluation |= {api.HAS_STATE: True, api.CHANGED_STATE: result.has_changed_state}
        if not metric or not beside or not self._model.has_same_code:
            return evaluation
        try:
            question = _with_model(message, self._model.directory / beside)
            answer = self._evaluate(app, question, copy.deepcopy(context), self._read_state(beside))
            evaluation["beside_value"] = answer.read_value(metric)
            if answer.has_changed_state:
                evaluation[api.CHANGED_STATE] = True
        except Exception as error:  # an app may raise anything for an earlier model
            log.warning("model in service not evaluated", name=beside, error=repr(error))
        return evaluation

    def _store(
        self,
        arrays: ArrayRecord,
        evaluation: Mapping[str, str | bool],
        run_config: Mapping[str, Any],
        result: _Result,
    ) -> None:
        """Replace the stored model and its evaluation at once. Raises: OSError."""
        place = self._model.directory / self._model.name
        if self._is_stored():
            durable.replace(place / EVALUATION, json.dumps(evaluation).encode())
            self._write_termination_message()
            return
        with durable.replacing(place) as fresh:
            fresh.mkdir(parents=True)
            packed = self._app()
            if packed is not None:
                (fresh / stored_models.APP).write_bytes(packed)
            digest = model_files.write(arrays, fresh / stored_models.MODEL)
            lock = None if packed is None else locks.of_bundle(packed)
            card = cards.without_history() | cards.Card(
                training=self._model.training,
                round=int(self._model.name.partition(".")[2].partition("-")[0]),
                app_digest=self._config.app_digest,
                dataset=self._config.dataset,
                sha256=digest,
                arrays=model_files.describe(arrays),
                array_names=list(arrays),
                hanse_version=version.version(),
                packages={} if lock is None else lock.versions,
                base_models={} if lock is None else lock.commits,
                configuration={"runConfig": dict(run_config)},
            )
            if packed is not None and (columns := _list_table_columns(packed, arrays, self._config)):
                card["table_columns"] = columns
            if result.state is not None:
                state = personal_state.State(result.state, digest, self._config.dataset)
                (fresh / personal_state.FILE).write_bytes(personal_state.encode(state))
            (fresh / stored_models.CARD).write_bytes(cards.to_json(card))
            (fresh / EVALUATION).write_text(json.dumps(evaluation))
        log.info("model stored for its service", name=place.name)
        self._write_termination_message()

    def _app(self) -> bytes | None:
        """Return the packed app; None if it is installed in the image."""
        if self._config.app_bundle is None:
            return None
        return bundle.read_file(self._config.app_bundle, self._config.app_digest)

    def _stored(self) -> list[str]:
        """Return the names of all stored models, the newest first."""
        directories = [
            path for path in self._model.directory.iterdir() if (path / stored_models.CARD).is_file()
        ]
        directories = [path for path in directories if not path.name.startswith(".")]
        return [
            path.name for path in sorted(directories, key=lambda path: path.stat().st_mtime_ns, reverse=True)
        ]


def _refuse(message: Message, reason: str) -> Message:
    return Message(Error(code=error_codes.APP_RAISED, reason=reason), reply_to=message)


def _copy_message(message: Message) -> Message:
    """Return a message with its own records. An array's bytes cannot change, so they are shared."""
    copied = copy.copy(message)
    if name := _name_of_arrays(message):
        arrays = ArrayRecord(
            {key: copy.copy(array) for key, array in message.content.array_records[name].items()}
        )
        copied.content = RecordDict({**message.content, name: arrays})
    return copied


def _list_table_columns(packed: bytes, arrays: ArrayRecord, config: client_config.ClientConfig) -> list[str]:
    """Return the headers of this edge's tables for a model of a table, so that requests may have them all.

    The hub's card lists the columns that the training has ignored, but it does not reach an edge.
    """
    if "columns" not in arrays or not table_imports.are_in(bundle.read(packed)):
        return []
    from federation.analytics.reader import table_files  # other apps do not wait for Arrow

    try:
        layouts = table_files.read_layouts(
            table_files.list_files(config.node_config).tables, hides_names=True
        )
    except (ValueError, OSError):
        return []
    return sorted({name for layout in layouts.values() for name in layout.header})


def _asks_for_stored_model(message: Message) -> bool:
    configs = message.content.config_records.values() if message.has_content() else ()
    return any(record.get(api.USE_STORED) for record in configs)


def _with_model(message: Message, directory: pathlib.Path) -> Message:
    """Return a copy of the message with the weights of a stored model. Raises: ModelUnreadable, OSError."""
    content = RecordDict(dict(message.content))
    content[_name_of_arrays(message)] = model_files.record_of(stored_models.open_model(directory))
    changed = copy.copy(message)
    changed.content = content
    return changed


def _name_of_arrays(message: Message) -> str:
    """Return the name of the record with the model; empty if there is none."""
    if not message.has_content():
        return ""
    return next((name for name, record in message.content.items() if isinstance(record, ArrayRecord)), "")


def _arrays(message: Message) -> ArrayRecord | None:
    name = _name_of_arrays(message)
    record: Any = message.content[name] if name else None
    return record if isinstance(record, ArrayRecord) else None


def _value(reply: Message, metric: str) -> str:
    """Return a metric of a reply as a decimal number; `nan` if it has none."""
    for record in reply.content.values() if reply.has_content() else ():
        value = record.get(metric) if isinstance(record, MetricRecord) else None
        if isinstance(value, int | float):
            return repr(value)
    return "nan"
