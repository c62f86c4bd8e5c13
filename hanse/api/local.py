"""The functions for federations on this machine."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Literal

from federation.api.statuses.reasons import TrainingPhase
from federation.system import scratch
from hanse.api import calls, progress
from hanse.api.results import Run, Runs, TrainingFailed
from hanse.apps.packages import cpu_index
from hanse.apps.partitions import schemes
from hanse.common.display import view
from hanse.common.session import suggestions
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.projects.scaffolding import projects, study_template, templates, text_template
from hanse.results import (
    earlier_runs,
    outcomes,
    rankings,
    records,
    resume_advice,
    run_finder,
    run_notes,
    selection,
)
from hanse.simulation import (
    examples,
    local_run,
    resuming,
    summary,
    sweep_files,
    sweep_results,
    sweeps,
    tracking,
)
from hanse.simulation.local import checkpoints, repartition, scenario


def new(
    directory: calls.PathLike,
    *,
    template: Literal["sklearn", "torch", "xgboost", "images", "text", "study"] | None = None,
    app: calls.PathLike | None = None,
    partition: calls.PathLike | calls.DataFrame | None = None,
    edges: int | None = None,
    by: str = "",
    dirichlet: float | None = None,
    label: str = "",
    seed: int = 0,
    private: bool = False,
    person: str = "",
    formula: str = "",
    family: str = "",
    group: str = "",
    derive: str = "",
    include: str = "",
    models: str = "",
    table_one: str = "",
    text: str = "",
    answer: str = "",
    base: calls.PathLike = "",
    masks: bool = False,
    time: str = "",
) -> Path:
    """Create a federation in a new directory, and return that directory.

    template, app: an app for any tables, or a copy of your Flower app (default: a small example, and with
        `partition` the template sklearn).
    partition: a CSV, Parquet or Excel file, or the columns of a pandas.DataFrame, or a folder of images, to
        divide evenly among `edges`. What is left out or assumed is printed.
    by: a column whose values become the edges. With `edges`, rows with the same value stay together.
    dirichlet: alpha of a distribution that divides each class of `label` unevenly; 0.5 is usual.
    private: with the template torch, a trainer that clips each person's gradient, and edges that add noise.
    masks: for a study, sklearn or torch, each owner demands secure aggregation among all edges.
    person: the column that names a row's person. A template holds out all rows of a person together.
    time: the column with each row's time. A template holds out the latest rows; `app` gets them in order.
        If a table leaves `person` or `time` open, this raises Refused; pass a column, or "none".
    formula, family, group: for a study, such as "death ~ age + sex", "binomial" and "sex".
    derive, include, models, table_one: the rest of its plan, as in its training.yaml.
    text, answer: the column with the texts, and in place of `label` the one that a language model writes.
    base: for texts and images, the pretrained model: a name of Hugging Face, or a folder.
    """
    with calls.session() as session, scratch.directory("table") as temporary:
        if template is not None and template not in list(templates.Template):
            raise Refused(f"there is no template {template}; there are {', '.join(templates.Template)}")
        if isinstance(partition, calls.DataFrame):
            partition.to_csv(temporary / "table.csv", index=False)
            partition = temporary / "table.csv"
        created = projects.create(
            calls.path(directory),
            calls.optional_path(app),
            templates.Template(template) if template else None,
            calls.optional_path(partition),
            schemes.Scheme(
                edges=edges, by=by, dirichlet=dirichlet, label=label, seed=seed, person=person, time=time
            ),
            reporter=session.reporter,
            is_private=private,
            has_masks=masks,
            question=study_template.Question(formula, family, group, derive, include, models, table_one),
            texts=text_template.Columns(text, answer),
            base=str(base),
        )
        if about_torch := cpu_index.adopt(calls.path(directory) / "app"):
            session.note(about_torch)
        if parts := created.partition:
            task = [f"the template predicts {parts.label!r} by {parts.task}"] if parts.task else []
            for note in (*parts.notes, *task):
                session.note(note)
    return calls.path(directory)


def simulate(
    directory: calls.PathLike | None = None,
    *,
    rounds: int | None = None,
    settings: Mapping[str, object] | None = None,
    edges: int | None = None,
    name: str = "",
    note: str = "",
    tags: calls.Texts = (),
    timeout: float | str | None = None,
    resume: bool = False,
    track: str | None = None,
    offline: bool = False,
    private: bool = False,
    masks: bool = False,
    pool: bool | None = None,
    clients_per_gpu: int | None = None,
    quiet: bool = False,
) -> Run:
    """Run a whole federation on this machine, and show its progress.

    directory: its manifests (default: this directory if it has a training.yaml, else an example).
    rounds: sets spec.strategy.rounds, or without a strategy the app's num-server-rounds.
    settings: such as {"learning-rate": 0.1, "spec.clusters.minimum": 2}.
    timeout: seconds, or a text such as "10m".
    resume: continue the latest unfinished run of `directory`, which may also name a run.
    masks: each owner demands secure aggregation among all edges.
    pool: whether the edges share processes (default: if they are many).
    clients_per_gpu: the most clients on one GPU at a time (default: no limit).
    track: the URL of an MLflow server, or wandb://ENTITY/PROJECT.

    Raises: Error; TrainingFailed unless it completes; KeyboardInterrupt after it has stored the last model.
    """
    with calls.session(quiet=quiet) as session:
        notes = run_notes.checked(name, note, calls.texts(tags))
        place = calls.optional_path(directory)
        earlier, resumed = resuming.find(place) if resume else (None, None)
        if earlier and resumed:
            place = resumed.federation(earlier)
        request = _request(
            session, place, rounds, settings, edges, track, offline, private, pool, clients_per_gpu
        )
        request = request.model_copy(update={"masks": masks})
        if earlier and resumed:
            request = resuming.repeated(earlier, resumed, request)
        simulation = local_run.planned(
            session, request, notes, keep=earlier, timeout=calls.seconds(timeout), resumed=resumed
        )
        with local_run.environment_of(request), simulation.prepared():
            outcome = session.complete(simulation.train(session.reporter.training(starts_edges=True)))
            simulation.record(outcome)
            session.complete(simulation.fit_personal_state(outcome))
            if request.track:
                session.note(tracking.sentence(tracking.finish(session, simulation.directory, request.track)))
            summary.draw(progress.console(quiet=quiet), outcome, simulation.directory)
        finished = Run(records.of_directory(simulation.directory))
    return _completed(outcome, finished, simulation.directory)


def _completed(outcome: outcomes.Outcome, finished: Run, directory: Path) -> Run:
    if outcome.succeeded:
        return finished
    continuation = [f"to continue: hanse.simulate({str(directory)!r}, resume=True)"]
    can_resume = checkpoints.of_run(directory) and resume_advice.suggest_command(directory, str(directory))
    next_steps = continuation if can_resume else []
    if outcome.state == outcomes.INTERRUPTED:
        raise KeyboardInterrupt("; ".join([f"interrupted in round {outcome.rounds}", *next_steps]))
    cause = outcome.message.partition("\n")[0]
    problems = summary.problems(records.of_outcome(outcome))
    lines = [f"{outcome.training}: {outcome.state}: {cause}", *problems, *next_steps]
    raise TrainingFailed("\n".join(lines), finished)


def sweep(
    directory: calls.PathLike | None,
    values: Mapping[str, Iterable[object]],
    *,
    rounds: int | None = None,
    settings: Mapping[str, object] | None = None,
    edges: int | None = None,
    parallel: int | None = None,
    resume: bool = False,
    name: str = "",
    note: str = "",
    tags: calls.Texts = (),
    timeout: float | str | None = None,
    track: str | None = None,
    offline: bool = False,
    private: bool = False,
    pool: bool | None = None,
    clients_per_gpu: int | None = None,
    quiet: bool = False,
) -> Runs:
    """Simulate all combinations of values. Return the runs, the best first and failed ones last.

    values: such as {"learning-rate": [0.1, 0.3], "local-steps": [1, 5]}.
    parallel: the runs at a time (default: by the cores).
    resume: keep the completed runs of the last sweep with the same code, data and settings.
    The other arguments are those of `simulate`, for each run.

    Raises: Error; TrainingFailed if no run completes.
    """
    with calls.session(quiet=quiet) as session:
        place = calls.optional_path(directory)
        experiment = sweeps.Sweep(
            session,
            _request(session, place, rounds, settings, edges, track, offline, private, pool, clients_per_gpu),
            {setting: calls.yaml_values(setting, choices) for setting, choices in values.items()},
            run_notes.checked(name, note, calls.texts(tags)),
            calls.seconds(timeout),
        )
        experiment.run(parallel, view.Lines(progress.console(quiet=quiet)), resume=resume)
        results = experiment.results
        if results.interruption:
            raise results.interruption
        ranking, ended = results.ranking, results.sorted_runs
        problems = [
            f"{label}: {suggestions.sentence(text)}" for label, text in sweep_results.problems(results)
        ]
        if ended[0].state == TrainingPhase.COMPLETED:
            for problem in problems:
                session.note(problem)
            for group in ranking.groups if ranking.has_seeds else ():
                if group.mean is not None:
                    spread = "" if group.deviation is None else f", deviation {group.deviation:.4g}"
                    title = rankings.format_settings(group.partition + group.settings) or "all runs"
                    count = f"{len(group.values)} {ranking.repetition}s"
                    session.note(f"{title}: mean {group.mean:.4g}{spread} over {count}")
            for table in sweep_files.write_tables(session, experiment.tag, ranking):
                session.note(f"table: {table}")
            return Runs(map(Run, ended), sweep_files.draw(session, experiment.tag, ranking))
    raise TrainingFailed("\n".join(problems), Run(ended[0]))


def runs(*, where: calls.Texts = (), tags: calls.Texts = (), sort: str = "", reverse: bool = False) -> Runs:
    """Return the simulations below hanse-runs/, oldest first.

    where: conditions on metrics and settings, such as "auc>0.8".
    sort: a metric (best first) or a setting (smallest first).
    """
    with calls.session() as session:
        matching = selection.select(
            records.of_simulations(session),
            where=calls.texts(where),
            tags=calls.texts(tags),
            sort=sort,
            reverse=reverse,
        )
        return Runs(map(Run, rankings.sort_listed(session, matching, sort)))


def run(name: calls.PathLike | None = None) -> Run:
    """Return an earlier simulation by its name, its directory or its training (default: the latest)."""
    with calls.session(quiet=True) as session:
        typed = None if name is None else os.path.expanduser(name)  # noqa: PTH111  # a name is no path
        directory = run_finder.latest(session) if typed is None else run_finder.simulation(session, typed)
        if not earlier_runs.is_run(directory):
            raise Refused(f"{directory} is not a run; hanse.runs() lists them")
        return Run(records.of_directory(directory), is_named=name is not None)


def _request(
    session: Session,
    place: Path | None,
    rounds: int | None,
    settings: Mapping[str, object] | None,
    edges: int | None,
    track: str | None,
    offline: bool,
    private: bool,
    pool: bool | None,
    clients_per_gpu: int | None,
) -> checkpoints.Request:
    directory, options = examples.federation(session, place), calls.settings(settings)
    if rounds is not None:
        plan = repartition.with_settings(scenario.read(directory), options, session.reporter)
        options.append(calls.rounds_setting(plan.training, rounds))
    return checkpoints.Request(
        directory=str(directory),
        settings=tuple(options),
        edges=edges,
        offline=offline,
        private=private,
        pool=pool,
        clients_per_gpu=clients_per_gpu,
        track=track,
    )
