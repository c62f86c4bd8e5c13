"""The record of one run: a training on a hub, or a simulation. Lists, page, report and trackers all read it.

Only the properties in the last part read files. Each reads once, so a record shows its run at one time.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from coordinator.models import divergence, older_histories, training_status
from coordinator.models.run_outcome import INTERRUPTED, Outcome
from coordinator.models.training_view import Training
from federation.api.statuses import ending_words, older_wording, training_ending
from federation.api.statuses.reasons import TrainingPhase, TrainingReason
from federation.api.training import Transfer
from federation.apps import bundle
from federation.models import app_metrics, figure_coverage, round_history, stored_models
from federation.models.cards import Card

_NO_SETTINGS: Final = ("app", "suspend", "stop", "tracking")


@dataclasses.dataclass(frozen=True)
class Notes:
    """What the user has written about a simulation."""

    name: str = ""
    note: str = ""
    tags: tuple[str, ...] = ()

    def added_to(self, earlier: Notes) -> Notes:
        return Notes(self.name or earlier.name, self.note or earlier.note, (*earlier.tags, *self.tags))


class Totals(NamedTuple):
    """What a run has cost. seconds: from its first round to its end; None until it has ended."""

    seconds: float | None
    bytes_up: int
    bytes_down: int


@dataclasses.dataclass(frozen=True)
class Record:
    training: Training
    simulation: str = ""
    """The name of a simulation, as commands accept it; empty for a training on a hub."""
    directory: Path | None = None
    """The results of a simulation, or the fetched model of a hub's training."""
    report: Outcome = dataclasses.field(default_factory=Outcome)
    """The report.json of a simulation that has ended. It knows of Ctrl-C and timeouts, unlike the status."""
    has_exited: bool = False
    """Whether the command of a simulation has ended."""
    notes: Notes = dataclasses.field(default_factory=Notes)
    known_divergence: training_ending.EndingNotice | None = None
    """What `with_one_round` has found in the rounds that it dropped."""

    @property
    def has_report(self) -> bool:
        return bool(self.report.state)

    @property
    def run(self) -> str:
        """What commands accept: the name of a simulation, or NAMESPACE/NAME."""
        return self.simulation or self.training.full_name

    @property
    def state(self) -> str:
        """The phase; for a simulation also Interrupted or TimedOut."""
        if self.has_report:
            return str(self.report.state)
        was_started = bool(self.training.name or self.notes.name)
        return INTERRUPTED if self.has_exited and was_started else self.training.phase

    @functools.cached_property
    def divergence(self) -> training_ending.EndingNotice | None:
        """How the loss has grown without bounds; None if it has not."""
        if self.known_divergence:
            return self.known_divergence
        ending = training_status.read_ending(self.training.status)
        has_first_model = self.training.spec.model.first is not None
        return divergence.read(ending) or divergence.find(self._entries, has_first_model=has_first_model)

    @property
    def diverged(self) -> str:
        """A sentence about a loss that has grown without bounds; empty if none has."""
        return ending_words.describe_notice(self.divergence) if self.divergence else ""

    @property
    def shown_state(self) -> str:
        """The state for people: a run that has reached its last round may have diverged."""
        return divergence.WORD if self.has_run_all_rounds and self.diverged else self.state

    @property
    def has_run_all_rounds(self) -> bool:
        """Whether the run has completed, or has failed only because its model has diverged."""
        reason = training_status.explanation(self.training.status).reason
        return self.state == TrainingPhase.COMPLETED or reason == TrainingReason.MODEL_DIVERGED

    @property
    def can_be_best(self) -> bool:
        """A diverged run can still have a good model, if it has kept that of its best round."""
        return self.state == TrainingPhase.COMPLETED and (
            not self.diverged or bool(self.training.deciding_metric)
        )

    @functools.cached_property
    def message(self) -> str:
        """One line that says what the run does, or how it ended."""
        if self.state == self.training.phase:
            return training_status.message_with_errors(self.training.status)
        return str(self.report.message)

    @property
    def is_over(self) -> bool:
        """Whether nothing about the run changes any more."""
        return self.has_exited or self.training.has_ended

    @property
    def rounds(self) -> int:
        return int(self.report.rounds) if self.has_report else self.training.current_round

    @property
    def totals(self) -> Totals:
        """The report comes first, because the status of a resumed simulation covers only its last part."""
        report, status = self.report, self.training.status
        if report.seconds and report.bytes:
            return Totals(report.seconds.get("rounds", 0.0), report.bytes["up"], report.bytes["down"])
        seconds = None
        if status.started_at and status.completed_at:
            seconds = (status.completed_at - status.started_at).total_seconds()
        transfer = status.transfer or Transfer()
        return Totals(seconds, transfer.bytes_up, transfer.bytes_down)

    # ---- metrics and settings ----

    @property
    def phase(self) -> str:
        """The phase of a round whose metrics stand for the run, such as Evaluate; empty without metrics."""
        return self._main_entry["phase"] if self._main_entry else ""

    @property
    def measured_round(self) -> int | None:
        """The round whose metrics stand for the run; None without metrics."""
        return int(self._main_entry["round"]) if self._main_entry else None

    @functools.cached_property
    def metrics(self) -> Mapping[str, float]:
        """Those of the model's round. Names from `phase` are bare, others read `Train.loss`.

        If the edges have evaluated the model again without their state, those figures count.
        """
        main = self._main_entry
        without_state = self.report.sharedModel.get("metrics")
        return {
            name if entry["phase"] == main["phase"] else f"{entry['phase']}.{name}": float(value)
            for entry in self._entries
            if main and entry["round"] == main["round"]
            for name, value in ((entry["phase"] == "Evaluate" and without_state) or entry["values"]).items()
            if value is not None
        }

    @functools.cached_property
    def partial_metrics(self) -> Mapping[str, str]:
        """For each of `metrics` that lacks a member, a text such as `2 of 3 clusters`."""
        main, partial = self._main_entry, dict[str, str]()
        for entry in self._entries:
            is_measured_again = entry["phase"] == "Evaluate" and self.report.sharedModel.get("metrics")
            if not main or entry["round"] != main["round"] or is_measured_again:
                continue
            coverage = figure_coverage.read(entry)
            prefix = "" if entry["phase"] == main["phase"] else f"{entry['phase']}."
            partial |= {prefix + name: text for name in entry["values"] if (text := coverage.describe(name))}
        return partial

    @property
    def metrics_line(self) -> str:
        """The main metrics as one line."""
        is_partial = not self.partial_metrics.keys().isdisjoint(self.main_metrics)
        coverage = figure_coverage.read(self._main_entry if is_partial else None)
        return app_metrics.line({name: self.metrics[name] for name in self.main_metrics}, "", coverage)

    @functools.cached_property
    def has_noise(self) -> bool:
        """Whether gates have added privacy noise to their clusters' metrics."""
        if self.training.status.privacy is not None or self.report.privacy:
            return True
        return older_wording.mentions_noise(self.message)

    @property
    def main_metrics(self) -> list[str]:
        """The few metrics for a table, the most telling one first."""
        other_phases = tuple(f"{phase}." for phase in app_metrics.PHASES)
        names = [name for name in self.metrics if not name.startswith(other_phases)]
        main = app_metrics.main(names, self.training.deciding_metric)
        return sorted(app_metrics.shown(names, self.training.deciding_metric), key=lambda name: name != main)

    @functools.cached_property
    def settings(self) -> Mapping[str, Any]:
        """The app's run config by its own names, and the training's fields as `spec.PATH`.

        A hub does not know the app's own defaults.
        """
        fields = {key: value for key, value in self.training.stored_spec.items() if key not in _NO_SETTINGS}
        stated = dict(flat({**self.training.spec.app.run_config, "spec": fields}))
        if not self.has_report:
            return stated
        configuration = self.report.configuration
        inputs = {"edges": len(self.report.clusters), "app": configuration.get("appDigest")}
        run_config = configuration.get("runConfig", {})
        partition = dict(flat({"partition": self.report.partition}))
        return {**run_config, **inputs, **partition, **stated, **run_config}

    def with_one_round(self) -> Record:
        """Return the record with only the metrics that stand for the run, for a list that holds many."""
        metrics = [entry for entry in self.report.metrics if entry["round"] == self.measured_round]
        report = dataclasses.replace(self.report, metrics=metrics)
        return dataclasses.replace(self, report=report, known_divergence=self.divergence)

    def document(self) -> dict[str, Any]:
        """Return the fields of `-o json`."""
        return {
            "run": self.run,
            **vars(self.notes),
            "training": self.training.full_name,
            "state": self.state,
            "message": self.message,
            "divergence": self.diverged,
            "rounds": self.rounds,
            "createdAt": self.training.created_at or "",
            "metrics": dict(self.metrics),
            "partialMetrics": dict(self.partial_metrics),
            "settings": dict(self.settings),
            "results": str(self.directory or ""),
        }

    @property
    def _entries(self) -> Sequence[training_status.Entry]:
        return self.report.metrics if self.has_report else self.training.metric_entries

    @functools.cached_property
    def _main_entry(self) -> training_status.Entry | None:
        if not self.has_report:
            return self.training.main_entry
        return training_status.main_entry(
            self._entries, self.training.deciding_metric, self.report.kept_round
        )

    # ---- the stored model ----

    @property
    def files(self) -> Path:
        """The directory, for a record that has one."""
        assert self.directory is not None
        return self.directory

    def with_model(self) -> Record:
        """Read the model's files now, so that they may be removed. Raises: Refused, OSError."""
        if self.card and not {"round", "sha256"} <= self.card.keys():
            raise stored_models.ModelUnreadable(f"{self.files / stored_models.CARD} is damaged; restore it")
        _ = self.app, self.kept_phases
        return self

    @functools.cached_property
    def card(self) -> Card:
        """The model's card; empty without a model. Raises: ModelUnreadable, OSError."""
        if self.directory is None or not (self.files / stored_models.CARD).exists():
            return {}
        return stored_models.read_card(self.directory)

    @functools.cached_property
    def stored_at(self) -> float:
        """When the model was stored, in Unix seconds. Raises: OSError."""
        return (self.files / stored_models.CARD).stat().st_mtime

    @functools.cached_property
    def app(self) -> bytes | None:
        """The packed app, if it is stored with the model. Raises: AppError, OSError."""
        if not self.card or not (self.files / stored_models.APP).exists():
            return None
        return bundle.read_file(self.files / stored_models.APP, self.card.get("app_digest", ""))

    @functools.cached_property
    def kept_phases(self) -> Mapping[str, round_history.Phase]:
        """The phases of the model's round."""
        kept_metrics = self.card.get("kept_metrics") or {}
        return {name: round_history.phase_from(phase) for name, phase in kept_metrics.items()}

    @functools.cached_property
    def history(self) -> Sequence[round_history.Round]:
        """Empty for the oldest runs."""
        try:
            with (self.files / round_history.FILE).open(encoding="utf-8", errors="replace") as lines:
                return older_histories.migrate(round_history.read(lines), self.report.privacy)
        except FileNotFoundError:
            return ()

    @property
    def run_config(self) -> Mapping[str, Any]:
        """With the app's own defaults; empty for the oldest cards."""
        return self.card.get("configuration", {}).get("runConfig") or {}

    @property
    def examples(self) -> Mapping[str, int]:
        """By cluster: on how many examples the model was trained."""
        return self.card.get("examples") or {}

    @property
    def gate_notices(self) -> Mapping[str, Sequence[str]]:
        """By cluster: what its gate has done, as words of `api.release.Notice`. Older cards have none."""
        return self.card.get("gate_notices") or {}

    @property
    def may_depend_on_state(self) -> bool:
        """Whether the edges' figures may rest on a `context.state` that the model does not contain."""
        if self.report.sharedModel:
            return bool(self.report.sharedModel.get("doubt"))
        is_personal = self.app is not None and bundle.has_personal_state(self.app)
        return is_personal or bool(self.card.get("evaluated_with_state"))

    @functools.cached_property
    def evaluations(self) -> dict[str, round_history.Reply]:
        """By cluster: its evaluation of the model."""
        replies = self.kept_phases.get("Evaluate", round_history.Phase()).clusters
        return {
            name: reply
            for name, reply in replies.items()
            if reply.outcome == round_history.REPORTED and reply.metrics and name not in self.without_rows
        }

    @functools.cached_property
    def without_rows(self) -> frozenset[str]:
        """The clusters that have replied that they evaluate the model on no row."""
        replies = self.kept_phases.get("Evaluate", round_history.Phase()).clusters
        return frozenset(
            name
            for name, reply in replies.items()
            if reply.outcome == round_history.REPORTED
            and 0 in (reply.examples, reply.metrics.get(app_metrics.ROWS))
        )

    def app_text(self, *keys: str) -> str:
        """Return a text of the app's pyproject.toml, or a list of them as lines; empty if there is none."""
        if self.app is None:
            return ""
        with contextlib.suppress(KeyError, TypeError, ValueError):
            value: Any = tomllib.loads(bundle.read(self.app)[bundle.PROJECT_FILE].decode("utf-8-sig"))
            for key in keys:
                value = value[key]
            return "\n".join(value) if isinstance(value, list) else str(value).strip()
        return ""


def flat(fields: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield each value that is not empty, with its path such as `model.keep.metric`."""
    for key, item in fields.items():
        if isinstance(item, Mapping):
            yield from flat(item, f"{prefix}{key}.")
        elif item not in (None, "", []):
            yield f"{prefix}{key}", item
