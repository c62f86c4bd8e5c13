"""Runs beside each site's data. Only what the three handlers return leaves the site."""

import json
from functools import cache, lru_cache

import numpy as np
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.apps.errors import NoResult
from federation.tables import cells, exact_sums, settings, summaries

from . import descriptions, families, fitting, formulas
from .site import REASONS, SITE, Refusal, Site

app = ClientApp()


@app.train()
def add(message: Message, context: Context) -> Message:
    """Send the sums that a step asks for, or the reason for a refusal. Masks hide all but the metrics."""
    question = exact_sums.question_in(message)
    site = _site(context, question)
    metrics = _counts(site)
    try:
        sums = STEPS[question["step"]](site, question) | {"rows": [metrics["hanse.rows"]]}
    except Refusal as refusal:
        reason, subject = refusal.args
        print("refused:", REASONS[reason].format(subject), flush=True)
        flags = np.outer(np.array([*REASONS]) == reason, np.array(site.formula.subjects) == subject)
        sums = {"refusals": flags}
    return exact_sums.reply(message, sums, metrics | {"hanse.refused": int("refusals" in sums)})


@app.query()
def summarize(message: Message, context: Context) -> Message:
    """Send each column's unit, mean, spread and common values. Masks and a release withhold this."""
    site = _site(context, exact_sums.question_in(message))
    is_allowed = site.least <= summaries.MINIMUM_ROWS and not site.has_persons  # a summary counts rows
    texts = {
        name: summaries.COLUMN_JSON.dump_json(summaries.of_column(site.table, name)).decode()
        for name in site.formula.columns
        if is_allowed and name in site.table.columns and name != SITE
    }
    return _answer(message, site, texts)


@app.query("estimate")
def estimate(message: Message, context: Context) -> Message:
    """Send the estimates from this site's rows alone. Masks and a release withhold this."""
    question = exact_sums.question_in(message)
    site = _site(context, question)
    try:
        own = fitting.of_one_site(site.formula.family, _design(site, question))
    except (NoResult, Refusal):
        own = {}
    return _answer(message, site, {"json": json.dumps(own)})


def _counts(site):
    rows = int(site.included.sum())
    return {"num-examples": len(site.table), "hanse.rows": rows, "hanse.gaps": len(site.table) - rows}


def _answer(message, site, texts):
    content = RecordDict({"answer": ConfigRecord(texts), "metrics": MetricRecord(_counts(site))})
    return Message(content, reply_to=message)


def _kinds(site, question):
    """Which factors have categories, whether the groups' column is there, and what the model leaves out."""
    others = {file: why for file, why in site.table.unused.items() if why.startswith("no column")}
    for file, why in others.items():
        print(f"left out {file.name}: {why}", flush=True)
    return {
        "texts": [site.has_texts(factor) for factor in site.formula.factors],
        "group": [site.group in site.table.columns],
        "left-out": [bool(others), not site.included.any()],
    }


def _levels(site, question):
    """The names of the levels that enough persons have, and that the hub does not know yet."""
    columns, texts = {factor.label: factor.column for factor in site.formula.factors}, []
    for label, known in question["known"].items():
        levels = site.common_levels(columns[label], label) if label else site.common_groups()
        texts.append(
            exact_sums.text_cells(
                [own for own in levels if cells.category(own) not in known], question["seed"]
            )
        )
    return {"levels": texts}


def _moments(site, question):
    """The sums and sums of squares of the model's columns, and of Table 1's, with a flag for fractions."""
    sums = _design(site, question).moments()
    numbers = [np.nan_to_num(site.table[name].numbers[site.included]) for name in site.formula.columns]
    return sums | {"columns": [[own.sum(), own @ own, (own % 1).any()] for own in numbers]}


def _fit(site, question):
    """The loss, its gradient and its matrix at the hub's coefficients."""
    rows = _scaled(site, json.dumps([question["levels"], question["scales"]]))
    return families.sums(site.formula.family, rows, np.array(question["point"]), question["time-scale"])


def _describe(site, question):
    """The counts and moments of Table 1, and the events and censored patients in each interval of time."""
    rows, count = _design(site, question), len(question["groups"])
    groups, sums = descriptions.groups_of(site, question["groups"]), {}
    for place, column in enumerate(site.formula.columns):
        levels, scale = question["columns"][place]
        sums[f"counts-{place}"], sums[f"moments-{place}"] = descriptions.table_one(
            site, column, levels, scale, groups, count
        )
    return sums | (
        descriptions.survival(site, rows, question["times"], groups, count) if site.formula.time else {}
    )


STEPS = {"kinds": _kinds, "levels": _levels, "moments": _moments, "fit": _fit, "describe": _describe}


def _design(site, question):
    return site.design(tuple((label, tuple(levels)) for label, levels in question["levels"].items()))


@lru_cache(maxsize=1)
def _scaled(site, text):
    levels, scales = json.loads(text)
    return _design(site, {"levels": levels}).scaled(*map(np.array, scales))


def _site(context, question):
    configs = (tuple(config.items()) for config in (context.node_config, context.run_config))
    return _read(*configs, question["sites"][str(context.node_id)])


@cache
def _read(node_items, run_items, name):
    config = dict(run_items)
    formula = formulas.parse(config["formula"], config["family"])
    return Site(dict(node_items), formula, settings.Settings.of(config), settings.name(config["group"]), name)
