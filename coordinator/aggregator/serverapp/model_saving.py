"""Saves the app's final arrays in the model store.

All rounds are finished by then, and must not be lost because a disk is full, a store is unreachable, or a key
has expired. The aggregator waits in each of these cases, and the status names the cause.
"""

from __future__ import annotations

import dataclasses
import itertools
import pathlib
import time
from collections.abc import Callable, Collection, Mapping
from typing import Any

from flwr.app import ArrayRecord

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import final_report, progress_collector
from coordinator.aggregator.journal import disk_space
from coordinator.models import model_store, run_record
from federation.api import training
from federation.api.owner_rules import release
from federation.api.statuses import reasons
from federation.apps import bundle, written_files
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from federation.flower import model_files
from federation.models import cards, data_use, round_history, stored_models
from federation.system import backoff, durable, failpoints, version
from federation.telemetry import logs

log = logs.get_logger(__name__)

LONGEST_RETRY_SECONDS = 60.0
"""The longest time between two attempts at an unreachable store."""

RETRIES_AFTER_FAILURE = 5
"""How often the model of a failed training is offered again, in about half a minute. Users need its
error, and its journal stays.
"""

_NO_ROOM_FOR_FILES = (
    "The model is incomplete, because there is no space for the files that the ServerApp wrote"
)
_WRITE_LESS = "have the ServerApp delete the files that you do not need, such as earlier checkpoints"


class RetryLaterError(Exception):
    """The model cannot be stored now. The text says what must be repaired."""

    def __init__(self, reason: str, sentence: str) -> None:
        super().__init__(sentence)
        self.reason, self.sentence = reason, sentence


@dataclasses.dataclass(frozen=True)
class Origin:
    """Where a model comes from, for its card.

    run_config: the complete run config. parent: the model with which the training started; empty for the
        app's own. kept: which round was chosen, and why. kept_metrics: its metrics by phase.
    is_torch: the arrays are a PyTorch model's.
    """

    run_config: Mapping[str, Any]
    parent: cards.Parent = dataclasses.field(default_factory=cards.Parent)
    kept: cards.KeptRound = dataclasses.field(default_factory=cards.KeptRound)
    kept_metrics: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    is_torch: bool = False


class ModelSaver:
    """Stores the models of one training."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        progress: progress_collector.Collector,
        on_change: Callable[[], object],
        models_in_use: Callable[[], Collection[str] | None],
    ) -> None:
        """Store the settings; nothing is opened yet.

        on_change: called after `progress` has changed.
        models_in_use: returns the versions that must stay; None if that is unknown, so that all stay.
        """
        self._models_in_use = models_in_use
        self._config, self._spec = config, spec
        self._progress, self._on_change = progress, on_change
        self._stores_files, self._app_directory = config.stores_files, config.work_directory / "app"
        self._about_files = ""
        self._packed: tuple[dict[str, pathlib.Path], written_files.Packed] | None = None
        self._store_name = config.model_store_name or config.model_store
        """The store's name for readers of the status."""

    def check_store(self) -> str:
        """Return why no model could be stored at the end, if that is certain before the first round."""
        try:
            model_store.check(self._build_url(), self._read_key())
        except (OSError, model_store.BlobError) as error:
            if durable.is_full(error):
                return ""  # there may be space at the end; otherwise the aggregator waits for it
            return f"Models cannot be stored in {self._store_name}: {error}"
        return ""

    def store(
        self,
        finished: final_report.Finished,
        arrays: ArrayRecord | None,
        number: int,
        origin: Origin,
    ) -> final_report.Finished:
        """Write the model of this round and its card. Return the training's end with the model's location, or
        with the reason why there is no model.

        If the training has succeeded or was stopped, this waits for the store without a time limit.
        """
        if left_out := self._progress.recorder.left_out:
            finished = finished.with_sentences(left_out)
        if arrays is None or model_files.is_empty(arrays):
            if not self._has_files():
                return finished.with_sentences(
                    "The ServerApp made no arrays, so there is no model. `hanse logs` shows what it printed.",
                )
            finished = finished.with_sentences(
                "The ServerApp made no arrays, so the model has only its files."
            )
            arrays = ArrayRecord()
        self._progress.pin_round(number)
        self._on_change()
        for attempt in itertools.count():
            try:
                stored = self._try_to_store(finished, arrays, number, origin, waits=_waits(finished, attempt))
            except RetryLaterError as later:
                log.warning("model not stored yet", error=later.sentence)
                self._progress.set_obstacle(
                    later.reason, f"{later.sentence} The training waits until it is stored."
                )
                self._on_change()
                full = later.reason == reasons.TrainingReason.STORAGE_FULL
                time.sleep(
                    disk_space.RETRY_SECONDS if full else backoff.seconds(attempt, 1.0, LONGEST_RETRY_SECONDS)
                )
            else:
                self._progress.set_obstacle("", "")
                return stored
        raise AssertionError("it is tried without end")

    def _try_to_store(
        self,
        finished: final_report.Finished,
        arrays: ArrayRecord,
        number: int,
        origin: Origin,
        *,
        waits: bool,
    ) -> final_report.Finished:
        """Try once to store the model. Raises: RetryLaterError, only if the caller `waits`."""
        config = self._config
        file = config.work_directory / model_store.MODEL
        archive: dict[str, pathlib.Path] = {}
        try:
            digest = model_files.write(arrays, file, is_torch=origin.is_torch)
            failpoints.reach("aggregator.model-written")
            archive, files = self._pack_files()
            card = self._build_card(arrays, number, digest, origin, files)
            contents = {model_store.MODEL: file, **archive, **self._read_app(), **self._locate_history()}
            place = model_store.add(self._build_url(), cards.to_json(card), contents, self._read_key())
            file.unlink()
        except (OSError, ValueError, model_store.BlobError) as error:
            if archive and durable.is_full(error):  # the model is worth more than these files
                self._stores_files, self._about_files = False, _NO_ROOM_FOR_FILES
                return self._try_to_store(finished, arrays, number, origin, waits=waits)
            if waits and not isinstance(error, ValueError):
                raise self._explain_wait(error) from error
            log.exception("model not stored")
            without = finished.with_sentences(
                f"The model could not be stored in {self._store_name}: {error}."
            )
            if not finished.succeeded:
                return without.with_sentences("The journal keeps the finished rounds.")
            reason = reasons.TrainingReason.SERVER_APP_FAILED
            return dataclasses.replace(without, succeeded=False, reason=reason)
        self._delete_older_models(place, None if finished.succeeded else number)
        if self._about_files:
            finished = _without_files(finished, self._about_files)
        elif files.left_out:
            surplus = f"which are kept next to it in {written_files.SURPLUS_ARCHIVE}"
            finished = _without_files(finished, f"{files.about_left_out()}, {surplus}")
        return dataclasses.replace(
            finished,
            model_uri=f"{model_store.training_url(self._store_name, config.namespace, config.name)}/{place}",
            model_sha256=digest,
            model_round=number,
        )

    def _delete_older_models(self, place: str, latest: int | None) -> None:
        """Apply spec.model.keepRounds. The new model is stored, and an additional older one does no harm.

        latest: the round of an unfinished training. Its model must not displace those of later rounds.
        """
        if (keep_rounds := self._spec.model.keep_rounds) is None:
            return
        if (in_use := self._models_in_use()) is None:
            log.info("older models not removed", error="the hub has not said which are in use")
            return
        try:
            model_store.prune(
                self._build_url(), keep_rounds, self._read_key(), latest=latest, in_use={*in_use, place}
            )
        except (OSError, model_store.BlobError) as error:
            log.warning("older models not removed", error=str(error))

    def _read_app(self) -> dict[str, bytes]:
        """Return the packed app, so that the model can be served later; nothing if it is installed."""
        if self._config.app_bundle is None:
            return {}
        try:
            packed = bundle.read_file(self._config.app_bundle, self._config.app_digest)
        except (OSError, app_errors.AppError) as error:  # the model is worth more than its app
            log.warning("model stored without its app", error=str(error))
            return {}
        return {stored_models.APP: packed}

    def _read_app_files(self) -> dict[str, bytes]:
        """Return the files with which the ServerApp started. Raises: AppError."""
        packed = self._read_app().get(stored_models.APP)
        return {} if packed is None else bundle.read(packed)

    def _read_lock(self) -> locks.Lock | None:
        try:
            return locks.parse(self._read_app_files().get(locks.FILE, b""))
        except app_errors.AppError:  # the model is worth more than its list of packages
            return None

    def _has_files(self) -> bool:
        try:
            return self._stores_files and any(written_files.find(self._app_directory, self._read_app_files()))
        except (OSError, app_errors.AppError):
            return False

    def _pack_files(self) -> tuple[dict[str, pathlib.Path], written_files.Packed]:
        """Pack the files that the ServerApp wrote, at the first attempt. Return the archive for the store, if
        there is one, and its content.
        """
        if not self._stores_files:
            return {}, written_files.Packed()
        if self._packed is None:
            self._packed = self._create_archive()
        return self._packed

    def _create_archive(self) -> tuple[dict[str, pathlib.Path], written_files.Packed]:
        archive = self._config.work_directory / written_files.ARCHIVE
        surplus = self._config.work_directory / written_files.SURPLUS_ARCHIVE
        try:
            packed = written_files.pack(self._app_directory, self._read_app_files(), archive)
        except (OSError, app_errors.AppError) as error:  # the model is worth more than these files
            log.warning("model stored without the ServerApp's files", error=str(error))
            self._about_files = f"The model is incomplete, because its files could not be packed: {error}"
            return {}, written_files.Packed()
        archives = {archive.name: archive} if packed.sizes else {}
        if packed.left_out:
            try:
                written_files.move_surplus(self._app_directory, packed, surplus)
                archives[surplus.name] = surplus
            except OSError as error:
                self._about_files = f"{packed.about_left_out()}, which could not be kept: {error}"
        return archives, packed

    def _locate_history(self) -> dict[str, pathlib.Path]:
        """Return the file with the history of all rounds, if there is one."""
        path = self._config.journal_path / round_history.FILE
        return {round_history.FILE: path} if path.is_file() else {}

    def _explain_wait(self, error: Exception) -> RetryLaterError:
        if durable.is_full(error):
            why = f"{self._store_name} has no space for the model ({error}). Free some."
            return RetryLaterError(reasons.TrainingReason.STORAGE_FULL, why)
        why = f"{self._store_name} rejects the model: {str(error).rstrip('.')}."
        return RetryLaterError(reasons.TrainingReason.STORAGE_UNAVAILABLE, why)

    def _build_card(
        self, arrays: ArrayRecord, number: int, digest: str, origin: Origin, files: written_files.Packed
    ) -> cards.Card:
        notices = self._progress.recorder.gate_notices
        noisy = [cluster for cluster, words in sorted(notices.items()) if release.Notice.NOISE_ADDED in words]
        lock = self._read_lock()
        return cards.Card(
            training=f"{self._config.namespace}/{self._config.name}",
            round=number,
            app_digest=self._config.app_digest,
            dataset=self._spec.dataset,
            examples=self._progress.list_examples(),
            members=self._progress.list_members(),
            metrics=self._progress.list_metrics(),
            sha256=digest,
            arrays=model_files.describe(arrays),
            array_names=list(arrays),
            files=files.sizes,
            hanse_version=version.version(),
            uid=self._config.uid,
            configuration=run_record.describe(
                self._spec, origin.run_config, self._config.app_digest, self._config.image
            ),
            packages=lock.versions if lock else {},
            base_models=lock.commits if lock else {},
            parent=origin.parent,
            kept=origin.kept,
            kept_metrics=origin.kept_metrics,
            metrics_left_out=self._progress.recorder.left_out,
            data_use=data_use.written_in(self._app_directory),
            data_changes=self._progress.recorder.data_changes,
            gate_notices=notices,
            protection={"masks": self._spec.masks_updates, "noise_at": noisy},
            state_losses=[loss.to_card() for loss in self._progress.state_losses],
            reset_variables=self._progress.reset_variables,
            evaluated_with_state=self._progress.evaluated_with_state,
        )

    def _build_url(self) -> str:
        return model_store.training_url(self._config.model_store, self._config.namespace, self._config.name)

    def _read_key(self) -> model_store.Key:
        """Read the credentials each time, so that a Secret that changed during the training is used."""
        endpoint, directory = self._spec.model.endpoint or "", self._config.model_store_credentials
        return (
            model_store.Key(endpoint=endpoint)
            if directory is None
            else model_store.key_from(directory, endpoint)
        )


def _without_files(finished: final_report.Finished, why: str) -> final_report.Finished:
    """Return the end of a training whose model lacks files. It has not completed."""
    if not finished.succeeded:
        return finished.with_sentences(f"{why}.")
    reason = reasons.TrainingReason.FILES_NOT_STORED
    return dataclasses.replace(finished, succeeded=False, reason=reason, cause=why, remedy=_WRITE_LESS)


def _waits(finished: final_report.Finished, attempt: int) -> bool:
    """Whether another attempt follows this one, which counts from 0."""
    if finished.outcome is final_report.Outcome.FAILED:
        return attempt < RETRIES_AFTER_FAILURE
    return finished.outcome is not final_report.Outcome.PAUSED
