"""Writes the report about a run: one HTML file without scripts and links.

The page is built as a tree of elements, so no name or message can become markup. It has no logs and no
tracebacks, which may quote data.
"""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final
from xml.etree import ElementTree as ET

from coordinator.models import training_status
from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.text import yaml_text
from federation.models import app_metrics, data_use, round_history
from federation.system import scratch
from hanse.common.display import app_files, class_metrics, curve, detections, intervals, report_scores
from hanse.common.display.html_elements import Content, definitions, document, element, table_of
from hanse.projects.reports import model_matrix, report_comparison, report_sentence

MAXIMUM_METRICS: Final = 12
"""In the tables by cluster."""
MAXIMUM_PICTURE_BYTES: Final = 12 * 2**20
"""Of all pictures of the app, so that the report fits into an email."""
MAXIMUM_EXHIBIT_ROWS: Final = 200

_LONG_NUMBER: Final = re.compile(r"-?\d+\.\d{5,}(e[-+]\d+)?")

_DOWNLOADS: Final = (".csv", ".docx")
_Section = Iterator[ET.Element]


def html(matrix: model_matrix.Matrix) -> str:
    """Return the report about a run whose record has its model. Raises: OSError."""
    run = matrix.run
    title = run.notes.name or run.training.full_name
    body = element("body", element("h1", title))
    openings = filter(None, (report_sentence.answer(matrix), report_sentence.describe(matrix)))
    for text, look in zip(openings, ("answer", ""), strict=False):
        body.append(element("p", text, look=look))
    body.extend(_unfinished(run))
    body.extend(report_comparison.cautions(matrix))
    metrics = _metric_names(run, matrix.metrics) if matrix.metrics else []
    if matrix.chosen_metric:
        metrics = list(dict.fromkeys([matrix.chosen_metric, *metrics]))
    exhibits = data_use.of_card(run.card).exhibits
    first_heading = "The owners' rules" if exhibits and not matrix.metrics else "Is federating worth it?"
    sections = {
        first_heading: report_comparison.worth(matrix, metrics),
        "Without a cluster": report_comparison.left_out(matrix),
        "Result": _result(matrix),
        "How well it ranks and estimates": _scores(matrix),
        **{exhibit.title: _exhibit(run, exhibit) for exhibit in exhibits},
        "Use and limits": _limits(run),
        "At each cluster": report_comparison.by_cluster(matrix, metrics),
        "By class": _by_class(run),
        "Learning curves": _curves(run),
        "Whose data": _data(matrix),
        "Columns and files": _columns_and_files(run),
        "What was trained, and where": _origin(run),
        "Files of the app": _files(run),
        "How to repeat it": _repetition(run),
    }
    for heading, section in sections.items():
        if content := list(section):
            body.append(element("section", element("h2", heading), *content))
    return document(title, body)


def _metric_names(run: Record, metrics: Mapping[str, float]) -> list[str]:
    deciding = run.training.deciding_metric
    candidates = {*class_metrics.general(metrics), *({deciding} & metrics.keys())}
    main = app_metrics.main(candidates, deciding)
    return sorted(app_metrics.leading(candidates, MAXIMUM_METRICS, main), key=lambda name: name != main)


def _unfinished(run: Record) -> _Section:
    status = run.training.status
    if run.diverged:
        yield element("p", run.diverged, look="warning")
    if status.phase is None and status.model is not None:  # only the stored model is left of the training
        text = "The training was deleted, so its manifest and the way it ended are unknown."
        yield element("p", f"{text} This is the model of round {status.model.round}.", look="warning")
    elif (phase := training_status.phase(status)) != "Completed":
        reason = training_status.explanation(status).reason
        ending = f"{phase}{f' ({reason})' if reason and phase == 'Failed' else ''}"
        model = f"This is the model of round {run.card['round']}." if run.card else "There is no model."
        yield element("p", f"The training has not completed: {ending}. {model}", look="warning")


def _result(matrix: model_matrix.Matrix) -> _Section:
    run = matrix.run
    for name, place in (("Evaluate", "by the clusters"), ("ServerEvaluate", "on the hub")):
        if metrics := dict(run.kept_phases.get(name, round_history.Phase()).metrics):
            for metric in class_metrics.general(metrics) if name == "Evaluate" else ():  # as in the tables
                clusters = matrix.measured_at(matrix.federated, metric)
                if estimate := matrix.estimate(matrix.federated, clusters, metric):
                    metrics[metric] = estimate.value
            yield element("p", f"Measured {place} in round {run.card['round']}:")
            tiles = (
                element("p", metric, element("b", sentences.number(metrics[metric])))
                for metric in _metric_names(run, metrics)
            )
            yield element("div", *tiles, look="tiles")
    if counted := detections.count(run.kept_phases):
        yield element(
            "p", f"The model finds {counted.describe_hits()}. For comparison, {counted.describe_constant()}."
        )
    predicts = run.card and not data_use.of_card(run.card).summary
    if predicts and not run.kept_phases.keys() & {"Evaluate", "ServerEvaluate"}:
        yield element("p", "The app has not evaluated this model.", look="warning")


def _scores(matrix: model_matrix.Matrix) -> _Section:
    phase = matrix.run.kept_phases.get("Evaluate", round_history.Phase())
    if (scores := report_scores.Scores.of(phase)) is None:
        return
    replies = [reply.metrics for reply in matrix.run.evaluations.values()]
    are_independent = not matrix.is_by_time and all(
        reply_metrics.get(app_metrics.PERSONS) == reply_metrics.get(app_metrics.ROWS)
        for reply_metrics in replies
    )
    counts = {"sensitivity": scores.positives.sum(), "specificity": scores.negatives.sum()}
    tiles = []
    for name in filter(phase.metrics.__contains__, ("auc", *counts)):
        value = phase.metrics[name]
        limits = scores.auc_limits if name == "auc" else intervals.wilson(min(max(value, 0), 1), counts[name])
        text = report_sentence.interval(intervals.Estimate(value, limits if are_independent else None))
        tiles.append(element("p", name, element("b", sentences.number(value)), element("small", text)))
    precision = sentences.number(detections.compute_average_precision(scores))
    tiles.append(element("p", "average precision", element("b", precision), element("small", "approximate")))
    yield element("div", *tiles, look="tiles")
    threshold = phase.metrics.get(app_metrics.THRESHOLD, 0.5)
    pictures = report_scores.pictures(scores, has_intervals=are_independent).items()
    yield element("div", *(_figure(name, _image(png, name)) for name, png in pictures), look="figures")
    text = (
        f"The class that is looked for is {scores.positive}. Sensitivity is the share of its "
        f"{counts['sensitivity']:,.0f} rows that the model finds, at a probability of {threshold:g}. "
        f"Specificity is the share of the other {counts['specificity']:,.0f} that it leaves. A well "
        "calibrated model follows the dotted line. The curves come from the clusters' summed histograms. "
    )
    method = "Small figures and bars are 95 % intervals (DeLong's for auc, otherwise Wilson's)."
    without = "They allow no intervals if a person has several rows."
    if matrix.is_by_time:
        without = "They allow no intervals, because readings that follow each other are not independent."
    yield element("p", text + (method if are_independent else without), look="note")
    yield from _operating_points(matrix.run, scores)


def _operating_points(run: Record, scores: report_scores.Scores) -> _Section:
    rows: list[list[Content]] = [
        [
            f"{point.threshold:g}",
            f"{point.hits:,} of {scores.positives.sum():,.0f}",
            f"{point.false_alarms:,}",
            sentences.number(point.hits / (point.hits + point.false_alarms or 1)),
        ]
        for point in detections.list_points(scores)
    ]
    table = table_of(["threshold", "finds", "false alarms", "precision"], rows)
    yield element("div", _figure(f"Other thresholds for the class {scores.positive}", table), look="figures")
    has_setting = detections.has_threshold_setting(run.run_config)
    yield element("p", detections.describe_limits(has_setting=has_setting), look="note")


def _exhibit(run: Record, exhibit: data_use.Exhibit) -> _Section:
    if (path := app_files.paths(run.files).get(exhibit.file)) is None:
        return
    if path.stat().st_size > app_files.MAXIMUM_IMAGE_BYTES:
        yield element("p", f"{exhibit.file} is too large for the report. It is stored with the model.")
    elif media_type := app_files.image_type(path):
        yield element("div", _image(path.read_bytes(), exhibit.title, media_type), look="exhibit")
    elif path.suffix == ".txt":
        text = path.read_text("utf-8", "replace").replace("{app digest}", run.card.get("app_digest", ""))
        yield element("p", text.replace("{hanse version}", run.card.get("hanse_version", "")))
    elif path.suffix != ".docx" and (rows := app_files.rows_of(path, MAXIMUM_EXHIBIT_ROWS + 2)):
        cells = [[label, *map(_shortened, values)] for label, *values in rows[1 : MAXIMUM_EXHIBIT_ROWS + 1]]
        yield element("div", table_of(rows[0], cells), look="exhibit")
        if rows[MAXIMUM_EXHIBIT_ROWS + 1 :]:
            yield element("p", f"These are the first {len(cells)} rows of {exhibit.file}.", look="note")
    if exhibit.note:
        yield element("p", exhibit.note, look="note")
    if path.suffix in _DOWNLOADS and path.stat().st_size <= app_files.MAXIMUM_IMAGE_BYTES:
        # The report is handed on alone, so it contains the file. A browser saves it, and never opens it.
        address = f"data:application/octet-stream;base64,{base64.b64encode(path.read_bytes()).decode()}"
        yield element("p", element("a", f"Save {path.name}", href=address, download=path.name), look="note")


def _shortened(cell: str) -> str:
    """Round a number that has a program's many digits."""
    return sentences.number(float(cell)) if _LONG_NUMBER.fullmatch(cell) else cell


def _limits(run: Record) -> _Section:
    task = sentences.sentence(data_use.of_card(run.card).task)
    task = task[:1].upper() + task[1:]
    for text in filter(None, (run.app_text("project", "description"), task, run.notes.note)):
        yield element("p", text)
    if run.card:
        yield definitions(
            {
                label: run.app_text("tool", "hanse", key)
                or f"The app does not say ({key} in [tool.hanse] of its pyproject.toml)."
                for label, key in (("Intended for", "intended-use"), ("Must not be used for", "not-for"))
            }
        )


def _by_class(run: Record) -> _Section:
    breakdown = class_metrics.of_round(run.kept_phases)
    groups = [tables for tables in (breakdown.matrices, breakdown.measures) if tables]
    for tables in groups:
        yield element("div", *map(_heat_map, tables), look="figures")
    if groups and breakdown.note:
        yield element("p", breakdown.note, look="note")


def _heat_map(table: class_metrics.MetricTable) -> ET.Element:
    def shaded(cell: class_metrics.Cell) -> ET.Element:
        if cell.warning:
            return element("td", cell.text, element("small", cell.warning), look="few")
        return element("td", cell.text, style=f"background:rgb(50 140 220/{0.6 * cell.shade:.2f})")

    rows: list[list[Content]] = [
        [label, *map(shaded, cells)] for label, cells in zip(table.rows, table.cells, strict=True)
    ]
    return _figure(table.title, table_of([table.corner, *table.columns], rows))


def _curves(run: Record) -> _Section:
    entries, deciding = run.card.get("metrics", ()), run.training.deciding_metric
    if (main := training_status.main_entry(entries, deciding)) is None:
        return
    names, images = app_metrics.shown(_metric_names(run, main["values"]), deciding), []
    steady = curve.steady_curves(run.files, main["phase"], names)
    for name in names:
        values = (
            (entry["round"], entry["values"].get(name))
            for entry in entries
            if entry["phase"] == main["phase"]
        )
        points = [(number, value) for number, value in values if value is not None and abs(value) < 1e100]
        if len(points) > 1:
            with scratch.directory("report") as place:
                curve.picture(place / "curve.png", "", {name: points}, steady, run.card["round"])
                images.append(_image((place / "curve.png").read_bytes(), f"{name} in each round"))
    if images:
        yield element("div", *images, look="figures")


def _data(matrix: model_matrix.Matrix) -> _Section:
    run = matrix.run
    states = {cluster.name: str(cluster.state) for cluster in run.training.clusters}
    dataset, rows = run.training.dataset or run.card.get("dataset", ""), []
    for name in sorted(states.keys() | run.examples.keys()):
        stated = run.evaluations.get(name, round_history.Reply()).examples
        counts = run.examples.get(name), matrix.rows([name]) or stated
        rows.append(
            [name, *("–" if count is None else f"{count:,}" for count in counts), states.get(name, "–")]
        )
    yield element(
        "p",
        f"Examples of the dataset {dataset}, as the app counts them:",
    )
    yield table_of(["cluster", "training", "evaluation", "last state"], rows)


def _columns_and_files(run: Record) -> _Section:
    use = data_use.of_card(run.card)
    for caption, groups in (("columns", use.columns), ("files", use.files)):
        rows: list[list[Content]] = [
            [
                ", ".join(group.names) + (f" at {', '.join(group.clusters)}" if group.clusters else ""),
                element("td", "used") if group.used else element("td", "not used", look="worse"),
                group.reason,
            ]
            for group in sorted(groups, key=lambda group: not group.used)
        ]
        if rows:
            yield element("div", table_of([caption, "in the model", "details"], rows), look="words")
    yield from (element("p", note, look="note") for note in use.notes)


def _size(arrays: Mapping[str, Mapping[str, Any]], round_number: int) -> str:
    """Count a model's numbers. A flat array of bytes is how apps store other things, such as a text."""
    sizes = {name: math.prod(array.get("shape", ())) for name, array in arrays.items()}
    byte_arrays = [
        name
        for name, array in arrays.items()
        if array.get("dtype") == "uint8" and len(array.get("shape", ())) == 1
    ]
    byte_count = sum(sizes[name] for name in byte_arrays)
    in_bytes = f"{byte_count:,} bytes in {sentences.listed(byte_arrays, 3)}"
    if byte_arrays and len(byte_arrays) == len(arrays):
        return f"{in_bytes}, from round {round_number}."
    numbers = f"{sum(sizes.values()) - byte_count:,} numbers from round {round_number}"
    return f"{numbers}, and {in_bytes}." if byte_arrays else f"{numbers}."


def _origin(run: Record) -> _Section:
    card, metadata = run.card, run.training.resource["metadata"]
    versions = card.get("configuration", {}).get("versions", {})
    yield definitions(
        {
            "Training": f"{metadata['namespace']}/{metadata['name']}",
            "Where": "In a simulation on one machine"
            if run.simulation
            else "On the clusters of a federation",
            "Started": run.training.started_at,
            "Ended": run.training.ended_at,
            "App": " ".join(filter(None, (run.app_text("project", key) for key in ("name", "version")))),
            "App's digest": card.get("app_digest"),
            "Model": card
            and f"{_size(card.get('arrays', {}), card['round'])} {card.get('kept', {}).get('why', '')}",
            "Model's SHA-256": card.get("sha256"),
            "Base model": ", ".join(
                f"{name} at {commit}" for name, commit in card.get("base_models", {}).items()
            ),
            "Started from": card.get("parent", {}).get("sha256"),
            "Versions": ", ".join(f"{name} {version}" for name, version in versions.items()),
            "App's dependencies": run.app_text("project", "dependencies").replace("\n", ", "),
            "Locked packages": ", ".join(
                f"{name} {version}" for name, version in card.get("packages", {}).items()
            ),
        }
    )


def _files(run: Record) -> _Section:
    """Tables and texts that are no exhibits are only named, because they may have rows of the hub's data."""
    room, figures, other_names = MAXIMUM_PICTURE_BYTES, [], []
    exhibited = {exhibit.file for exhibit in data_use.of_card(run.card).exhibits}
    for name, path in app_files.paths(run.files).items():
        media_type = "" if name in exhibited else app_files.image_type(path)
        if media_type and (size := path.stat().st_size) <= room:
            room -= size
            figures.append(_figure(name, _image(path.read_bytes(), name, media_type)))
        else:
            other_names.append(name)
    if figures:
        yield element("div", *figures, look="figures")
    if other_names:
        yield element("p", f"Stored with the model: {', '.join(other_names)}", look="note")


def _repetition(run: Record) -> _Section:
    if "app" not in run.training.stored_spec:
        return
    spec = run.training.spec.model_dump(
        mode="json", by_alias=True, exclude_defaults=True, exclude={"stop", "suspend", "tracking"}
    )
    spec["app"]["runConfig"] = run.run_config or spec["app"].get("runConfig", {})
    if run.app is not None or "path" in spec["app"]["source"]:
        spec["app"]["source"] = {"path": "app"}
    if "path" in (volume := spec.get("server", {}).get("data", {})):
        volume["path"] = Path(volume["path"]).name
    metadata = {key: run.training.resource["metadata"][key] for key in ("name", "namespace")}
    manifest = {key: run.training.resource[key] for key in ("apiVersion", "kind")} | {
        "metadata": metadata,
        "spec": spec,
    }
    simulation = (
        f"hanse simulate .  # with --edges {len(run.training.clusters)}, if edges/ has another number"
    )
    command = simulation if run.simulation else "hanse apply ."
    edges = ", beside the same edges/ and EdgeClusters" if run.simulation else ""
    yield element("p", f"Save this as training.yaml in a new directory{edges}:")
    yield element("pre", yaml_text.dump([manifest]))
    unpacking = "python -m zipfile -e app.fab app  # it is stored with the model\n" if run.app else ""
    yield element("pre", unpacking + command)


def _figure(caption: str, content: ET.Element) -> ET.Element:
    return element("figure", element("figcaption", caption), content)


def _image(content: bytes, description: str, media_type: str = "image/png") -> ET.Element:
    encoded = base64.b64encode(content).decode("ascii")
    return element("img", src=f"data:{media_type};base64,{encoded}", alt=description)
