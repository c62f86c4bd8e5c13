"""The report's sections about the clusters: whether federating is worth it, and the metrics at each."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Any, Final
from xml.etree import ElementTree as ET

from federation.api import sentences
from federation.api.owner_rules import release_words
from federation.models import app_metrics
from hanse.common.display import intervals
from hanse.common.display.html_elements import Content, element, table_of
from hanse.projects.reports import report_cautions, report_sentence
from hanse.projects.reports.model_matrix import EvaluatedModel, Gain, Matrix, Verdict

MAXIMUM_WARNINGS: Final = 24
MAXIMUM_COLUMNS: Final = 6
"""Of figures in one table. Paper cannot scroll, so a wider table continues below."""

_VERDICTS: Final = {
    Verdict.BETTER: ("better", "better"),
    Verdict.WORSE: ("worse", "worse"),
    Verdict.UNCLEAR: ("no clear difference", ""),
    Verdict.UNKNOWN: ("no verdict", ""),
}
_FEDERATED: Final = "federated"
_POOLED: Final = "pooled data"

_Section = Iterator[ET.Element]


def worth(matrix: Matrix, metrics: Sequence[str]) -> _Section:
    """Yield the section that says whether federating is worth it.

    metrics: those that get a matrix.
    """
    rivals = matrix.rivals
    if len(matrix.models) > 1 and matrix.metric:
        yield _matrix(matrix, matrix.metric)
        yield _gains(matrix)
        yield from _method(matrix)
        if others := [_matrix(matrix, name) for name in metrics if name != matrix.metric]:
            yield element("details", element("summary", "The matrices of the other metrics"), *others)
    if (rivals.local_models or rivals.pooled) and (gaps := list(_gaps(matrix))):
        yield element("h3", "What is missing, and why")
        yield element("ul", *(element("li", text) for text in gaps))
    if changes := list(_changes_by_gates(matrix)):
        yield element("h3", "What the owners' rules have held back")
        yield element("ul", *(element("li", text) for text in changes))
    if matrix.run.card and "gate_notices" not in matrix.run.card:
        unknown = "An older version has made this model, and did not record what the owners' rules held back."
        yield element("p", unknown, look="note")
    if rivals.note:
        yield element("p", rivals.note, look="note")


def list_verdicts(matrix: Matrix) -> list[dict[str, Any]]:
    """Return how the federated model compares with each cluster's own one on that cluster's rows, as JSON."""

    def to_json(estimate: intervals.Estimate | None) -> dict[str, Any] | None:
        if estimate is None:
            return None
        return {"value": estimate.value, "interval": estimate.limits and list(estimate.limits)}

    gains, local_models = matrix.gains(None), matrix.rivals.local_models
    return [
        {
            "name": name,
            "verdict": gains[name].verdict.name.title() if name in gains else "NotCompared",
            "rows": matrix.rows([name]),
            "federated": to_json(matrix.estimate(matrix.federated, [name], matrix.metric)),
            "alone": to_json(
                matrix.estimate(local_models.get(name, EvaluatedModel()), [name], matrix.metric)
            ),
            "difference": to_json(gains[name].difference if name in gains else None),
        }
        for name in matrix.clusters
    ]


def left_out(matrix: Matrix) -> _Section:
    rows: list[list[Content]] = []
    for name, model in sorted(matrix.rivals.without.items()):
        rivals = model, matrix.federated, matrix.rivals.local_models.get(name, EvaluatedModel())
        cells = [_cell(matrix.estimate(rival, [name], matrix.metric)) for rival in rivals]
        rows.append([name, _count(matrix.rows([name])), *cells, _gain_cell(matrix.gain(model, [name]))])
    if rows:
        columns = [
            "cluster",
            "rows",
            "trained without it",
            _FEDERATED,
            "local-only baseline",
            "the gain by taking part",
        ]
        caption = element("figcaption", f"{matrix.metric} on each cluster's evaluation rows")
        yield element("figure", caption, table_of(columns, rows), look="matrix")
        text = (
            "A model that was trained without a cluster shows what a similar site can expect that has not "
            "joined. It has the federation's columns and scales, and none of that cluster's rows."
        )
        yield element("p", text, look="note")
    for name, model in sorted(matrix.rivals.without.items()):
        if model.problem:
            yield element("p", f"There is no model without {name}. {model.problem}", look="note")


def cautions(matrix: Matrix) -> _Section:
    if warnings := list(report_cautions.list_cautions(matrix)):
        if len(warnings) > MAXIMUM_WARNINGS:
            warnings[MAXIMUM_WARNINGS:] = [
                f"There are {len(warnings) - MAXIMUM_WARNINGS} more such warnings."
            ]
        yield element("ul", *(element("li", text) for text in warnings), look="caution")


def by_cluster(matrix: Matrix, metrics: Sequence[str]) -> _Section:
    if not metrics:
        return
    rows: list[list[Content]] = [
        [
            name,
            _count(matrix.rows([name])),
            *(_cell(matrix.estimate(matrix.federated, [name], metric)) for metric in metrics),
        ]
        for name in matrix.clusters
    ]
    yield element("p", "The federated model on each cluster's evaluation rows:")
    yield from _split_table(["cluster", "rows", *metrics], rows)
    estimates = (matrix.estimate(matrix.federated, [name], m) for name in matrix.clusters for m in metrics)
    methods = {estimate.method for estimate in estimates if estimate and estimate.method}
    about = f"Small figures are 95 % intervals: {'; '.join(sorted(methods))}."
    none = (
        "Hanse knows intervals for accuracy, and for mae and rmse from "
        f"{' and '.join(map(str, intervals.LEAST_PERSONS.values()))} persons on, if the app reports their "
        f"sums. Any other mean over cases gets one if the app reports {app_metrics.DEVIATION}NAME and "
        f"{app_metrics.CASES}NAME beside it."
    )
    if matrix.is_by_time:
        none = _describe_blocks(matrix)
    uncounted = [name for name in matrix.run.evaluations if matrix.rows([name]) is None]
    yield element("p", f"{about} {none}" if methods else none, look="note")
    if uncounted:
        text = (
            f"There are no intervals for {sentences.listed(sorted(uncounted))}, because the number of "
            "evaluation rows is unknown, and the figures for several clusters can only estimate their "
            "weight. Either the owner's gate reports only the declared size of the dataset, or the app "
            "evaluates on the rows that it trains on. The latter would favour the local-only baselines."
        )
        yield element("p", text, look="note")


def _describe_blocks(matrix: Matrix) -> str:
    """Return what the intervals of the latest rows assume, and why some clusters have none."""
    text = (
        "The latest rows are held out, and neighboring rows have similar errors, so intervals for accuracy, "
        "mae and rmse compare blocks of time instead of rows. They do not cover a change that is slower than "
        "a block, such as another season."
    )
    evaluations = matrix.run.evaluations
    silent = [name for name, reply in evaluations.items() if app_metrics.BLOCKS not in reply.metrics]
    short = [
        name
        for name, reply in evaluations.items()
        if reply.metrics.get(app_metrics.BLOCKS, math.inf) < intervals.LEAST_BLOCKS
    ]
    causes = (
        (short, f"too few rows, times or people are held out there for {intervals.LEAST_BLOCKS} blocks"),
        (silent, "the owner's egress policy withholds the sums of the blocks"),
    )
    for names, cause in causes:
        if names:
            listed = sentences.listed(sorted(names))
            text += f" No figure that includes {listed} has an interval, because {cause}."
    return text


def _named_models(matrix: Matrix) -> dict[str, EvaluatedModel]:
    pooled = {_POOLED: matrix.rivals.pooled} if matrix.rivals.pooled else {}
    local_models = {f"{name} alone": model for name, model in sorted(matrix.rivals.local_models.items())}
    return {_FEDERATED: matrix.federated, **pooled, **local_models}


def _matrix(matrix: Matrix, metric: str) -> ET.Element:
    shared, direction = matrix.shared(metric), matrix.run.training.direction(metric)
    columns = {name: [name] for name in matrix.clusters}
    if len(shared) > 1:
        columns = {report_sentence.rows_of(matrix, shared): shared, **columns}
    rows: list[list[Content]] = [["rows", *(_count(matrix.rows(names)) for names in columns.values())]]
    for label, model in _named_models(matrix).items():
        cells = [_cell(matrix.estimate(model, names, metric)) for names in columns.values()]
        for cell, names in zip(cells, columns.values(), strict=True):
            if label == _FEDERATED or (len(names) == 1 and model is matrix.rivals.local_models.get(names[0])):
                cell.set("class", "federated" if label == _FEDERATED else "home")
        rows.append([label, *cells])
    order = f", {'higher' if direction.is_maximised else 'lower'} is better" if direction.is_known else ""
    caption = element("figcaption", f"{metric} of each model on each cluster's evaluation rows{order}")
    return element("figure", caption, *_split_table(["model", *columns], rows), look="matrix")


def _split_table(columns: Sequence[str], rows: Sequence[Sequence[Content]]) -> _Section:
    """Yield tables of about equal width, each of which repeats the first column."""
    count = len(columns) - 1
    width = math.ceil(count / math.ceil(count / MAXIMUM_COLUMNS))
    for start in range(1, len(columns), width):
        part = slice(start, start + width)
        yield table_of([columns[0], *columns[part]], ([row[0], *row[part]] for row in rows))


def _gains(matrix: Matrix) -> ET.Element:
    shared = matrix.shared(matrix.metric)
    everywhere = [f"on the rows of {report_sentence.rows_of(matrix, shared)}"] if len(shared) > 1 else []
    rows: list[list[Content]] = []
    for label, model in _named_models(matrix).items():
        if label != _FEDERATED and model.evaluations:
            owner = [name for name, local_model in matrix.rivals.local_models.items() if local_model is model]
            gains = [*(matrix.gain(model, shared) for _ in everywhere), matrix.gain(model, owner)]
            rows.append([label, *map(_gain_cell, gains)])
    caption = element(
        "figcaption", f"How the federated model compares, with the difference in {matrix.metric}"
    )
    table = table_of(["compared with", *everywhere, "on that cluster's own rows"], rows)
    return element("figure", caption, table, look="matrix")


def _method(matrix: Matrix) -> _Section:
    methods = sorted({gain.difference.method for gain in matrix.gains(None).values()} - {""})
    texts = [
        "A model “alone” has the same app, settings and owners' rules as the federated one, but only that "
        "cluster has trained it. The framed cells show it on that cluster's own rows. Each model was trained "
        "once. A figure on another cluster's rows assumes that clients keep no layers to themselves.",
        "Small figures are 95 % intervals. They cover the chance in the choice of the evaluation rows. The "
        "federated model is called better or worse only if the interval of the difference excludes 0. “No "
        "clear difference” does not mean that the models are equally good: there may be too few rows."
        + "".join(f" A difference has its interval {method}." for method in methods),
    ]
    if matrix.rivals.pooled and matrix.rivals.pooled.evaluations:
        texts[0] += " The model of the pooled data has seen the training rows of all clusters in one place."
    yield from (element("p", text, look="note") for text in texts)


def _gaps(matrix: Matrix) -> Iterator[str]:
    """Yield one sentence for each cause of empty cells."""
    models_by_cause: dict[tuple[str, str], list[str]] = {}
    for label, model in _named_models(matrix).items():
        if model.problem:
            models_by_cause.setdefault(("", model.problem), []).append(label)
            continue
        for cluster in matrix.clusters:
            if matrix.estimate(model, [cluster], matrix.metric) is None:
                cause = matrix.why_missing(model, cluster, matrix.metric)
                models_by_cause.setdefault((cluster, cause), []).append(label)
    for (cluster, cause), labels in models_by_cause.items():
        models = f"model{'s' if len(labels) > 1 else ''} {sentences.listed([f'“{text}”' for text in labels])}"
        yield f"{cluster} has no figure for the {models}. {cause}" if cluster else f"No {models}. {cause}"


def _changes_by_gates(matrix: Matrix) -> Iterator[str]:
    notices = matrix.run.gate_notices
    yield from release_words.about_notices([(word, name) for name in notices for word in notices[name]])
    for label, model in _named_models(matrix).items():
        if causes := [text for word, text in release_words.NOTICES.items() if word in model.limits]:
            yield f"The model “{label}” could be better without its gate: {'; '.join(causes)}."


def _count(rows: int | None) -> ET.Element:
    return element("td", f"{rows:,}" if rows else "unknown", look="note")


def _cell(estimate: intervals.Estimate | None) -> ET.Element:
    if estimate is None:
        return element("td", "–")
    return element(
        "td", sentences.number(estimate.value), element("small", report_sentence.interval(estimate))
    )


def _gain_cell(gain: Gain | None) -> ET.Element:
    if gain is None:
        return element("td", "–")
    word, look = _VERDICTS[gain.verdict]
    limits = report_sentence.interval(gain.difference, is_signed=True)
    text = report_sentence.signed(gain.difference.value) + (f" ({limits})" if limits else "")
    return element("td", element("span", word, look=look), element("small", text))
