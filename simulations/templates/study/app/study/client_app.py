"""Runs beside each site's data. Only what the two handlers return leaves the site; `steps` has the sums."""

import contextlib
from collections.abc import Iterable
from functools import cache

import numpy as np
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import exact_sums, plans, settings, summaries
from federation.tables.disclosure import errors
from federation.tables.disclosure.studies import Refusal

from . import refusals, steps
from .site import Site, read_table

app = ClientApp(mods=[errors.redact])
_read_table = cache(read_table)


@app.train()
def add(message: Message, context: Context) -> Message:
    """Send the sums that the steps of a round ask for, or a refusal. Masks hide all but the metrics."""
    question, sums = exact_sums.question_in(message), steps.Sums()
    metrics = dict.fromkeys(("hanse.refused", "hanse.lacks"), 0) | {"num-examples": 1}
    try:
        if (site := _open_site(context, question)) is not None:
            metrics |= _count_rows(site)
            sums = _run_steps(site, question)
            metrics["hanse.withheld"] = _to_bits(sums["withheld"])
            metrics["hanse.lacks"] = _to_bits(sums.pop("lacks", ()))
    except Refusal as refusal:
        print("refused:", refusals.describe(refusal), flush=True)
        sums = refusals.encode(refusal, plans.parse(context.run_config))
        metrics["hanse.refused"] = 1 + int(sums["refusals"].argmax())
    return exact_sums.reply(message, sums, metrics)


@app.query()
def summarize(message: Message, context: Context) -> Message:
    """Send each column's unit, mean, spread and common values. Masks and a release withhold this."""
    texts = {}
    with contextlib.suppress(Refusal):  # the next message reports it
        if (site := _open_site(context, exact_sums.question_in(message))) is not None:
            for name in site.table.columns.keys() & {*site.plan.columns} - {plans.SITE}:
                texts[name] = summaries.COLUMN_JSON.dump_json(site.check.summarize(name)).decode()
    answer = ConfigRecord(dict(sorted(texts.items())))
    metrics = MetricRecord({"num-examples": 1, "hanse.refused": 0})
    return Message(RecordDict({"answer": answer, "metrics": metrics}), reply_to=message)


def _run_steps(site: Site, question: steps.Question) -> steps.Sums:
    """Return the sums of each step, the rows, and whether the site withholds its curves and each model."""
    sums = steps.Sums()
    for key, step in question["steps"].items():
        prefix = key.partition("/")[0]
        for name, values in steps.STEPS[step["step"]](site, question | step).items():
            sums[prefix + name] = values
    withheld = np.zeros(len(site.plan.models), np.bool_)
    withheld[0] = "withheld" in sums
    if question["agreed"]:
        withheld[1:] = [rows is None for rows in site.accept(question["agreed"]).models[1:]]
    return sums | {"rows": [len(site.table)], "withheld": withheld}


def _to_bits(flags: Iterable[bool]) -> int:
    return sum(1 << place for place, flag in enumerate(flags) if flag)


def _count_rows(site: Site) -> dict[str, int]:
    everybody, rows = len(site.cohort.table), len(site.table)
    return {"num-examples": everybody, "hanse.rows": rows, "hanse.gaps": everybody - rows}


def _open_site(context: Context, question: steps.Question) -> Site | None:
    """Return this site; None if the study leaves it out. It then sends zeros, as masks need all sites."""
    config, name = context.run_config, question["sites"][str(context.node_id)]
    if name in settings.split_list(str(config["leave-out"])):
        return None
    site_settings = settings.Settings.of(config, context.node_config)
    is_robust = bool(config["robust"] or config["person"] or question.get("has-visits"))
    return _build_site(str(context.node_config["data"]), site_settings, plans.parse(config), name, is_robust)


@cache
def _build_site(
    path: str, site_settings: settings.Settings, plan: plans.Plan, name: str, is_robust: bool
) -> Site:
    return Site(_read_table(path, site_settings, plan), plan, site_settings, name, is_robust=is_robust)
