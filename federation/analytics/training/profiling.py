"""The hub's questions to the edges, and an edge's answer to the first one."""

from __future__ import annotations

import dataclasses
import functools
import json
import operator
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from flwr.app import ConfigRecord, Message, RecordDict
from flwr.serverapp import Grid

from federation.analytics import reading
from federation.analytics.disclosure.limits import TooFewPersons
from federation.analytics.reader import notation
from federation.analytics.settings import Settings
from federation.analytics.training import model_check, schema_inference, summaries
from federation.analytics.training.findings import Findings
from federation.analytics.training.schema import READS_LIMITS, REFUSES_LIMITS, HeldOut, Schema
from federation.api import sentences
from federation.apps.errors import NoResult
from federation.system import releases
from federation.system.version import VERSION

_SPLITS, _CHECKS = (0, 13), (0, 14)
"""The versions since which a model records its split, and since which each edge checks its table."""

SUMS = "sums"
"""The record of a reply whose arrays the hub adds up. Masks let only the sum over all edges be read."""


@dataclasses.dataclass(frozen=True)
class Profile:
    """Holds what the hub has learnt from the edges.

    summaries: by edge; empty if the edges were not asked. silent_edges: were asked, and have sent none.
    """

    inferred: schema_inference.InferredSchema
    summaries: Mapping[str, summaries.Summary] = dataclasses.field(default_factory=dict)
    silent_edges: tuple[str, ...] = ()
    settings: Settings = dataclasses.field(default_factory=Settings)

    @property
    def agreement(self) -> schema_inference.InferredSchema:
        """The name by which apps read `inferred`. Released hubs have no other."""
        return self.inferred

    def continue_from(self, stored: Schema) -> Schema:
        """Return a stored model's schema, with the missing values and signs that this training adds.

        Raises: NoResult if an edge's table does not fit the model, unless an earlier version has trained it.
        """
        if stored.censored:
            findings = Findings(self.settings, stored.label)
            for edge, summary in self.summaries.items():
                model_check.compare(findings, stored, edge, summary)
            findings.refuse()
        if stored.seen is None or (added := self.inferred.schema.seen) is None:
            return stored.model_copy(update={"seen": None})
        seen = stored.seen.model_copy(deep=True)
        seen.with_gaps = sorted({*seen.with_gaps, *added.with_gaps})
        seen.without_gaps = [name for name in seen.without_gaps if name in added.without_gaps]
        seen.signs = added.signs | seen.signs
        return stored.model_copy(update={"seen": seen})


def edge_names(grid: Grid) -> dict[int, str]:
    """Return the names by node. Only Hanse's grid knows them."""
    names = {node: str(node) for node in grid.get_node_ids()}
    for node in getattr(grid, "get_nodes", list)():
        if node.node_id in names and node.name:
            names[node.node_id] = node.name
    return names


def answer(table: reading.Table, settings: Settings) -> RecordDict:
    """Return an edge's reply to `ask`. Raises: ValueError."""
    try:
        summary = summaries.summarize(table, settings)
    except TooFewPersons as refusal:
        return RecordDict({"refusal": ConfigRecord({"text": str(refusal)})})
    ignored_names = table.columns.keys() & set(settings.ignore) - table.kept - {settings.time}
    for name in () if settings.person else sorted(ignored_names):
        parts = [summaries.of_column(table, name, as_categories=notation.is_concept_id(name))]
        if schema_inference.is_id(name, parts) and schema_inference.is_repeated(parts):
            summary.repeated_ids.append(name)
    return RecordDict({"summary": ConfigRecord({"json": summaries.JSON.dump_json(summary).decode()})})


def ask(grid: Grid, settings: Settings, columns_file: Path) -> Profile:
    """Return the schema in the app's file, or else the one that follows from the edges' summaries.

    Raises: NoResult.
    """
    has_older_edge = _read_version(grid, "oldest_client_version") < _CHECKS
    if settings.has_no_person and has_older_edge and not settings.asks_time:
        raise NoResult(
            "an edge on Hanse 0.13.0 cannot read `person: none` in a project of that version; remove it from "
            "training.yaml, and list the columns that repeat in categories or ignore"
        )
    if columns_file.exists():
        schema = Schema.parse(columns_file.read_bytes()).without_training()
        hidden = {*settings.ignore, settings.person}
        remarks = {name: ["listed in ignore"] for name in schema.inputs if name in hidden}
        for inputs in (schema.numbers, schema.texts, schema.dates):
            for name in hidden.intersection(inputs):
                del inputs[name]
        schema.cycles = [name for name in schema.cycles if name not in hidden]
        if schema.dates.pop(settings.time, None):
            schema.cycles.append(settings.time)
        if schema.numbers.pop(settings.time, None) or schema.texts.pop(settings.time, None):
            remarks[settings.time] = ["it only orders the rows"]
        check(schema, settings, columns_file.name)
        schema = _fit_to_versions(schema.with_split(settings), grid, settings)
        return Profile(schema_inference.InferredSchema(schema, remarks), settings=settings)
    names, by_edge, refusals = edge_names(grid), {}, []
    for reply in grid.send_and_receive([Message(RecordDict(), node, "query") for node in names]):
        if reply.has_content() and (record := reply.content.config_records.get("summary")):
            by_edge[names[reply.metadata.src_node_id]] = summaries.JSON.validate_json(str(record["json"]))
        elif reply.has_content() and (record := reply.content.config_records.get("refusal")):
            refusals.append(f"at {names[reply.metadata.src_node_id]}, {record['text']!s}")
    if refusals and not by_edge:
        raise NoResult(f"each edge refuses: {min(refusals)}")
    if not by_edge:
        raise NoResult("no edge has described its table; if their owners forbid it, add app/columns.json")
    by_edge = dict(sorted(by_edge.items()))
    silent_edges = tuple(sorted({*names.values()} - {*by_edge}))
    only_warns = _read_version(grid, "first_version") < _CHECKS
    inferred = schema_inference.infer(
        by_edge,
        settings,
        only_warns=only_warns,
        asks=not _has_stored_split(grid),
        has_older_edge=has_older_edge,
    )
    if silent_edges:
        inferred.schema.seen = None
    parts = [part for summary in by_edge.values() for part in summary.columns.values()]
    needs_checks = bool(silent_edges or inferred.schema.sample) or any(part.censored for part in parts)
    inferred.schema = _fit_to_versions(inferred.schema, grid, settings, needs_checks=needs_checks)
    return Profile(inferred, by_edge, silent_edges, settings)


def _has_stored_split(grid: Grid) -> bool:
    """Whether the training has spec.model.from, whose split answers the `questions`."""
    return bool(getattr(grid, "has_first_model", False))


def _fit_to_versions(schema: Schema, grid: Grid, settings: Settings, *, needs_checks: bool = True) -> Schema:
    """Return the schema with the keys that the training has begun with, and that all its edges can read.

    needs_checks: False if the hub has checked all tables, and none has a cell such as >300. An older project
        then keeps the keys of 0.13.0, so that an edge on that version can join later.
    """
    first, oldest = (_read_version(grid, name) for name in ("first_version", "oldest_client_version"))
    if min(first, oldest) < _SPLITS:
        schema = schema.without_training()
    if first >= _CHECKS and (settings.asks_time or (oldest >= _CHECKS and needs_checks)):
        return schema.model_copy(update={"censored": READS_LIMITS if oldest >= _CHECKS else REFUSES_LIMITS})
    return schema.model_copy(update={"censored": None, "sample": None})


def _read_version(grid: Grid, attribute: str) -> tuple[int, int]:
    """Return a version that Hanse's grid knows. Any other grid runs only this one."""
    return releases.read_minor(getattr(grid, attribute, VERSION))


def check(schema: Schema, settings: Settings, origin: str) -> None:
    """Compare the settings with a schema.

    Raises: NoResult if the settings contradict a schema that the edges had no part in.
    """
    hidden = {*settings.ignore, settings.person}
    contradictions = {
        "label": [] if settings.label in ("", schema.label) else [schema.label],
        "task": [] if settings.task in ("", schema.task) else [f"a {schema.task}"],
        "ignore or person": [f"the column {name}" for name in schema.inputs if name in hidden],
        "categories": [
            f"no categories of {name}" for name in settings.categories if name not in schema.texts
        ],
        "numbers": [
            f"no numbers of {name}"
            for name in settings.numbers
            if name not in (*schema.numbers, schema.label)
        ],
        "time": [
            *(f"only the cycles of {name}" for name in schema.cycles if name != settings.time),
            *(
                f"the trend of {name}"
                for name in schema.inputs
                if name == settings.time and name not in schema.cycles
            ),
        ],
    }
    for key, facts in contradictions.items():
        if facts:
            raise NoResult(
                f"{key} in training.yaml contradicts {origin}, which has {sentences.listed(facts)}; change "
                "one of them"
            )
    if not schema.inputs:
        raise NoResult(f"{origin} has no column beside the label and those in ignore; add one")
    if (split := schema.split) is None:
        return
    start, end = settings.held_out_lots
    is_within = split.lots[0] <= start and end <= split.lots[1]
    if not is_within or (split.person, split.time) != (settings.person, settings.time):
        raise NoResult(
            f"{origin} would be evaluated on its own training rows, because it has held out others; set "
            f"{_describe_split(split)} in training.yaml"
        )


def _describe_split(split: HeldOut) -> str:
    start, end = split.lots
    lines = [f"person: {json.dumps(split.person)}", f"time: {json.dumps(split.time)}"]
    if start:
        lines += [f"folds: {round(1 / (end - start))}", f"fold: {round(start / (end - start))}"]
    else:
        lines += ["folds: 0", "fold: 0", f"validation-fraction: {end}"]
    return ", ".join(f"`{line}`" for line in lines)


def total(replies: Iterable[Message]) -> dict[str, Any]:
    """Return the sum of each array in the record SUMS; nothing if a reply lacks it, as under a release."""
    records = [reply.content.array_records.get(SUMS) for reply in replies if reply.has_content()]
    complete = [record for record in records if record]
    if not complete or len(complete) < len(records):
        return {}
    return {
        name: functools.reduce(operator.add, (record[name].numpy() for record in complete))
        for name in complete[0]
    }
