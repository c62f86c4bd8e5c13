"""Runs at the hub: agrees on the levels, fits the model from the sites' sums, and writes the results."""

import json
import math
from collections.abc import Mapping
from typing import Any

import numpy as np
from flwr.app import ConfigRecord, Context, Message, RecordDict
from flwr.serverapp import Grid, ServerApp

from federation.api import sentences
from federation.apps.errors import NoResult
from federation.tables import cells, disagreements, exact_sums, notation, records, schema, settings, summaries
from federation.tables.disclosure import studies

from . import descriptions, fitting, formulas, refusals, results
from .site import REASONS

app = ServerApp()
NO_EVENTS = "so there are no events, only events, or too few at each site; check it, or map it with values"
MANY_EVENTS = (
    "and an event needs two; if sites code it differently, as 0/1 beside 1/2, have them correct their files, "
    "or else merge values with values in training.yaml"
)


class Study:
    """levels: by a factor's label. The reference is the first, and an event the second."""

    def __init__(self, grid: Grid, config: Mapping[str, Any]) -> None:
        self.grid, self.config, self.formula = (
            grid,
            config,
            formulas.parse(config["formula"], config["family"]),
        )
        self.sites, self.group = (
            exact_sums.Sites(grid, config["num-server-rounds"]),
            settings.name(config["group"]),
        )
        self.levels: dict[str, list[str]] = {}
        self.groups: list[str] = []
        self.warnings: list[str] = []
        self.rows, self.empty_sites = -1, 0
        self.left_out = settings.split_list(config["leave-out"])
        names = sorted(self.sites.names.values())
        if not set(self.left_out) < set(names):
            raise NoResult(
                f"leave-out is {config['leave-out']}; name some of the sites {sentences.listed(names, 30)}"
            )

    def ask(
        self, step: str, question: Mapping[str, Any], counts: exact_sums.Shapes, reals: exact_sums.Shapes
    ) -> dict[str, Any]:
        subjects = self.formula.subjects
        counts = {"rows": (1,), "refusals": (len(REASONS), len(subjects)), **counts}
        total = self.sites.ask(self._question({"step": step, **question}), counts, reals)
        if total["refusals"].any():
            simple = list(self.levels or question.get("known", ()))
            raise NoResult(
                refusals.explain(total["refusals"], subjects, self.sites.metrics, simple, self.left_out)
            )
        if self.rows not in (-1, total["rows"][0]):
            raise NoResult("a site's rows have changed during the study; start it again")
        self.rows = total["rows"][0]
        return total

    def ask_each(self, action: str) -> dict[str, Mapping[str, Any]]:
        """Return the answers that the owners' rules let leave unmasked, by site."""
        content = RecordDict({"config": ConfigRecord({"question": json.dumps(self._question({}))})})
        replies = self.grid.send_and_receive([Message(content, node, action) for node in self.sites.names])
        answers = (
            (reply, reply.has_content() and reply.content.config_records.get("answer")) for reply in replies
        )
        return dict(
            sorted((self.sites.names[reply.metadata.src_node_id], own) for reply, own in answers if own)
        )

    def _question(self, own: Mapping[str, Any]) -> dict[str, Any]:
        return {"sites": self.sites.names, "levels": self.levels, **own}

    def compare_sites(self) -> list[str]:
        answers = self.ask_each("query")
        for name in self.formula.columns:
            parts = {
                site: summaries.COLUMN_JSON.validate_json(own[name])
                for site, own in answers.items()
                if name in own
            }
            if problem := disagreements.about_units(parts):
                raise NoResult(f"{name} {problem}")
            self.warnings += disagreements.about_numbers(name, parts) + disagreements.about_categories(
                name, parts
            )
        return sorted({*self.sites.names.values()} - {*answers, *self.left_out})

    def agree_on_levels(self) -> None:
        factors = self.formula.factors
        kinds = self.ask("kinds", {}, {"texts": (len(factors),), "group": (1,), "left-out": (2,)}, {})
        with_other_files, self.empty_sites = kinds["left-out"].tolist()
        if with_other_files:
            self.warnings.append(
                f"At {with_other_files} of the sites, files without the outcome are left out."
            )
        if self.empty_sites:
            self.warnings.append(
                f"At {self.empty_sites} of the sites, each row has a gap, so they add nothing to the model."
            )
        if self.group and kinds["group"][0] < len(self.sites.names) - len(self.left_out):
            raise NoResult(f"a site lacks the column {self.group}; correct group in training.yaml")
        known: dict[str, dict[str, str]] = {
            factor.label: {} for factor, count in zip(factors, kinds["texts"], strict=True) if count
        }
        known |= {"": {}} if self.group else {}
        waiting = list(known)
        while waiting:
            question = {"known": {label: list(known[label]) for label in waiting}, "seed": self.sites.rounds}
            total = self.ask("levels", question, {"levels": (len(waiting), *exact_sums.TEXT_CELLS)}, {})
            for label, own in zip(list(waiting), total["levels"], strict=True):
                texts, is_complete = exact_sums.texts_in(own)
                known[label] |= {cells.category(text): text for text in sorted(texts, reverse=True)}
                waiting = [other for other in waiting if other != label or not is_complete]
        ordered = {label: sorted(texts.values(), key=_order) for label, texts in known.items()}
        self.groups = ordered.pop("", [])
        self.levels = {
            factor.label: self._ordered(factor, ordered[factor.label])
            for factor in factors
            if factor.label in ordered
        }

    def _ordered(self, factor: formulas.Factor, levels: list[str]) -> list[str]:
        names, first = [cells.category(level) for level in levels], factor.reference
        listed = ", ".join(levels) or "none"
        if factor == self.formula.outcome:
            if self.formula.time and names == [cells.category(self.config["event"])]:
                return ["(no row is censored)", *levels]
            if len(levels) != 2:
                problem = NO_EVENTS if len(levels) < 2 else MANY_EVENTS
                raise NoResult(f"{factor.label} has the values {listed}, {problem}")
            event = schema.positive_of(factor.label, levels, self.config["event"], "event", -1)
            if event < 0 and notation.number(levels[1]) is None:
                self.warnings.append(
                    f"The event is {factor.label} = {levels[1]} only because it sorts after {levels[0]}. Set "
                    "event in training.yaml."
                )
            first = levels[int(event == 0)]  # R, too, takes the later of two values for the event
        elif len(levels) < 2:
            raise NoResult(f"{factor.label} has only the level {listed}; leave it out")
        if first and cells.category(first) not in names:
            raise NoResult(
                f"no site has the level {first} of {factor.label}, only {listed}; name one of these"
            )
        return sorted(levels, key=lambda level: cells.category(level) != cells.category(first))

    def fit(self) -> fitting.Fit:
        one_row = {factor.label: np.zeros(1, int) for factor in self.formula.factors}
        _, names, _ = self.formula.matrix(one_row, self.levels)
        size, is_robust = len(names), bool(self.config["person"])
        shapes = {"moments": (size + 2, 2), "exposure": (1,), "columns": (len(self.formula.columns), 3)}
        self.moments = self.ask("moments", {}, {"sizes": (2,)}, shapes)

        def ask(scales: list[Any], point: list[float], time_scale: float | None) -> fitting.Sums:
            shapes: dict[str, tuple[int, ...]] = {
                "loss": (1,),
                "gradient": (size,),
                "curvature": (size, size),
            }
            shapes |= {"products": (size, size)} if time_scale and is_robust else {}
            shapes |= (
                {"trend": (size,), "trends": (2, size, size)} if time_scale and self.formula.time else {}
            )
            return self.ask("fit", {"scales": scales, "point": point, "time-scale": time_scale}, {}, shapes)

        return fitting.fit(self.formula.family, names, self.moments, ask, is_robust=is_robust)

    def describe(self) -> results.Description:
        """Return the levels and the scale of each column, the grid of times, and the sites' sums."""
        levels = {
            factor.column: self.levels[factor.label]
            for factor in self.formula.factors
            if factor.label in self.levels
        }
        for name, (total, squares, fractions) in zip(
            self.formula.columns, self.moments["columns"], strict=True
        ):
            if total == squares and not fractions:
                levels.setdefault(name, ["0", "1"])
        scales = np.transpose(fitting.mean_and_spread(self.moments["columns"][:, :2], self.rows)).tolist()
        columns = [
            (levels.get(name), scale) for name, scale in zip(self.formula.columns, scales, strict=True)
        ]
        times, rows = self._times(), len(self.groups) + 2
        counts, reals = dict[str, tuple[int, ...]](), dict[str, tuple[int, ...]]()
        for place, (own, _) in enumerate(columns):
            counts[f"counts-{place}"] = rows, (descriptions.BINS if own is None else len(own)) + 3
            reals[f"moments-{place}"] = rows, 2
        counts |= {"survival": (len(self.groups) or 1, 2, len(times) + 1), "withheld": (1,)} if times else {}
        return (
            columns,
            times,
            self.ask("describe", {"columns": columns, "groups": self.groups, "times": times}, counts, reals),
        )

    def _times(self) -> list[float]:
        if not self.formula.time:
            return []
        if self.config["times"]:
            times = [notation.number(text.strip()) for text in str(self.config["times"]).split(",")]
            if None in times or len(times) > studies.MAXIMUM_TIMES:
                raise NoResult(f'times needs up to {studies.MAXIMUM_TIMES} numbers; write "7, 14, 21, 28"')
            return sorted({time for time in times if time is not None})
        means, spreads = fitting.mean_and_spread(self.moments["moments"], self.rows)
        width = (means[-1] + 3 * spreads[-1]) / 40
        unit = 10.0 ** math.floor(math.log10(width))
        step = next(unit * factor for factor in (1, 2, 5, 10) if unit * factor >= width)
        return [float(f"{step * number:.6g}") for number in range(1, math.ceil(40 * width / step) + 1)]


@app.main()
def main(grid: Grid, context: Context) -> None:
    study = Study(grid, context.run_config)
    uncompared = study.compare_sites()
    study.agree_on_levels()
    fit = study.fit()
    description = study.describe()
    own = {site: json.loads(answer["json"]) for site, answer in study.ask_each("query.estimate").items()}
    results.write(study, fit, description, own, uncompared)
    context.state["hanse.model"] = records.of({"estimate": fit.estimates, "standard_error": fit.errors})


def _order(level: str) -> tuple[int, float, str]:
    number = notation.number(level)
    return (1, 0, cells.category(level)) if number is None else (0, number, "")
