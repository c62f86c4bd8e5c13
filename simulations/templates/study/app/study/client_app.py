"""Runs beside each site's data. Only what the two handlers return leaves the site; `steps` has the sums."""

import contextlib
from collections.abc import Iterator
from functools import cache

import numpy as np
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import exact_sums, plans, settings, summaries
from federation.tables.disclosure import errors
from federation.tables.disclosure.studies import REASONS, Refusal

from . import refusals, steps
from .site import Site, read_table

app = ClientApp(mods=[errors.redact])
_read_table = cache(read_table)


@app.train()
def add(message: Message, context: Context) -> Message:
    """Send the sums that the steps of a round ask for, or a refusal. Masks hide all but the metrics."""
    question, sums = exact_sums.question_in(message), steps.Sums()
    metrics = {"num-examples": 1, "hanse.refused": 0}
    try:
        for site in _open_site(context, question):
            metrics |= _count_rows(site)
            for prefix, step in question["steps"].items():
                own = steps.STEPS[step["step"]](site, question | step)
                sums |= {f"{prefix.partition('/')[0]}{name}": values for name, values in own.items()}
            models = site.accept(question["agreed"]).models[1:] if question["agreed"] else []
            withheld = ["withheld" in sums, *(rows is None for rows in models)]
            sums |= {
                "rows": [len(site.table)],
                "withheld": np.pad(withheld, (0, len(site.plan.models) - len(withheld))),
            }
            metrics["hanse.withheld"] = sum(flag << place for place, flag in enumerate(withheld))
    except Refusal as refusal:
        reason, subject = refusal.args
        print("refused:", REASONS[reason].format(subject), flush=True)
        subjects = refusals.list_subjects(plans.parse(context.run_config))
        flags = np.outer(np.array([*REASONS]) == reason, np.array(subjects) == subject)
        sums, metrics["hanse.refused"] = {"refusals": flags}, 1 + int(flags.argmax())
    return exact_sums.reply(message, sums, metrics)


@app.query()
def summarize(message: Message, context: Context) -> Message:
    """Send each column's unit, mean, spread and common values. Masks and a release withhold this."""
    texts = {}
    with contextlib.suppress(Refusal):  # the next message reports it
        for site in _open_site(context, exact_sums.question_in(message)):
            for name in site.table.columns.keys() & {*site.plan.columns} - {plans.SITE}:
                texts[name] = summaries.COLUMN_JSON.dump_json(site.check.summarize(name)).decode()
    answer, metrics = ConfigRecord(dict(sorted(texts.items()))), {"num-examples": 1, "hanse.refused": 0}
    return Message(RecordDict({"answer": answer, "metrics": MetricRecord({**metrics})}), reply_to=message)


def _count_rows(site: Site) -> dict[str, int]:
    everybody, rows = len(site.cohort.table), len(site.table)
    return {"num-examples": everybody, "hanse.rows": rows, "hanse.gaps": everybody - rows}


def _open_site(context: Context, question: steps.Question) -> Iterator[Site]:
    """Yield this site, unless the study leaves it out. It then sends zeros, because masks need all sites."""
    config, name = context.run_config, question["sites"][str(context.node_id)]
    if name not in settings.split_list(str(config["leave-out"])):
        own_settings, plan = settings.Settings.of(config, context.node_config), plans.parse(config)
        yield _build_site(
            str(context.node_config["data"]),
            own_settings,
            plan,
            name,
            bool(config["robust"] or config["person"]),
        )


@cache
def _build_site(
    path: str, own_settings: settings.Settings, plan: plans.Plan, name: str, is_robust: bool
) -> Site:
    return Site(_read_table(path, own_settings, plan), plan, own_settings, name, is_robust=is_robust)
