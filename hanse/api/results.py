"""Runs with their metrics, rounds and models. The same for simulations and for the trainings of a hub."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from coordinator.models.runs import Record
from federation.models import app_metrics, round_history, stored_models
from federation.system import scratch
from hanse.api import calls
from hanse.api.tables import Table
from hanse.common.api_server import kube_api
from hanse.common.session import errors
from hanse.common.session.errors import Refused
from hanse.hub import cluster_logs
from hanse.hub.storage import histories, stored_versions
from hanse.projects.reports import writing
from hanse.results import personalization, predictions, rankings, run_finder, run_logs, selection

if TYPE_CHECKING:
    from federation.serving import pyfunc


class Run:
    """A simulation or a training on a hub. Its properties are from the time at which it was read."""

    def __init__(
        self,
        record: Record,
        cluster: calls.Cluster | None = None,
        hub_namespace: str = kube_api.HUB_NAMESPACE,
        *,
        is_named: bool = True,
    ) -> None:
        self._record = record
        self._is_named = is_named
        self._cluster = cluster
        self._hub_namespace = hub_namespace
        self._predictors: dict[str, pyfunc.Model] = {}

    @property
    def id(self) -> str:
        """What commands accept: the name of a simulation's directory, or NAMESPACE/NAME on a hub."""
        return self._record.run

    @property
    def directory(self) -> Path | None:
        """The results of a simulation."""
        return self._record.directory

    @property
    def name(self) -> str:
        """The name that you gave a simulation."""
        return self._record.notes.name

    @property
    def note(self) -> str:
        """Your note about a simulation."""
        return self._record.notes.note

    @property
    def tags(self) -> tuple[str, ...]:
        """Your tags of a simulation."""
        return self._record.notes.tags

    @property
    def state(self) -> str:
        """The phase, such as Completed or Failed; for a simulation also Interrupted or TimedOut."""
        return self._record.state

    @property
    def message(self) -> str:
        """What the run does, or how it ended."""
        return self._record.message

    @property
    def metrics(self) -> Mapping[str, float]:
        """The evaluation of the model's round. Metrics of other phases have names such as `Train.loss`."""
        return self._record.metrics

    @property
    def settings(self) -> Mapping[str, Any]:
        """The app's run config by its own names, and the training's fields as `spec.PATH`."""
        return self._record.settings

    def rounds(self) -> Table:
        """Return a row for each round, with its seconds and its metrics. They are named as in `metrics`."""
        table = Table()
        for record in self._history():
            row: dict[str, Any] = {"round": record.round, "seconds": record.seconds}
            for phase_name in sorted(record.phases, key=app_metrics.phase_rank):
                row |= _measured(record.phases[phase_name], phase_name, self._record.phase, row)
            table.append(row)
        return table

    def clusters(self) -> Table:
        """Return a row for each round, phase and cluster, with its outcome, examples and metrics."""
        return Table(row for record in self._history() for row in _replies(record))

    def model(self) -> stored_models.Arrays:
        """Return the model's numpy arrays by name, after checking their SHA-256."""
        with self._model_directory() as directory:
            return stored_models.open_model(directory).arrays

    def predict(self, rows: Any, *, edge: str = "") -> Any:
        """Ask the model, as `hanse serve` would. This runs the code of the model's app in your process.

        rows: a pandas.DataFrame, a list of rows such as [{"age": 63}], or values by column. For a predictor
            that takes a file: its path or its bytes, or a list of those.
        edge: use this simulated edge's own state, for an app with `personal-state`.

        Returns a data frame for a data frame, and otherwise numpy arrays by name, with bytes for a file.
        """
        from federation.serving import pyfunc  # other functions do not wait for its libraries

        try:
            if edge not in self._predictors:
                with self._model_directory() as directory, calls.session() as session:
                    for sentence in predictions.list_cautions(self._record, is_named=self._is_named):
                        session.note(sentence)
                    personalization.check_servable(directory)
                    self._predictors[edge] = pyfunc.Model(directory, predictions.read_state(directory, edge))
                    if not edge and (caution := predictions.describe_missing_state(directory)):
                        session.note(caution)
            model = self._predictors[edge]
            return model.predict(_mark_paths(rows, model.file_input) if model.file_input else rows)
        except (pyfunc.NotLoadable, ValueError) as error:
            raise Refused(str(error)) from None

    def logs(self, process: str = "", *, tail: int = 0) -> Table:
        """Return a row for each line of the logs, with its `process`.

        process: only this one, such as "aggregator" or "zurich.client". tail: only the last lines of each.
        """
        lines = Table()

        def on_line(name: str, line: str) -> None:
            lines.append({"process": name, "line": line})

        with calls.session(self._cluster) as session:
            if self.directory is None:
                session.run(
                    cluster_logs.read, self.id, tail=tail, follow=False, on_line=on_line, process=process
                )
            else:
                run_logs.read(self.directory, process, tail, on_line)
        return lines

    def report(
        self,
        to: calls.PathLike | None = None,
        *,
        alone: bool = True,
        copies: int | None = None,
        federation: calls.PathLike | None = None,
        compare: bool = False,
        timeout: float | None = None,
        leave_out: bool = False,
        metric: str = "",
    ) -> Path:
        """Write one HTML file about the model, and return its path. The options are those of `hanse report`.

        alone: the first report of a simulation trains again for each cluster, with only its data.
        compare: do so also on a hub, and wait at most `timeout` seconds there.
        leave_out: also measure each cluster with a model that was trained without it.
        metric: the one that decides who gains.
        """
        with calls.session(self._cluster) as session:
            return writing.write(
                session,
                self.directory or self.id,
                calls.optional_path(to),
                alone=alone,
                copies=copies,
                federation=calls.optional_path(federation),
                compare=compare,
                leave_out=leave_out,
                timeout=timeout,
                metric=metric,
                hub_namespace=self._hub_namespace,
            ).path

    def edit(
        self,
        *,
        name: str | None = None,
        note: str | None = None,
        tags: calls.Texts = (),
        untag: calls.Texts = (),
    ) -> None:
        """Change the name or the note of a simulation, add `tags`, and remove those in `untag`."""
        with calls.session() as session:
            if self.directory is None:
                raise Refused(f"{self.id} is on a hub; only simulations have names, notes and tags")
            notes = run_finder.with_notes_changed(
                session, self.directory, name, note, calls.texts(tags), calls.texts(untag)
            )
        self._record = dataclasses.replace(self._record, notes=notes)

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_predictors": {}}  # they have the app's code

    def __repr__(self) -> str:
        metrics = self._record.metrics_line
        return f"<Run {self.name or self.id}: {f'{self.state} {metrics}'.rstrip()}>"

    def _history(self) -> list[round_history.Round]:
        with calls.session(self._cluster) as session:
            history, gap, _ = histories.read(session, self.directory or self.id)
            if gap:
                session.note(gap)
            return history

    @contextlib.contextmanager
    def _model_directory(self) -> Iterator[Path]:
        """Yield the directory with the model. That of a hub is fetched, and removed afterwards."""
        with calls.session(self._cluster) as session:
            if self.directory is None:
                with scratch.directory("model") as directory:
                    session.run(stored_versions.into_directory, self.id, directory, self._hub_namespace)
                    yield directory
            elif (self.directory / stored_models.MODEL).exists():
                yield self.directory
            else:
                raise Refused(f"{self.id} has no model among its results; it is {self.state}")


class TrainingFailed(errors.Failed):
    """A training has begun and did not complete. `run` has what it reached."""

    def __init__(self, message: str, run: Run) -> None:
        super().__init__(message, run)  # pickle builds an exception from these arguments
        self.run = run

    def __str__(self) -> str:
        return str(self.args[0])


class Runs(list[Run]):
    """A list of runs. picture: the PNG file of a sweep."""

    def __init__(self, runs: Iterable[Run] = (), picture: Path | None = None) -> None:
        super().__init__(runs)
        self.picture = picture

    def best(self, metric: str = "", *, reverse: bool = False) -> Run:
        """Return the completed run with the best value of a metric (default: the main one).

        The best value is the one that spec.model.keep names. Otherwise the metric's name decides, as in
        scikit-learn and torchmetrics, and a note says which direction was assumed. reverse: the opposite.
        If seeds vary, the run is one of the settings with the best mean. A note names incomparable runs.
        """
        with calls.session() as session:
            listed = [run._record for run in self]
            ranking = rankings.rank(rankings.sort_by_age(listed), metric, reverse=reverse)
            rankings.note_left_out(session, ranking)
            group = rankings.choose_group(session, ranking)
            if group is None:
                raise Refused(f"none of these runs has completed with {metric or 'a metric'}")
            if not reverse:
                selection.note_direction(session, listed, ranking.metric, "pass reverse=True")
            choose = max if ranking.is_maximised else min
            best = choose(group.counted_runs, key=lambda record: group.values[record.run])
            return next(run for run in self if run._record is best)

    def table(self) -> Table:
        """Return a row for each run, with the settings that differ and all metrics."""
        listed = [run._record for run in self]
        settings = selection.setting_columns(listed, selection.differing_settings(listed))
        metrics = dict.fromkeys(name for record in listed for name in (*record.main_metrics, *record.metrics))
        columns = ("run", "name", "state", *settings, *metrics, "tags")
        return Table({column: selection.value_of(record, column) for column in columns} for record in listed)

    def to_pandas(self) -> Any:
        """Return `table` as a pandas.DataFrame."""
        return self.table().to_pandas()

    def __repr__(self) -> str:
        return repr(self.table())

    def _repr_html_(self) -> str:
        table = self.table()._repr_html_()
        if self.picture is None or not self.picture.is_file():
            return table
        png = base64.b64encode(self.picture.read_bytes()).decode()
        return f'{table}<img alt="The learning curves of these runs" src="data:image/png;base64,{png}">'


def _replies(record: round_history.Round) -> Iterator[dict[str, Any]]:
    for phase_name, phase in record.phases.items():
        for cluster, reply in phase.clusters.items():
            row = {"round": record.round, "phase": phase_name, "cluster": cluster}
            row |= {"outcome": reply.outcome, "examples": reply.examples, "seconds": reply.seconds}
            yield row | _measured(reply, phase_name, phase_name, row)


def _measured(
    part: round_history.Phase | round_history.Reply, phase: str, main_phase: str, row: Mapping[str, Any]
) -> dict[str, Any]:
    """Return numbers and lists by column. An app's metric never replaces a column of the row."""
    return {
        name if phase == main_phase and name not in row else f"{phase}.{name}": value
        for name, value in (*part.metrics.items(), *part.lists.items())
    }


def _mark_paths(rows: Any, file_input: str) -> Any:
    """Return the same cases with each path as a NamedFile. Raises: Refused."""
    from federation.serving import pyfunc

    def mark(case: Any) -> Any:
        if isinstance(case, Mapping):
            return {**case, file_input: mark_all(case[file_input])} if file_input in case else case
        if not isinstance(case, str | Path):
            return case
        if not Path(case).is_file():
            raise Refused(f"{case} is not a file; pass the path or the bytes of each case")
        return pyfunc.NamedFile(Path(case))

    def mark_all(cases: Any) -> Any:
        is_single = isinstance(cases, str | Path | bytes | bytearray | Mapping)
        return mark(cases) if is_single else [mark(case) for case in cases]

    if not hasattr(rows, "iloc"):
        return mark_all(rows)
    return rows.assign(**{file_input: mark_all(rows[file_input])}) if file_input in rows else rows
