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
from coordinator.models.training_view import Training
from federation.api import sentences
from federation.api.statuses.reasons import ClusterState, TrainingPhase
from federation.api.statuses.training_ending import NoticeReason
from federation.api.statuses.training_privacy import NoiseSharing
from federation.apps import pretrained_files
from federation.models import app_metrics, data_use, round_history, stored_models, withheld_data
from hanse.common.display import curve, failure_report, noise_intervals, r2_range, wrapping
from hanse.common.session import suggestions
from hanse.results import live_status, outcomes, personalization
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


def curves(outcome: outcomes.Outcome, phase: str = "") -> dict[str, list[tuple[int, float]]]:
    """Return the metrics that were measured on data, by name, as (round, value) in round order.

    phase: by default the one that says most about the model.
    """
    phase = phase or _drawn_phase(outcome)
    series: dict[str, list[tuple[int, float]]] = {}
    for entry in sorted(outcome.metrics, key=lambda entry: entry["round"]):
        if entry["phase"] == phase:
            for name, value in entry["values"].items():
                if value is not None and math.isfinite(value):  # skip NaN, which leaves a gap in the curve
                    series.setdefault(name, []).append((entry["round"], value))
    return {name: series[name] for name in app_metrics.shown(series, _deciding(outcome))}


def steady_curves(outcome: outcomes.Outcome) -> dict[str, curve.Steady]:
    """Return those of `curves` whose clusters came or went."""
    return curve.steady_curves(Path(outcome.results), _drawn_phase(outcome), curves(outcome))


def _drawn_phase(outcome: outcomes.Outcome) -> str:
    entry = training_status.main_entry(outcome.metrics, _deciding(outcome))
    return entry["phase"] if entry else ""


def _deciding(outcome: outcomes.Outcome) -> str:
    return Training(_training(outcome)).deciding_metric


def _training(outcome: outcomes.Outcome) -> dict[str, Any]:
    return live_status.read(Path(outcome.results)).get("training") or {}


def _to_record(outcome: outcomes.Outcome) -> Record:
    return Record(Training(_training(outcome)), directory=Path(outcome.results), report=vars(outcome))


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
    request = request.model_copy(update={"directory": str(suggestions.shorten(request.directory))})
    use = data_use.of_card(outcomes.card(Path(outcome.results)))
    has_diverged = outcome.succeeded and _to_record(outcome).divergence is not None
    is_brief = outcome.succeeded and bool(use.columns) and not (use.summary or has_diverged or is_verbose)
    series = curves(outcome)
    _draw_in_terminal(console, outcome, series)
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
    for line in problems(outcome):
        has_tracebacks = has_tracebacks or not line  # an empty line precedes each
        if has_tracebacks and line.startswith(" "):
            _print_whole(console, line)
        else:
            wrapping.print_prose(console, line, 4 if line.startswith(" ") else 0)
    console.print()
    for label, text in _lines(outcome, series, use, is_brief=is_brief):
        wrapping.print_prose(console, _label(label, text), _LABEL_WIDTH)
    for label, text in (
        *_list_files(outcome, is_brief=is_brief),
        ("", ""),
        *([("continue", continuation)] if continuation else []),
        *(_next_after_brief(outcome) if is_brief else _next(outcome, request, drilled)),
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


def _draw_in_terminal(
    console: Console, outcome: outcomes.Outcome, series: dict[str, list[tuple[int, float]]]
) -> None:
    drawn = app_metrics.main(series, _deciding(outcome))
    if drawn and not (outcome.privacy and len(series[drawn]) == 1):
        steady = steady_curves(outcome).get(drawn)
        picture = curve.terminal_on_same_clusters(drawn, series[drawn], steady, console.width)
        console.print()
        console.print(picture, highlight=False, markup=False)


def problems(outcome: outcomes.Outcome) -> Iterator[str]:
    """Yield why clusters did not take part, and then each failure with the lines of the app."""
    yield from _absences(outcome)
    if unused_data := outcome.dataUse.get("warning"):
        yield unused_data
    if written := dataset_writes.describe(outcome.datasetWrites):
        yield written
    if outcome.undeclaredRecords:
        yield f"{undeclared_records.describe(outcome.undeclaredRecords)}."
    if unevaluated := training_status.unevaluated(Training(_training(outcome)).status):
        yield unevaluated
    if outcome.succeeded and (unused := training_status.unused_clusters(Training(_training(outcome)).status)):
        yield unused
    yield from training_status.list_warnings(Training(_training(outcome)).status)
    causes = failure_report.causes(outcome.reason, outcome.message, outcome.cluster_statuses)
    history_file = Path(outcome.results, round_history.FILE)
    if history_file.is_file():
        with history_file.open(encoding="utf-8", errors="replace") as history:
            yield from failure_report.earlier_errors(history, causes)
    if causes:
        app = suggestions.shorten(failure_report.app_directory(_training(outcome)))
        yield from failure_report.lines(causes, str(app))
        if outcome.advice:
            yield f"{outcome.advice}."
        if next_step := failure_report.next_step(outcome.state, causes, is_simulation=True):
            yield next_step


def _absences(outcome: outcomes.Outcome) -> Iterator[str]:
    """Yield a line for each sentence. Of many that differ only in details, one stands for all."""
    by_state: dict[str, dict[str, list[str]]] = {}
    is_unexplained = outcome.state not in (TrainingPhase.COMPLETED, TrainingPhase.FAILED)
    for cluster in outcome.cluster_statuses:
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
    outcome: outcomes.Outcome,
    series: dict[str, list[tuple[int, float]]],
    use: data_use.DataUse,
    *,
    is_brief: bool,
) -> Iterator[tuple[str, str]]:
    yield from _describe_shared_model(outcome)
    with_state = "  (with the edges' state)" if outcome.sharedModel else ""
    at_edges = curves(outcome, "Evaluate") if _drawn_phase(outcome) == "ServerEvaluate" else {}
    for label, phase, shown in (
        ("last round", _drawn_phase(outcome), series),
        ("at the edges", "Evaluate", at_edges),
    ):
        if shown:
            last = {name: _find_last_value(outcome, phase, name) for name in shown}
            remarks = {
                name: f" (round {number})" for name, (number, _) in last.items() if number < outcome.rounds
            }
            values = "  ".join(
                f"{name} {sentences.number(value)}{remarks.get(name, '')}"
                for name, (_, value) in last.items()
            )
            if phase == "Train":
                values += "  (in training)"
            if phase == "Evaluate":
                values += with_state
            if outcome.privacy:
                values += "  (with noise, as the hub sees it)"
            yield "measured" if shown is series and len(remarks) == len(last) else label, values
    yield from _describe_noise(outcome)
    kept_round = (outcome.model or {}).get("round")
    if kept_values := [
        f"{name} {sentences.number(value)}"
        for name in series
        for number, value in series[name][:-1]
        if number == kept_round
    ]:
        remark = with_state if _drawn_phase(outcome) == "Evaluate" else ""
        yield "kept model", f"{'  '.join(kept_values)}  (round {kept_round}){remark}"
    yield from _describe_personal_state(outcome, list(series))
    if outcome.model and not outcome.privacy and (by_edge := r2_range.describe(_to_record(outcome))):
        yield "r2 by edge", by_edge
    yield from _describe_detections(outcome, is_brief=is_brief)
    yield from data_use.lines(_drop_details(use) if is_brief else use)
    yield from _privacy(outcome.privacy)
    seconds, moved = outcome.seconds, outcome.bytes
    if outcome.rounds:
        rounds = f"{seconds['rounds']:.1f} s for {outcome.rounds} round{'s' if outcome.rounds > 1 else ''}"
        yield "time", f"{seconds['start']:.1f} s to the first round, {rounds}"
        if not is_brief:
            down, up = sentences.size(moved["down"]), sentences.size(moved["up"])
            yield "sent", f"{down} to the edges, {up} back"
    else:
        yield "time", f"{seconds['total']:.1f} s, without a round"
    yield from (("gate", finding) for finding in gate_findings.of_run(Path(outcome.results)))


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


def _list_files(outcome: outcomes.Outcome, *, is_brief: bool) -> Iterator[tuple[str, str]]:
    if is_brief:
        yield "results", _shown_results(outcome)
        return
    if outcome.model:
        yield "model", str(suggestions.shorten(outcome.model["path"]))
        if outcome.is_unfinished:
            yield "of round", str(outcome.model["round"])
        yield "sha256", outcome.model["sha256"]
        if pretrained_files.are_in(Path(outcome.results)):
            yield "loads with", f"from_pretrained or pipeline of transformers, from {_shown_results(outcome)}"
    if outcome.state == TrainingPhase.COMPLETED and not (outcome.model or {}).get("round"):
        printed = outcomes.printed_by_server(Path(outcome.results), _MOST_PRINTED_LINES + 1)
        if len(printed) > _MOST_PRINTED_LINES:
            printed[0] = f"… {outcomes.LOGS}/aggregator.log has the earlier lines"
        yield from (("" if number else "printed", line) for number, line in enumerate(printed))
    files = [outcomes.CARD_FILE, outcomes.CURVE_FILE] if outcome.model else []
    files.append(outcomes.REPORT_FILE)
    if (Path(outcome.results) / round_history.FILE).exists():
        files.append(round_history.FILE)
    if any((Path(outcome.results) / outcomes.LOGS).glob("*.log")):
        files.append(f"{outcomes.LOGS}/")
    if (Path(outcome.results) / outcomes.FILES).exists():
        files.append(f"{outcomes.FILES}/, which the ServerApp wrote")
    if (Path(outcome.results) / outcomes.EDGE_FILES).exists():
        files.append(f"{outcomes.EDGE_FILES}/, which the ClientApps wrote")
    yield "results", f"{_shown_results(outcome)} ({', '.join(files)})"


def _shown_results(outcome: outcomes.Outcome) -> str:
    return str(suggestions.shorten(outcome.results))


def _describe_shared_model(outcome: outcomes.Outcome) -> Iterator[tuple[str, str]]:
    """Yield the figures of the stored model alone, if the edges have kept state that it does not contain."""
    if metrics := outcome.sharedModel.get("metrics"):
        names = app_metrics.shown(metrics, _deciding(outcome))
        values = [f"{name} {sentences.number(metrics[name])}" for name in names]
        yield "result", "  ".join([*values, "(the stored model, without the edges' state)"])
    if _is_unserved(outcome):
        doubt = outcome.sharedModel["doubt"]
        yield "not served", f"Hanse does not serve this model, because {doubt}. {personalization.CHOOSE}."


def _is_unserved(outcome: outcomes.Outcome) -> bool:
    return (
        bool(outcome.sharedModel.get("doubt")) and personalization.read_choice(Path(outcome.results)) is None
    )


def _describe_personal_state(outcome: outcomes.Outcome, shown: list[str]) -> Iterator[tuple[str, str]]:
    """Yield what the edges would serve with `personal-state`."""
    personal = outcome.personalState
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


def _describe_detections(outcome: outcomes.Outcome, *, is_brief: bool) -> Iterator[tuple[str, str]]:
    """Yield how many of the cases the kept model finds, if it has two classes."""
    if not outcome.model or outcome.privacy:
        return
    from hanse.common.display import detections  # numpy takes a tenth of a second

    record = _to_record(outcome)
    has_setting = detections.has_threshold_setting(record.run_config)
    lines = detections.list_lines(record.kept_phases, has_setting=has_setting)
    yield from (line for line in lines if not is_brief or line[0] in ("finds", "constant"))


def _describe_noise(outcome: outcomes.Outcome) -> Iterator[tuple[str, str]]:
    """Yield the intervals of the last evaluation, and whether the edges have shared their noise."""
    if not outcome.privacy:
        return
    record = _to_record(outcome)
    last = max((entry["round"] for entry in outcome.metrics if entry["phase"] == "Evaluate"), default=None)
    for metric, interval in noise_intervals.describe(record, last).items():
        yield "noise", f"{metric}, {interval}"
    if (status := record.training.status.privacy) is None:
        return
    yield "sharing", status.message
    if status.noise == NoiseSharing.SHARED:
        yield (
            "members",
            "A member can subtract its own share of the noise, so the epsilon below holds only against the "
            "hub and other outsiders. For the larger epsilon against members, run "
            f"`hanse audit report {shlex.quote(_shown_results(outcome))}`.",
        )


def _find_last_value(outcome: outcomes.Outcome, phase: str, name: str) -> tuple[int, float]:
    """Return a metric's last round and value. A curve leaves out NaN, so its last point may be earlier."""
    entries = [entry for entry in outcome.metrics if entry["phase"] == phase and name in entry["values"]]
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


def _next_after_brief(outcome: outcomes.Outcome) -> Iterator[tuple[str, str]]:
    run, hanse = shlex.quote(_shown_results(outcome)), _tool("hanse")
    yield "next", f"{hanse} report {run}    # the details, which -v shows too"
    yield "or", f"{hanse} ui {run}    # each round"
    if edges := sorted(outcome.personalState.get("clusters", ())):
        yield "or", f"{hanse} serve {run} --edge {edges[0]}    # query an edge's own model"


def _next(
    outcome: outcomes.Outcome, request: checkpoints.Request, drilled: bool
) -> Iterator[tuple[str, str]]:
    run, directory = shlex.quote(_shown_results(outcome)), Path(request.directory)
    if not outcome.is_unfinished and learning_rates.has_diverged(Path(outcome.results)):
        yield from _next_after_divergence(outcome, request)
        return
    if not outcome.succeeded:
        yield "logs" if outcome.is_unfinished else "next", f"{_tool('hanse')} logs {run} --tail 20"
        new_run = resuming.from_its_model(Path(outcome.results), request, _tool("hanse"))
        if new_run and not outcome.is_unfinished:
            yield "then", f"{new_run}    # a new run from the kept model"
        return
    commands = [f"{_tool('hanse')} ui {run}    # see each round in a browser"]
    if (directory / "report.py").exists():
        report = shlex.quote(str(directory / "report.py"))
        commands.append(f"{_tool('python')} {report}    # what each edge gains by participating")
    elif outcome.model:
        commands.append(f"{_tool('hanse')} report {run}    # write a report to share")
    if _can_be_served(Path(outcome.results)) and not _is_unserved(outcome):
        edges = sorted(outcome.personalState.get("clusters", ()))
        option = f" --edge {edges[0]}" if edges else ""
        commands.append(f"{_tool('hanse')} serve {run}{option}    # query the model")
    if outcome.clusters and not drilled:
        target, effect = outcome.clusters[-1]["name"], "kill an edge"
        if _needs_every_edge(outcome):
            target, effect = "aggregator", "kill the aggregator, which restarts"
        drill = f"{target}@{max(1, min(_DRILL_ROUND, outcome.rounds))}"
        commands.append(f"{resuming.command_of(request, _tool('hanse'))} --drill {drill}    # {effect}")
    elif 0 < 2 * len(outcome.clusters) <= scenario.MAXIMUM_EDGES:
        doubled = request.model_copy(update={"edges": 2 * len(outcome.clusters)})
        commands.append(f"{resuming.command_of(doubled, _tool('hanse'))}    # twice as many edges")
    yield from zip(("next", "or", "or", "or"), commands, strict=False)


def _next_after_divergence(
    outcome: outcomes.Outcome, request: checkpoints.Request
) -> Iterator[tuple[str, str]]:
    run, hanse = shlex.quote(_shown_results(outcome)), _tool("hanse")
    commands = [f"{hanse} ui {run}    # see each round in a browser", f"{hanse} logs {run} --tail 20"]
    ending = training_status.read_ending(Training(_training(outcome)).status)
    lowered = learning_rates.lower(request, outcome.configuration.get("runConfig") or {})
    if lowered is not None and not ending.has_notice(NoticeReason.ARRAYS_DIVERGED):
        commands.insert(0, f"{resuming.command_of(lowered, hanse)}    # a tenth of the learning rate")
    yield from zip(("next", "or", "or"), commands, strict=False)


def _needs_every_edge(outcome: outcomes.Outcome) -> bool:
    """Whether the quorum fails without one of the edges that took part."""
    rules = round_rules.of_spec(Training(_training(outcome)).spec)
    count = sum(cluster["state"] == ClusterState.COMPLETED for cluster in outcome.clusters)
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
    series = curves(outcome)
    if not series:
        return
    try:
        steady, kept_round = steady_curves(outcome), (outcome.model or {}).get("round")
        curve.picture(where / outcomes.CURVE_FILE, outcome.training, series, steady, kept_round)
    except Exception as error:  # matplotlib raises many kinds of errors, for example for very large numbers
        console.print(f"{outcomes.CURVE_FILE} could not be drawn: {error}", highlight=False, markup=False)
