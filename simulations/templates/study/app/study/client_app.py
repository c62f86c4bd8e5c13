"""Runs beside each site's data. Only what the three handlers return leaves the site."""

import json
from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Any

import numpy as np
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.apps.errors import NoResult
from federation.tables import cells, exact_sums, settings, summaries
from federation.tables.disclosure import errors
from federation.tables.disclosure.studies import Refusal

from . import descriptions, families, fitting, formulas
from .site import REASONS, SITE, Site

app = ClientApp(mods=[errors.redact])

Question = Mapping[str, Any]
Sums = dict[str, Any]


@app.train()
def add(message: Message, context: Context) -> Message:
    """Send the sums that a step asks for, or the reason for a refusal. Masks hide all but the metrics."""
    question = exact_sums.question_in(message)
    if (site := _site(context, question)) is None:
        return exact_sums.reply(message, {}, {"num-examples": 1, "hanse.refused": 0})
    metrics = _counts(site) | {"hanse.refused": 0}
    try:
        sums = STEPS[question["step"]](site, question) | {"rows": [metrics["hanse.rows"]]}
    except Refusal as refusal:
        reason, subject = refusal.args
        print("refused:", REASONS[reason].format(subject), flush=True)
        flags = np.outer(np.array([*REASONS]) == reason, np.array(site.formula.subjects) == subject)
        sums, metrics["hanse.refused"] = {"refusals": flags}, 1 + int(flags.argmax())
    if "withheld" in sums:
        metrics["hanse.withheld"] = 1
    return exact_sums.reply(message, sums, metrics)


@app.query()
def summarize(message: Message, context: Context) -> Message:
    """Send each column's unit, mean, spread and common values. Masks and a release withhold this."""
    site = _site(context, exact_sums.question_in(message))
    texts = {
        name: summaries.COLUMN_JSON.dump_json(site.check.summarize(name)).decode()
        for name in (site.formula.columns if site else ())
        if site and name in site.table.columns and name != SITE
    }
    return _answer(message, site, texts)


@app.query("estimate")
def estimate(message: Message, context: Context) -> Message:
    """Send the estimates from this site's rows alone. Masks and a release withhold this."""
    question = exact_sums.question_in(message)
    site = _site(context, question)
    try:
        own = fitting.of_one_site(site.formula.family, _design(site, question)) if site else {}
    except (NoResult, Refusal):
        own = {}
    return _answer(message, site, {"json": json.dumps(own)} if site else {})


def _counts(site: Site) -> dict[str, int]:
    rows = int(site.included.sum())
    return {"num-examples": len(site.table), "hanse.rows": rows, "hanse.gaps": len(site.table) - rows}


def _answer(message: Message, site: Site | None, texts: dict[str, str]) -> Message:
    metrics = MetricRecord({**_counts(site)} if site else {"num-examples": 1})
    return Message(RecordDict({"answer": ConfigRecord({**texts}), "metrics": metrics}), reply_to=message)


def _kinds(site: Site, question: Question) -> Sums:
    """Send which factors have categories, whether the group's column is there, and what is left out."""
    others = [why for why in site.table.unused.values() if why.startswith("no column")]
    if others:
        print(f"{len(others)} files are left out: {others[0]}", flush=True)
    return {
        "texts": [site.has_texts(factor) for factor in site.formula.factors],
        "group": [site.group in site.table.columns],
        "left-out": [bool(others), not site.included.any()],
    }


def _levels(site: Site, question: Question) -> Sums:
    """Send the names of the levels that enough persons have, and that the hub does not know yet."""
    columns, texts = {factor.label: factor.column for factor in site.formula.factors}, []
    for label, known in question["known"].items():
        if label:
            levels = site.check.list_levels(columns[label], label)
        else:
            levels = site.check.list_groups(site.group, site.formula.outcome.label)
        unknown = [level for level in levels if cells.category(level) not in known]
        texts.append(exact_sums.text_cells(unknown, question["seed"]))
    return {"levels": texts}


def _moments(site: Site, question: Question) -> Sums:
    """Send the sums and sums of squares of the model's columns, and of Table 1's."""
    return _design(site, question).moments() | {
        "columns": list(map(site.check.sum_column, site.formula.columns))
    }


def _fit(site: Site, question: Question) -> Sums:
    """Send the loss, its gradient and its matrix at the hub's coefficients."""
    rows = _scaled(site, json.dumps([question["levels"], question["scales"]]))
    return families.sums(site.formula.family, rows, np.array(question["point"]), question["time-scale"])


def _describe(site: Site, question: Question) -> Sums:
    """Send the counts and moments of Table 1, and the events and censored patients in each interval."""
    rows, count = _design(site, question), len(question["groups"])
    groups, sums = descriptions.groups_of(site, question["groups"]), Sums()
    for place, name in enumerate(site.formula.columns):
        counts, moments = descriptions.table_one(site, name, question["columns"][place], groups, count)
        sums |= {f"counts-{place}": counts, f"moments-{place}": moments}
    if site.formula.time:
        curves = descriptions.survival(site, rows, question["times"], groups, count)
        sums |= {"withheld": [1]} if curves is None else {"survival": curves}
    return sums


STEPS = {"kinds": _kinds, "levels": _levels, "moments": _moments, "fit": _fit, "describe": _describe}


def _design(site: Site, question: Question) -> families.Rows:
    return site.design(tuple((label, tuple(levels)) for label, levels in question["levels"].items()))


@lru_cache(maxsize=1)
def _scaled(site: Site, text: str) -> families.Rows:
    levels, scales = json.loads(text)
    return _design(site, {"levels": levels}).scaled(*scales)


def _site(context: Context, question: Question) -> Site | None:
    """Return None if the study leaves this site out. It then sends zeros, because masks need all sites."""
    config, name = context.run_config, question["sites"][str(context.node_id)]
    if name in settings.split_list(str(config["leave-out"])):
        return None
    texts = (str(config[key]) for key in ("formula", "family", "group"))
    return _read(
        str(context.node_config["data"]), settings.Settings.of(config, context.node_config), name, *texts
    )


@cache
def _read(
    path: str, own_settings: settings.Settings, name: str, formula: str, family: str, group: str
) -> Site:
    return Site(path, formulas.parse(formula, family), own_settings, settings.name(group), name)
