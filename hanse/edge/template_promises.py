"""Says what an unchanged template does in one training at one edge. Pure.

The sentences follow from the run config and from the limits that the edge's check of disclosure reads. Each
promise is a rule of `federation.tables.disclosure`.
"""

from __future__ import annotations

import json
import pathlib
from collections.abc import Iterable, Mapping
from typing import Any, Final

from federation.api import approvals, sentences
from federation.apps import bundle, config, errors, owner_settings
from federation.apps.comparison.dataset_statistics import grouping
from federation.tables import plans
from federation.tables import settings as table_settings
from federation.tables.disclosure.limits import Limits
from hanse.edge.hidden_text import visible

_LISTED_COLUMNS: Final = 30
_TABLE_SUMMARY: Final = (
    "It sends the names of columns, and those of classes, categories and files that {n} or more persons "
    "have. It sends means and variances, and metrics and scores of {n} or more held-out persons. It "
    "replaces or leaves out a value that would set fewer apart."
)
_SMALL_COUNTS: Final = (
    "A count of gaps, of wrong predictions, or of persons who share two values can be smaller."
)
_SENDS: Final = {
    "sklearn": [_TABLE_SUMMARY, f"For the model, it sends sums over the training rows. {_SMALL_COUNTS}"],
    "xgboost": [
        _TABLE_SUMMARY,
        "It sends trees with {n} or more persons in each leaf. A tree's thresholds are values of single "
        f"persons. {_SMALL_COUNTS}",
    ],
    "torch": [
        _TABLE_SUMMARY,
        "It sends a trained network, which can memorize rows. The check cannot prevent that. "
        f"{_SMALL_COUNTS}",
    ],
    "images": [
        "It sends the names of the classes that {n} or more persons have, counts of images, and metrics of "
        "{n} or more persons. A count of predictions or of unused files can be smaller.",
        "It sends the last layer of a network, which can memorize images. The check cannot prevent that.",
    ],
    "study": [
        "It sends the names of levels that {n} or more persons have, each column's mean and variance, sums "
        "for each regression, the counts of the flow chart, of Table 1 and of survival curves, and this "
        "site's own estimates.",
        "It refuses a model in which fewer persons have a level, or decide a sum almost alone. A count of "
        "gaps, or of persons who share two values, can be smaller.",
    ],
    "comparison": [
        "It sends the names of columns and files, and histograms with {n} or more persons in each bin."
    ],
}
_UNDER_MASKS: Final = (
    "Your rule demands masks, so this site adds even its smallest counts and groups to the sum over all "
    "sites. The hub can read a small count in that sum."
)
_TOGETHER: Final = (
    "Several answers together can show more, even a single person: two trainings that differ by one row, "
    "or a hub that changes its own side of the app. Your approval of each training and a `release` bound the "
    "number of answers. Only a private data set bounds what they show."
)
_TRAINER: Final = (
    "It limits each person's influence, and returns only sums over all persons: of the model's changes, "
    "and of its metrics."
)
_EARLIER_LEAKS: Final = {
    "tabular": "Its sums for the model can show the whole row of a person who has a rare class, category, "
    "gap or number. The hub's settings can choose these persons.",
    "images": "It sends the name of each folder, which may be a person's, and can send the names of files.",
    "study": "It counts persons only by the column that the hub names. Its names of levels, its sums and its "
    "curves can then show single persons, and the hub's settings can choose them.",
}


def describe_earlier(package: str, release: str) -> list[str]:
    """Return the warning for a template whose own code decides what leaves."""
    if package not in _EARLIER_LEAKS:
        return [_TRAINER]
    return [
        f"Warning: the edge's check of disclosure covers only a part of the template of {release}. "
        f"{_EARLIER_LEAKS[package]} Ask for a project that `hanse new` of this version has made."
    ]


def describe(
    template: str, files: Mapping[str, bytes], request: approvals.ApprovalRequest | None
) -> list[str]:
    """Return the sentences for a template of this release. request: None to assume the defaults."""
    if template not in _SENDS:
        return [_TRAINER]
    if request is not None and request.check is None:
        return [
            "This edge's agent does not report a check of disclosure, so nothing is promised; upgrade it."
        ]
    if request is None and template == "study":  # its defaults have no formula
        return [*(text.format(n=Limits().minimum_persons) for text in _SENDS[template]), _TOGETHER]
    try:
        node_config = {} if request is None or request.check is None else _to_node_config(request.check)
        run_config = _read_run_config(files, "{}" if request is None else request.shown_terms.run_config)
        settings = table_settings.Settings.of(run_config, node_config)
        plan = _describe_plan(plans.parse(run_config)) if template == "study" else []
    except (ValueError, errors.AppError):
        return ["Its settings or your limits cannot be read here, so nothing is promised.", _TOGETHER]
    limits = settings.limits
    lines = [_describe_use(template, run_config, settings), *plan, *_describe_rewriting(run_config)]
    if node_config.get(owner_settings.PRIVATE):
        return [*map(visible, lines), "The gate's noise protects the persons, so the check applies no limit."]
    if not limits.is_active:
        return [
            *map(visible, lines),
            "Your data set lowers minimum-persons to 1, so single persons can leave.",
        ]
    minimum = max(limits.minimum_persons, grouping.MINIMUM_ROWS * (template == "comparison"))
    lines.append(
        "Each reply passes your edge's check of disclosure. "
        f"{_describe_persons(template, settings, minimum)} The limit here is {minimum} persons."
    )
    lines += [text.format(n=minimum) for text in _SENDS[template]]
    lines += [_UNDER_MASKS] * (template == "study" and limits.is_masked)
    return [*map(visible, lines), _TOGETHER]


def describe_unbound(request: approvals.ApprovalRequest) -> list[str]:
    """Return what the owner must know if an app does not read through the check."""
    columns = request.check.columns if request.check else None
    has_lists = columns is not None and (columns.allow is not None or bool(columns.deny))
    return ["spec.columns of your data set does not bind this app. It can read every column."] * has_lists


def _to_node_config(check: approvals.CheckSettings) -> dict[str, object]:
    return {
        owner_settings.COLUMNS: json.dumps(check.columns.manifest() if check.columns else {}),
        owner_settings.MASKED: check.masked,
        owner_settings.PRIVATE: check.private,
    } | ({} if check.minimum_persons is None else {owner_settings.MINIMUM_PERSONS: check.minimum_persons})


def _read_run_config(files: Mapping[str, bytes], overrides: str) -> Mapping[str, Any]:
    """The request has only the beginning of a very long run config, which then is no JSON."""
    project = config.parse_project(files[bundle.PROJECT_FILE], pathlib.Path(bundle.PROJECT_FILE))
    defaults = project["tool"]["flwr"]["app"].get("config", {})
    return config.merge(defaults if isinstance(defaults, dict) else {}, dict(json.loads(overrides)))


def _describe_use(template: str, run_config: Mapping[str, Any], settings: table_settings.Settings) -> str:
    limits = settings.limits
    if template == "images":
        return "It reads all images, and predicts the folder that each is in."
    if template == "comparison":
        return f"It reads {_list_all_but(limits, ())}."
    if template == "study":
        plan = plans.parse(run_config)
        columns = [name for name in dict.fromkeys([*plan.columns, settings.person]) if name]
        text = f"It reads the columns {', '.join(columns)}. The outcome is {plan.main.outcome.label}."
        denied = [name for name in plan.columns if not limits.permits(name) and name != plans.SITE]
    else:
        label = (
            f"the column {settings.label}" if settings.label else "the last column, or one that the hub names"
        )
        text = f"It reads {_list_all_but(limits, settings.ignore)}, and predicts {label}."
        denied = [settings.label] * bool(settings.label and not limits.permits(settings.label))
    return text + f" Your data set does not allow {_list(denied)}, so this edge will refuse." * bool(denied)


def _describe_plan(plan: plans.Plan) -> list[str]:
    lines = [f"It computes {name} as {expression.label}." for name, expression in plan.derived]
    if plan.criteria:
        lines.append(f"It includes the rows with {', then '.join(own.label for own in plan.criteria)}.")
    for model in plan.models:
        subset = f", in the rows with {model.subset.label}" if model.subset else ""
        lines.append(f"The model {model.name} is {model.formula.text}{subset}.")
    if len(plan.models) > 1:
        lines.append(
            "This site withholds a model whose rows differ from those of the others by too few persons."
        )
    divided = f", for each {plan.group}" * bool(plan.group)
    return [*lines, f"Table 1 describes {_list([factor.label for factor in plan.table_one])}{divided}."]


def _describe_rewriting(run_config: Mapping[str, Any]) -> list[str]:
    keys = [key for key in ("values", "gaps") if run_config.get(key)]
    lines = [f"The hub rewrites cells with {' and '.join(keys)}, before the check."] * bool(keys)
    if left_out := run_config.get("leave-out"):
        lines.append(f"The study leaves out {left_out}, so a masked sum has fewer sites than it seems.")
    return lines


def _describe_persons(template: str, settings: table_settings.Settings, minimum: int) -> str:
    if template == "images" and settings.limits.person:
        return "Each folder below that of a class counts as a person."
    if template == "images":
        return (
            "Each image counts as a person, because your data set has no spec.columns.person. So a folder "
            f"with {minimum} images of one person is a class, and its name leaves."
        )
    if settings.limits.person:
        return f"Persons are counted by your column {settings.limits.person}, which must exist."
    otherwise = (
        f"the hub's column {settings.person} does" if settings.person else "each row counts as a person"
    )
    return (
        "Your data set has no spec.columns.person. If Hanse recognises a repeating column such as "
        f"patient_id, it says who a person is; otherwise {otherwise}. A person with {minimum} rows can then "
        f"count as {minimum}, and their name can leave."
    )


def _list_all_but(limits: Limits, ignored: Iterable[str]) -> str:
    unread = {*ignored, *limits.denied, limits.person} - {""}
    if limits.allowed is not None:
        return f"the columns {_list(sorted(limits.allowed - unread)) or '(none)'}"
    return f"all columns except {_list(sorted(unread))}" if unread else "all columns"


def _list(names: list[str]) -> str:
    return sentences.listed(names, _LISTED_COLUMNS)
