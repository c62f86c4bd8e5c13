"""The summary at the end of `hanse simulate`: the result, where the files are, and what to try next."""

from __future__ import annotations

import dataclasses
import math
import re
import shlex
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from rich import cells
from rich.console import Console

from coordinator.aggregator.rounds import round_rules
from coordinator.models import divergence, training_status
from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.statuses.reasons import ClusterState, TrainingPhase
from federation.api.statuses.training_ending import NoticeReason
from federation.api.statuses.training_privacy import NoiseSharing
from federation.apps import pretrained_files
from federation.models import (
    app_metrics,
    data_use,
    figure_coverage,
    round_history,
    stored_models,
    withheld_data,
)
from hanse.common.display import curve, failure_report, noise_intervals, r2_range, wrapping
from hanse.common.session import suggestions
from hanse.results import outcomes, personalization, records
from hanse.simulation import learning_rates, resuming, undeclared_records
from hanse.simulation.local import checkpoints, dataset_writes, gate_findings, scenario

_LABEL_WIDTH = 13
_DRILL_ROUND = 3
_MOST_PRINTED_LINES = 40
_MOST_SENTENCES = 8
_REMARKS = {
    **dict.fromkeys(("next", "or", "then"), re.compile(r"    # [^#]*$")),
    "results": re.compile(rf" \([^(]*{re.escape(outcomes.REPORT_FILE)}[^(]*\)$"),
}
"""By a line's label: the comment on a command, or the files of a directory."""


def curves(run: Record, phase: str = "") -> dict[str, list[tuple[int, float]]]:
    """Return the metrics that were measured on data, by name, as (round, value) in round order.

    phase: by default the one that says most about the model.
    """
    phase = phase or _drawn_phase(run)
    series: dict[str, list[tuple[int, float]]] = {}
    for entry in sorted(run.report.metrics, key=lambda entry: entry["round"]):
        if entry["phase"] == phase:
            for name, value in entry["values"].items():
                if value is not None and math.isfinite(value):  # skip NaN, which leaves a gap in the curve
                    series.setdefault(name, []).append((entry["round"], value))
    return {name: series[name] for name in app_metrics.shown(series, run.training.deciding_metric)}


def steady_curves(run: Record) -> dict[str, curve.Steady]:
    """Return those of `curves` whose clusters came or went."""
    return curve.steady_curves(run.files, _drawn_phase(run), curves(run))


def _drawn_phase(run: Record) -> str:
    entry = training_status.main_entry(run.report.metrics, run.training.deciding_metric)
    return entry["phase"] if entry else ""


def show(
    console: Console,
    outcome: outcomes.Outcome,
    request: checkpoints.Request,
    *,
    drilled: bool = False,
    continuation: str = "",
    is_verbose: bool = False,
) -> None:
    """Print the summary of a run.

    request: its directory and options, which the suggested commands repeat.
    drilled: the run had a drill.
    continuation: the command that continues an unfinished run.
    is_verbose: also print the details of a table's model, which its report has too.
    """
    run = records.of_outcome(outcome)
    request = request.model_copy(update={"directory": str(suggestions.shorten(request.directory))})
    use = data_use.of_card(outcomes.card(run.files))
    has_diverged = outcome.succeeded and run.divergence is not None
    is_brief = outcome.succeeded and bool(use.columns) and not (use.summary or has_diverged or is_verbose)
    series = curves(run)
    _draw_in_terminal(console, run, series)
    console.print()
    style = "bold yellow" if has_diverged else "bold green" if outcome.succeeded else "bold red"
    state = divergence.WORD if has_diverged else outcome.state
    console.print(f"{outcome.training}: {state}", style=style, highlight=False, markup=False)
    if (
        message := failure_report.headline(outcome.reason, outcome.message, outcome.cluster_statuses)
        or outcome.message
    ):
        wrapping.print_prose(console, message.partition("\n")[0])
    has_tracebacks = False
    for line in problems(run):
        has_tracebacks = has_tracebacks or not line  # an empty line precedes each
        if has_tracebacks and line.startswith(" "):
            _print_whole(console, line)
        else:
            wrapping.print_prose(console, line, 4 if line.startswith(" ") else 0)
    console.print()
    for label, text in _lines(run, series, use, is_brief=is_brief):
        wrapping.print_prose(console, _label(label, text), _LABEL_WIDTH)
    for label, text in (
        *_list_files(run, is_brief=is_brief),
        ("", ""),
        *([("continue", continuation)] if continuation else []),
        *(_next_after_brief(run) if is_brief else _next(run, request, drilled)),
    ):
        _print_with_remark(console, label, text)


def _label(label: str, text: str) -> str:
    return f"{label:<{_LABEL_WIDTH}}{text}".rstrip()


def _print_whole(console: Console, line: str) -> None:
    """Print a command, a path or code on one line, so that it can be copied."""
    console.print(line, highlight=False, markup=False, emoji=False, soft_wrap=True)


def _print_with_remark(console: Console, label: str, text: str) -> None:
    """Print a command or a path. A remark that the terminal would cut goes below it."""
    line = _label(label, text)
    remark = _REMARKS[label].search(line) if label in _REMARKS else None
    if remark and console.is_terminal and cells.cell_len(line) > console.width:
        _print_whole(console, line[: remark.start()])
        wrapping.print_prose(console, _label("", remark[0].strip()), _LABEL_WIDTH)
    else:
        _print_whole(console, line)


def _draw_in_terminal(console: Console, run: Record, series: dict[str, list[tuple[int, float]]]) -> None:
    drawn = app_metrics.main(series, run.training.deciding_metric)
    if drawn and not (run.report.privacy and len(series[drawn]) == 1):
        steady = steady_curves(run).get(drawn)
        picture = curve.terminal_on_same_clusters(drawn, series[drawn], steady, console.width)
        console.print()
        console.print(picture, highlight=False, markup=False)


def problems(run: Record) -> Iterator[str]:
    """Yield why clusters did not take part, and then each failure with the lines of the app."""
    outcome = run.report
    yield from _absences(run)
    if unused_data := outcome.dataUse.get("warning"):
        yield unused_data
    if written := dataset_writes.describe(outcome.datasetWrites):
        yield written
    if outcome.undeclaredRecords:
        yield f"{undeclared_records.describe(outcome.undeclaredRecords)}."
    if unevaluated := training_status.unevaluated(run.training.status):
        yield unevaluated
    if outcome.succeeded and (unused := training_status.unused_clusters(run.training.status)):
        yield unused
    yield from training_status.list_warnings(run.training.status)
    causes = failure_report.causes(outcome.reason, outcome.message, outcome.cluster_statuses)
    history_file = run.files / round_history.FILE
    if history_file.is_file():
        with history_file.open(encoding="utf-8", errors="replace") as history:
            yield from failure_report.earlier_errors(history, causes)
    if causes:
        app = suggestions.shorten(failure_report.app_directory(run.training.resource))
        yield from failure_report.lines(causes, str(app))
        if outcome.advice:
            yield f"{outcome.advice}."
        if next_step := failure_report.next_step(outcome.state, causes, is_simulation=True):
            yield next_step


def _absences(run: Record) -> Iterator[str]:
    """Yield a line for each sentence. Of many that differ only in details, one stands for all."""
    by_state: dict[str, dict[str, list[str]]] = {}
    is_unexplained = run.report.state not in (TrainingPhase.COMPLETED, TrainingPhase.FAILED)
    for cluster in run.report.cluster_statuses:
        if (cluster.reason or is_unexplained) and not failure_report.has_failed(cluster):
            state = f"{cluster.state} {cluster.reason or ''}".rstrip()
            text = ": ".join(part for part in (state, cluster.message) if part)
            by_state.setdefault(state, {}).setdefault(text, []).append(cluster.name)
    for state, clusters_by_text in by_state.items():
        groups = list(clusters_by_text.items())
        if len(groups) > _MOST_SENTENCES:
            others = [name for _, names in groups[1:] for name in names]
            groups[1:] = [(f"{state}; see {outcomes.REPORT_FILE}", others)]
        yield from (f"  {sentences.listed(names)}: {text}" for text, names in groups)


def _lines(
    run: Record,
    series: dict[str, list[tuple[int, float]]],
    use: data_use.DataUse,
    *,
    is_brief: bool,
) -> Iterator[tuple[str, str]]:
    yield from _describe_shared_model(run)
    with_state = "  (with the edges' state)" if run.report.sharedModel else ""
    at_edges = curves(run, "Evaluate") if _drawn_phase(run) == "ServerEvaluate" else {}
    for label, phase, shown in (
        ("last round", _drawn_phase(run), series),
        ("at the edges", "Evaluate", at_edges),
    ):
        if shown:
            last = {name: _find_last_value(run, phase, name) for name in shown}
            remarks = {
                name: f" (round {number})" for name, (number, _) in last.items() if number < run.report.rounds
            }
            values = "  ".join(
                _describe_figure(run, phase, name, number, value) + remarks.get(name, "")
                for name, (number, value) in last.items()
            )
            if phase == "Train":
                values += "  (in training)"
            if phase == "Evaluate":
                values += with_state
            if run.report.privacy:
                values += "  (with noise, as the hub sees it)"
            yield "measured" if shown is series and len(remarks) == len(last) else label, values
    yield from _describe_noise(run)
    kept_round = run.report.kept_round
    if kept_values := [
        _describe_figure(run, _drawn_phase(run), name, number, value)
        for name in series
        for number, value in series[name][:-1]
        if number == kept_round
    ]:
        remark = with_state if _drawn_phase(run) == "Evaluate" else ""
        yield "kept model", f"{'  '.join(kept_values)}  (round {kept_round}){remark}"
    yield from _describe_personal_state(run, list(series))
    if run.report.model and not run.report.privacy and (by_edge := r2_range.describe(run)):
        yield "r2 by edge", by_edge
    yield from _describe_detections(run, is_brief=is_brief)
    yield from data_use.lines(_drop_details(use) if is_brief else use)
    yield from _privacy(run.report.privacy)
    seconds, totals, count = run.report.seconds, run.totals, run.rounds
    if count:
        rounds = f"{totals.seconds:.1f} s for {count} round{'s' if count > 1 else ''}"
        yield "time", f"{seconds['start']:.1f} s to the first round, {rounds}"
        if not is_brief:
            down, up = sentences.size(totals.bytes_down), sentences.size(totals.bytes_up)
            yield "sent", f"{down} to the edges, {up} back"
    else:
        yield "time", f"{seconds['total']:.1f} s, without a round"
    yield from (("gate", finding) for finding in gate_findings.of_run(run.files))


def _describe_figure(run: Record, phase: str, name: str, number: int, value: float) -> str:
    entries = (entry for entry in run.report.metrics if (entry["round"], entry["phase"]) == (number, phase))
    return f"{name} {sentences.number(value)}{figure_coverage.read(next(entries, None)).remark(name)}"


def _drop_details(use: data_use.DataUse) -> data_use.DataUse:
    """Keep what was left out, the warnings, and the note on how the model was fitted."""
    return dataclasses.replace(
        use,
        task="",
        columns=tuple(group for group in use.columns if not group.used),
        files=tuple(group for group in use.files if group.reason or not group.used),
        notes=(
            *(f"{note.split('. ')[0].removesuffix('.')}." for note in use.notes if "converged" in note),
            *(note for note in use.notes if "took gradient steps" in note),
        ),
        warnings=tuple(withheld_data.merge_warnings(use.warnings)),
    )


def _list_files(run: Record, *, is_brief: bool) -> Iterator[tuple[str, str]]:
    if is_brief:
        yield "results", _shown_results(run)
        return
    if run.report.model:
        yield "model", str(suggestions.shorten(run.report.model["path"]))
        if run.report.is_unfinished:
            yield "of round", str(run.report.model["round"])
        yield "sha256", run.report.model["sha256"]
        if pretrained_files.are_in(run.files):
            yield "loads with", f"from_pretrained or pipeline of transformers, from {_shown_results(run)}"
    if run.report.succeeded and not run.report.kept_round:
        printed = outcomes.printed_by_server(run.files, _MOST_PRINTED_LINES + 1)
        if len(printed) > _MOST_PRINTED_LINES:
            printed[0] = f"… {outcomes.LOGS}/aggregator.log has the earlier lines"
        yield from (("" if number else "printed", line) for number, line in enumerate(printed))
    files = [outcomes.CARD_FILE, outcomes.CURVE_FILE] if run.report.model else []
    files.append(outcomes.REPORT_FILE)
    if (run.files / round_history.FILE).exists():
        files.append(round_history.FILE)
    if any((run.files / outcomes.LOGS).glob("*.log")):
        files.append(f"{outcomes.LOGS}/")
    if (run.files / outcomes.FILES).exists():
        files.append(f"{outcomes.FILES}/, which the ServerApp wrote")
    if (run.files / outcomes.EDGE_FILES).exists():
        files.append(f"{outcomes.EDGE_FILES}/, which the ClientApps wrote")
    yield "results", f"{_shown_results(run)} ({', '.join(files)})"


def _shown_results(run: Record) -> str:
    return str(suggestions.shorten(run.files))


def _describe_shared_model(run: Record) -> Iterator[tuple[str, str]]:
    """Yield the figures of the stored model alone, if the edges have kept state that it does not contain."""
    if metrics := run.report.sharedModel.get("metrics"):
        names = app_metrics.shown(metrics, run.training.deciding_metric)
        values = [f"{name} {sentences.number(metrics[name])}" for name in names]
        yield "result", "  ".join([*values, "(the stored model, without the edges' state)"])
    if _is_unserved(run):
        doubt = run.report.sharedModel["doubt"]
        yield "not served", f"Hanse does not serve this model, because {doubt}. {personalization.CHOOSE}."


def _is_unserved(run: Record) -> bool:
    return bool(run.report.sharedModel.get("doubt")) and personalization.read_choice(run.files) is None


def _describe_personal_state(run: Record, shown: list[str]) -> Iterator[tuple[str, str]]:
    """Yield what the edges would serve with `personal-state`."""
    personal = run.report.personalState
    if personal.get("clusters"):
        metrics = personal["metrics"]
        names = [name for name in shown if name in metrics] or list(metrics)
        values = [f"{name} {sentences.number(metrics[name])}" for name in names]
        yield "as served", "  ".join([*values, "(the stored model with each edge's own state)"])
    if empty := personal.get("empty"):
        warning = (
            f"At {sentences.listed(empty)}, the evaluation has left nothing in context.state, so the shared "
            "model is served there. Whatever it has fitted in variables or files is not served."
        )
        yield "warning", warning
    edges_by_cause: dict[str, list[str]] = {}
    for edge, cause in personal.get("missing", {}).items():
        edges_by_cause.setdefault(cause, []).append(edge)
    yield from (
        ("no state", f"{sentences.listed(edges)}: {cause}") for cause, edges in edges_by_cause.items()
    )


def _describe_detections(run: Record, *, is_brief: bool) -> Iterator[tuple[str, str]]:
    """Yield how many of the cases the kept model finds, if it has two classes."""
    if not run.report.model or run.report.privacy:
        return
    from hanse.common.display import detections  # numpy takes a tenth of a second

    has_setting = detections.has_threshold_setting(run.run_config)
    lines = detections.list_lines(run.kept_phases, has_setting=has_setting)
    yield from (line for line in lines if not is_brief or line[0] in ("finds", "constant"))


def _describe_noise(run: Record) -> Iterator[tuple[str, str]]:
    """Yield the intervals of the last evaluation, and whether the edges have shared their noise."""
    if not run.report.privacy:
        return
    last = max((entry["round"] for entry in run.report.metrics if entry["phase"] == "Evaluate"), default=None)
    for metric, interval in noise_intervals.describe(run, last).items():
        yield "noise", f"{metric}, {interval}"
    if (status := run.training.status.privacy) is None:
        return
    yield "sharing", status.message
    if status.noise == NoiseSharing.SHARED:
        yield (
            "members",
            "A member can subtract its own share of the noise, so the epsilon below holds only against the "
            "hub and other outsiders. For the larger epsilon against members, run "
            f"`hanse audit report {shlex.quote(_shown_results(run))}`.",
        )


def _find_last_value(run: Record, phase: str, name: str) -> tuple[int, float]:
    """Return a metric's last round and value. A curve leaves out NaN, so its last point may be earlier."""
    entries = [entry for entry in run.report.metrics if entry["phase"] == phase and name in entry["values"]]
    last = max(entries, key=lambda entry: entry["round"])
    return last["round"], math.nan if last["values"][name] is None else float(last["values"][name])


def _privacy(privacy: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in privacy.get("exactMetrics", {}).items():
        baseline = privacy["withoutPrivacy"].get(name, math.nan)
        yield (
            "exact",
            f"{name} {sentences.number(value)}, and {sentences.number(baseline)} without privacy (only a "
            "simulation knows these)",
        )
    clusters_by_text: dict[str, list[str]] = {}
    for budget in privacy.get("budgets", ()):
        amounts = "epsilon {spentEpsilon} of {epsilon} spent, {leftEpsilon} left".format(**budget)
        text = f"{amounts} (per {budget['unit']}, delta {budget['delta']})"
        clusters_by_text.setdefault(text, []).append(budget["cluster"])
    yield from (
        ("budget", f"{text} at {sentences.listed(names)}") for text, names in clusters_by_text.items()
    )
    clusters_by_note: dict[str, list[str]] = {}
    for budget in privacy.get("budgets", ()):
        for note in filter(None, budget.get("division", "").split("; ")):
            clusters_by_note.setdefault(note, []).append(budget["cluster"])
    yield from (("parts", f"{note} ({sentences.listed(names)})") for note, names in clusters_by_note.items())
    if missing := sum(budget["missingReplies"] for budget in privacy.get("budgets", ())):
        yield "copies", f"{missing} replies failed and counted as no change{_explain_copies(privacy)}"
    if "meaning" in privacy:
        yield "meaning", privacy["meaning"]


def _explain_copies(privacy: dict[str, Any]) -> str:
    """Return the end of the sentence about failed replies. Many apps raise an error if they get no rows."""
    empty = [
        f"{budget['emptyParts']} of {budget['parts']} at {budget['cluster']}"
        for budget in privacy["budgets"]
        if budget["missingReplies"] and budget.get("emptyParts")
    ]
    if not empty:
        return "; the copies' logs have the errors"
    return (
        f". Some parts are empty ({sentences.listed(empty)}), and a copy without rows usually fails. The "
        "copies' logs have the errors."
    )


def _next_after_brief(run: Record) -> Iterator[tuple[str, str]]:
    results, hanse = shlex.quote(_shown_results(run)), _tool("hanse")
    yield "next", f"{hanse} report {results}    # the details, which -v shows too"
    yield "or", f"{hanse} ui {results}    # each round"
    if edges := sorted(run.report.personalState.get("clusters", ())):
        yield "or", f"{hanse} serve {results} --edge {edges[0]}    # query an edge's own model"


def _next(run: Record, request: checkpoints.Request, drilled: bool) -> Iterator[tuple[str, str]]:
    results, directory = shlex.quote(_shown_results(run)), Path(request.directory)
    if not run.report.is_unfinished and learning_rates.has_diverged(run.files):
        yield from _next_after_divergence(run, request)
        return
    if not run.report.succeeded:
        yield "logs" if run.report.is_unfinished else "next", f"{_tool('hanse')} logs {results} --tail 20"
        new_run = resuming.from_its_model(run.files, request, _tool("hanse"))
        if new_run and not run.report.is_unfinished:
            yield "then", f"{new_run}    # a new run from the kept model"
        return
    commands = [f"{_tool('hanse')} ui {results}    # see each round in a browser"]
    if (directory / "report.py").exists():
        report = shlex.quote(str(directory / "report.py"))
        commands.append(f"{_tool('python')} {report}    # what each edge gains by participating")
    elif run.report.model:
        commands.append(f"{_tool('hanse')} report {results}    # write a report to share")
    if _can_be_served(run.files) and not _is_unserved(run):
        edges = sorted(run.report.personalState.get("clusters", ()))
        option = f" --edge {edges[0]}" if edges else ""
        commands.append(f"{_tool('hanse')} serve {results}{option}    # query the model")
    if run.report.clusters and not drilled:
        target, effect = run.report.clusters[-1]["name"], "kill an edge"
        if _needs_every_edge(run):
            target, effect = "aggregator", "kill the aggregator, which restarts"
        drill = f"{target}@{max(1, min(_DRILL_ROUND, run.report.rounds))}"
        commands.append(f"{resuming.command_of(request, _tool('hanse'))} --drill {drill}    # {effect}")
    elif 0 < 2 * len(run.report.clusters) <= scenario.MAXIMUM_EDGES:
        doubled = request.model_copy(update={"edges": 2 * len(run.report.clusters)})
        commands.append(f"{resuming.command_of(doubled, _tool('hanse'))}    # twice as many edges")
    yield from zip(("next", "or", "or", "or"), commands, strict=False)


def _next_after_divergence(run: Record, request: checkpoints.Request) -> Iterator[tuple[str, str]]:
    results, hanse = shlex.quote(_shown_results(run)), _tool("hanse")
    commands = [f"{hanse} ui {results}    # see each round in a browser", f"{hanse} logs {results} --tail 20"]
    ending = training_status.read_ending(run.training.status)
    lowered = learning_rates.lower(request, run.report.configuration.get("runConfig") or {})
    if lowered is not None and not ending.has_notice(NoticeReason.ARRAYS_DIVERGED):
        commands.insert(0, f"{resuming.command_of(lowered, hanse)}    # a tenth of the learning rate")
    yield from zip(("next", "or", "or"), commands, strict=False)


def _needs_every_edge(run: Record) -> bool:
    """Whether the quorum fails without one of the edges that took part."""
    rules = round_rules.of_spec(run.training.spec)
    count = sum(cluster["state"] == ClusterState.COMPLETED for cluster in run.report.clusters)
    return rules.needs_members or rules.needed(count) == count


def _can_be_served(run: Path) -> bool:
    """Whether the run's app is stored with its model and names a predictor."""
    from federation.serving import predictors  # numpy takes a tenth of a second

    try:
        return predictors.is_named_in((run / stored_models.APP).read_bytes())
    except OSError:
        return False


def _tool(name: str) -> str:
    """Return the command for a program of this environment: its name if PATH contains it,
    otherwise its path.
    """
    place = Path(sys.executable).with_name(name)
    if not place.exists() or shutil.which(name) == str(place):
        return name
    return shlex.quote(str(place.relative_to(Path.cwd()) if place.is_relative_to(Path.cwd()) else place))


def draw(console: Console, outcome: outcomes.Outcome, where: Path) -> None:
    """Draw the curves, or print why that failed. A missing picture must not make the run fail."""
    run = records.of_outcome(outcome)
    series = curves(run)
    if not series:
        return
    try:
        curve.picture(
            where / outcomes.CURVE_FILE, outcome.training, series, steady_curves(run), outcome.kept_round
        )
    except Exception as error:  # matplotlib raises many kinds of errors, for example for very large numbers
        console.print(f"{outcomes.CURVE_FILE} could not be drawn: {error}", highlight=False, markup=False)
