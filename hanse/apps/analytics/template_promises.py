"""Says what an unchanged template does in one training at one edge. Pure.

A review has three parts, in this order:

    what holds      five sentences, and whom the owner must trust
    what protects   against a partner whom the owner does not trust
    the details     of this training: its plan, who counts as a person, and what the template sends

The sentences follow from the run config, from the owner's rule, and from the limits that the edge's check of
disclosure reads. The check guards against accidents. No sentence may imply that it stops whoever chooses
the settings.
"""

from __future__ import annotations

import contextlib
import json
import pathlib
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from federation.analytics import settings as table_settings
from federation.analytics.disclosure import personal_columns
from federation.analytics.disclosure.limits import Limits
from federation.analytics.studies import plans
from federation.analytics.training import validation
from federation.analytics.training.schema import Schema
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.apps import bundle, config, errors, owner_settings
from federation.apps.comparison.dataset_statistics import grouping
from hanse.common.display.escapes import visible

_LISTED_COLUMNS: Final = 30
_COLUMNS_FILE: Final = "columns.json"
_READS_VALIDATION: Final = "tabular/options.py"
"""Only a template with this module reads the settings of `validation`."""
SUMS_MODULE: Final = "tabular/sums.py"
"""Only with this module do the sums of the linear template pass an egress policy."""
_SUMS_BY_SHAPE: Final = (
    "These sums leave under an egress policy too, unless it clips, rounds or omits their arrays: the loss, "
    "the gradient, the products of each pair of columns, the rows of each class, and a histogram of the "
    "scores of the held-out rows."
)
_GUARD: Final = (
    "It sends no name or other string that fewer than {n} people share, and guards against small groups that "
    "arise by accident{caveat}."
)
_TRUST: Final = (
    "It sends exact {results}.",
    "Whoever chooses the settings or runs the hub can compute individuals' values from them, up to whole "
    "{records}.",
    "So approve it only for partners whom you would trust with {data}.",
)
_PROTECTION: Final = (
    "Only a private dataset (spec.privacy) protects against such a partner. Secure aggregation and an "
    "egress policy do not."
)
_NOT_PRIVATE: Final = {
    "study": "A study cannot use one.",
    "comparison": "A comparison cannot use one.",
    "xgboost": "Trees cannot use one.",
}
_TABLE_SUMMARY: Final = (
    "the names of columns, classes, categories and files, and each column's mean and variance"
)
_NAMES: Final = {
    "sklearn": _TABLE_SUMMARY,
    "xgboost": _TABLE_SUMMARY,
    "torch": _TABLE_SUMMARY,
    "images": "the names of classes",
    "study": "the names of levels, and each column's mean and variance",
    "comparison": "the names of columns and files, and histograms with {n} or more people in each bin",
}
"""What a template sends as text. A gate with a `release` or with masks drops all of it."""
_NUMBERS: Final = {
    "sklearn": "The hub gets the model, or sums over the training rows, and metrics.",
    "xgboost": (
        "The hub gets metrics and trees. Their thresholds are the values of individuals, and their leaves "
        "together can show each person's label."
    ),
    "torch": "The hub gets metrics and a trained network, which can memorize rows.",
    "images": "The hub gets metrics, the mean and spread of features, and the trained layers of a network, "
    "which can memorize images. A count of predictions or of unused files can be small. No DICOM tag leaves.",
    "text": "The hub gets metrics, counts of texts, and the trained part of a model. A language model can "
    "repeat its training texts word for word, with the names in them. A classifier can show whether a text "
    "was among them.",
    "study": "The hub gets the sums of each regression, and the counts of the flow chart, of Table 1 and of "
    "survival curves.",
    "comparison": "",
}
_FAILS_IF_FILTERED: Final = {
    "xgboost": (
        "Trees cannot pass your rule's egress policy (`release`) or secure aggregation, so this training "
        "will fail here. To limit trees, give them a rule with only limits.egressBytesPerDay."
    ),
    "comparison": (
        "Its histograms cannot pass your rule's egress policy (`release`) or secure aggregation, so nothing "
        "of them leaves."
    ),
}
_UNDER_MASKS: Final = (
    "Your rule requires secure aggregation, so this edge adds even its smallest counts and groups to the sum "
    "over all edges. The hub can read a small count in that sum."
)
_TRAINER: Final = (
    "It limits the influence of each person or row, by the dataset's unit. It returns only sums: of the "
    "model's changes, and of its metrics. Only the noise of a private dataset makes these sums safe."
)


_ON_TABLES = ("sklearn", "xgboost", "torch")
_PERSONAL_STAY_OUT = (
    "Columns that appear to contain personal names, addresses or ID numbers, such as first_name, are "
    "excluded."
)


class Answer(NamedTuple):
    """The sentences with which a review begins.

    summary: all that an owner needs for the question of trust.
    """

    summary: Sequence[str]
    details: Sequence[str] = ()

    @property
    def sentences(self) -> list[str]:
        return [*self.summary, *self.details]

    def document(self) -> dict[str, list[str]]:
        """Return the fields of a review in JSON. `answer` has all sentences."""
        return {"answer": self.sentences, "summary": list(self.summary), "details": list(self.details)}


def describe(template: str, files: Mapping[str, bytes], request: approvals.ApprovalRequest | None) -> Answer:
    """Return the sentences for a template that uses the edge's check. request: None for the defaults."""
    if template not in _NUMBERS:
        return Answer([_TRAINER])
    check = approvals.CheckSettings() if request is None else request.check
    if check is None:
        cause = "The agent has not reported this dataset's disclosure limits, so nothing is promised."
        return Answer([cause, *_describe_trust(template)])
    try:
        run_config = _read_run_config(files, "{}" if request is None else request.shown_terms.run_config)
        read_settings = validation.read_settings if _READS_VALIDATION in files else table_settings.Settings.of
        settings = read_settings(run_config, _to_node_config(check))
        has_plan = template == "study" and request is not None  # its defaults have no formula
        plan = plans.parse(run_config) if has_plan else None
    except (ValueError, errors.AppError):
        cause = "Its settings or your limits cannot be read here, so nothing is promised."
        return Answer([cause, *_describe_trust(template)])
    if template == "text":
        use = _describe_texts(run_config, settings)
    else:
        use = _describe_columns(template, settings, plan)
    marks = _mark_personal(_list_named_columns(template, settings, plan, files))
    if not marks and template in _ON_TABLES:
        marks = [_PERSONAL_STAY_OUT]
    task = [
        *_describe_task(template, settings, plan),
        *_describe_split(settings),
        *_describe_rewriting(run_config),
    ]
    if check.private:  # the edge's sentences on its noise follow, and belong to the summary
        task += _describe_private_refusal(files, run_config)
        summary, details = [use, *marks, _describe_private_data(template), *task], []
    else:
        summary = [use, *marks, _describe_guard(template, settings.limits), *_describe_trust(template)]
        details = [*task, *_describe_replies(template, settings, is_filtered=check.filtered)]
        if template == "sklearn" and check.filtered and SUMS_MODULE in files:
            details.append(_SUMS_BY_SHAPE)
    return Answer([visible(line) for line in summary], [visible(line) for line in details])


def describe_unbound(request: approvals.ApprovalRequest) -> list[str]:
    """Return what the owner must know if an app does not read through the check."""
    columns = request.check.columns if request.check else None
    if columns is None or (columns.allow is None and not columns.deny):
        return []
    return ["spec.columns of your dataset does not bind this app, which can read every column."]


def _to_node_config(check: approvals.CheckSettings) -> dict[str, object]:
    node_config: dict[str, object] = {
        owner_settings.COLUMNS: json.dumps(check.columns.manifest() if check.columns else {}),
        owner_settings.MASKED: check.masked,
        owner_settings.PRIVATE: check.private,
    }
    if check.minimum_persons is not None:
        node_config[owner_settings.MINIMUM_PERSONS] = check.minimum_persons
    return node_config


def _parse_project(files: Mapping[str, bytes]) -> dict[str, Any]:
    return config.parse_project(files[bundle.PROJECT_FILE], pathlib.Path(bundle.PROJECT_FILE))


def _read_run_config(files: Mapping[str, bytes], overrides: str) -> Mapping[str, Any]:
    """The request has only the beginning of a very long run config, which then is no JSON."""
    defaults = _parse_project(files)["tool"]["flwr"]["app"].get("config", {})
    return config.merge(defaults if isinstance(defaults, dict) else {}, dict(json.loads(overrides)))


def _describe_columns(template: str, settings: table_settings.Settings, plan: plans.Plan | None) -> str:
    if template == "images":
        return "It uses all images, and predicts the folder that each is in."
    if plan is not None:
        columns = [name for name in dict.fromkeys([*plan.columns, settings.person]) if name]
        return f"It uses only the columns {', '.join(columns)}."
    if template == "study":
        return "It uses only the columns of the training's plan."
    limits = settings.limits
    unused = {*({*settings.ignore} - {settings.time}), *limits.denied, limits.person} - {""}
    if limits.allowed is not None:
        return f"It uses only the columns {_list(sorted(limits.allowed - unused)) or '(none)'}."
    if unused:
        return f"It uses all columns except {_list(sorted(unused))}."
    return "It uses all columns, because your dataset lists none in spec.columns."


def _list_named_columns(
    template: str, settings: table_settings.Settings, plan: plans.Plan | None, files: Mapping[str, bytes]
) -> set[str]:
    """Return the columns that the training or the owner names, and that the template may use."""
    if plan is not None:
        return set(filter(settings.limits.permits, plan.columns))
    if template not in _ON_TABLES:
        return set()
    named = {
        settings.label,
        settings.time,
        *settings.categories,
        *settings.numbers,
        *(settings.limits.allowed or ()),
    }
    with contextlib.suppress(KeyError, ValueError, errors.NoResult):  # no file, or one that cannot run
        named.update(Schema.parse(files[_COLUMNS_FILE]).inputs)
    return set(filter(settings.limits.permits, named - {*settings.ignore, settings.person}))


def _mark_personal(columns: set[str]) -> list[str]:
    if not (personal := personal_columns.select(columns)):
        return []
    return [
        f"Warning: it may use {_list(personal)}, which may contain personal names, addresses or ID numbers. "
        "To prevent that, set spec.columns.deny in your dataset."
    ]


def _describe_texts(run_config: Mapping[str, Any], settings: table_settings.Settings) -> str:
    text = table_settings.name(str(run_config.get("text", "")))
    answer = table_settings.name(str(run_config.get("answer", "")))
    task = f"predicts {settings.label or 'a label'}"
    if answer:
        task = f"tunes a language model to write {answer}"
    needed = [name for name in (text, answer, settings.label) if name]
    return " ".join(
        [f"It reads the texts in the column {text}, and {task}.", *_describe_denied(needed, settings.limits)]
    )


def _describe_denied(needed: list[str], limits: Limits) -> list[str]:
    """Return a sentence if the owner's lists forbid a column that the training needs."""
    denied = [name for name in needed if not limits.permits(name)]
    if not denied:
        return []
    return [f"Your dataset does not allow {_list(denied)}, so this edge will refuse."]


def _describe_private_data(template: str) -> str:
    if template in _NOT_PRIVATE:
        return f"Your dataset is private. {_NOT_PRIVATE[template]} The training will have no result."
    return "The gate's noise protects individuals, so the check applies no limit."


def _find_minimum(template: str, limits: Limits) -> int:
    if template == "comparison":
        return max(limits.minimum_persons, grouping.MINIMUM_ROWS)
    return limits.minimum_persons


def _describe_guard(template: str, limits: Limits) -> str:
    minimum = _find_minimum(template, limits)
    if minimum == 1:
        return "Your dataset lowers its limit to 1 person, so the names and values of individuals can leave."
    if template == "text":  # its model can repeat a name that one person has
        return f"It trains only on the texts of {minimum} or more people. It does not anonymise the texts."
    caveat = "" if limits.person else "; without spec.columns.person, it guesses who a person is"
    return _GUARD.format(n=minimum, caveat=caveat)


def _describe_trust(template: str) -> list[str]:
    """Return what a dishonest hub can learn, and what protects against it."""
    words = {"results": "sums and models", "records": "rows", "data": "these columns without names"}
    if template == "images":
        words |= {"records": "images", "data": "these images without names"}
    if template == "text":
        words |= {"records": "texts", "data": "these texts, and the names in them"}
    if template == "comparison":
        words |= {"results": "counts", "records": "columns"}
    protection = f"{_PROTECTION} {_NOT_PRIVATE.get(template, '')}".rstrip()
    return [*(sentence.format_map(words) for sentence in _TRUST), protection]


def _describe_task(template: str, settings: table_settings.Settings, plan: plans.Plan | None) -> list[str]:
    """Return what the training computes, and whether the owner's lists allow it."""
    if plan is not None:
        needed = [name for name in plan.columns if name != plans.SITE]
        return [*_describe_plan(plan), *_describe_denied(needed, settings.limits)]
    if template in ("images", "text", "comparison", "study"):
        return []
    if not settings.label:
        return ["It predicts the last column, or one that the hub specifies."]
    return [f"It predicts the column {settings.label}.", *_describe_denied([settings.label], settings.limits)]


def _describe_split(settings: table_settings.Settings) -> list[str]:
    """Return which rows are held out, unless they are drawn at random."""
    if settings.folds:
        return [
            f"It holds out fold {settings.fold} of the folds 0 to {settings.folds - 1}. If any fold has too "
            "few persons, it holds out nobody."
        ]
    if not settings.time:
        return []
    lines = [
        f"It holds out the latest rows by the column {settings.time}, and does not send the cut-off time."
    ]
    if settings.time in (settings.label, settings.person, settings.limits.person):
        return [*lines, "That column is the label or identifies the persons, so this edge will refuse."]
    return [*lines, *_describe_denied([settings.time], settings.limits)]


def _describe_private_refusal(files: Mapping[str, bytes], run_config: Mapping[str, Any]) -> list[str]:
    try:
        config.check_for_private_data(_parse_project(files), run_config)
    except errors.NotForPrivateData as refusal:
        return [f"This edge will refuse: {refusal}."]
    return []


def _describe_plan(plan: plans.Plan) -> list[str]:
    lines = [f"The outcome is {plan.main.outcome.label}."]
    lines += [f"It computes {name} as {expression.label}." for name, expression in plan.derived]
    if plan.criteria:
        criteria = ", then ".join(criterion.label for criterion in plan.criteria)
        lines.append(f"It includes the rows with {criteria}.")
    for model in plan.models:
        subset = f", in the rows with {model.subset.label}" if model.subset else ""
        lines.append(f"The model {model.name} is {model.formula.text}{subset}.")
    divided = f", for each {plan.group}" if plan.group else ""
    return [*lines, f"Table 1 describes {_list([factor.label for factor in plan.table_one])}{divided}."]


def _describe_rewriting(run_config: Mapping[str, Any]) -> list[str]:
    lines = []
    if keys := [key for key in ("values", "gaps") if run_config.get(key)]:
        lines.append(f"The hub rewrites cells with {' and '.join(keys)}, before the check.")
    if left_out := run_config.get("leave-out"):
        lines.append(f"The study excludes {left_out}, so a masked sum has fewer sites than it seems.")
    return lines


def _describe_replies(
    template: str, settings: table_settings.Settings, *, is_filtered: bool | None
) -> list[str]:
    """is_filtered: the gate lets only arrays and metrics leave. None if the agent does not say."""
    if is_filtered and template in _FAILS_IF_FILTERED:
        return [_FAILS_IF_FILTERED[template]]
    minimum = _find_minimum(template, settings.limits)
    lines = (
        [_describe_persons(template, settings, minimum, sends_names=not is_filtered)] if minimum > 1 else []
    )
    if _NUMBERS[template]:
        lines.append(_NUMBERS[template])
    if template in _NAMES and not is_filtered:
        condition = (
            "Unless your rule has an egress policy (`release`) or secure aggregation, the"
            if is_filtered is None
            else "The"
        )
        lines.append(f"{condition} hub gets {_NAMES[template].format(n=minimum)}.")
    if settings.limits.is_masked and template in ("study", "sklearn"):
        lines.append(_UNDER_MASKS)
    elif template == "study":
        lines.append("The sums give this site's own estimates.")
    return lines


def _describe_persons(
    template: str, settings: table_settings.Settings, minimum: int, *, sends_names: bool
) -> str:
    if template == "images" and settings.limits.person:
        return "Each folder below that of a class counts as a person."
    if settings.limits.person:
        return f"People are counted by your column {settings.limits.person}, which must exist."
    if template == "images":
        return (
            "Your dataset has no spec.columns.person. DICOM files count by their patient's id, and each "
            f"other image counts as a person. So a folder with {minimum} images of one person is a class"
            + (", and its name leaves." if sends_names else ".")
        )
    otherwise = (
        f"the hub's column {settings.person} does" if settings.person else "each row counts as a person"
    )
    return (
        "Set spec.columns.person if a person has several rows. Without it, a repeating column such as "
        f"patient_id identifies a person; otherwise {otherwise}. A person with {minimum} rows can then count "
        f"as {minimum}" + (", and their name can leave." if sends_names else ".")
    )


def _list(names: list[str]) -> str:
    return sentences.listed(names, _LISTED_COLUMNS)
