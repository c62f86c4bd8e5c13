"""The hub's questions to the edges, and an edge's answer to the first one."""

from __future__ import annotations

import dataclasses
import functools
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
from federation.analytics.training import schema_inference, summaries
from federation.analytics.training.schema import Schema
from federation.api import sentences
from federation.apps.errors import NoResult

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

    @property
    def agreement(self) -> schema_inference.InferredSchema:
        """The name by which apps read `inferred`. Released hubs have no other."""
        return self.inferred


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
    if columns_file.exists():
        schema, hidden = Schema.parse(columns_file.read_bytes()), {*settings.ignore, settings.person}
        remarks = {name: ["listed in ignore"] for name in schema.inputs if name in hidden}
        for columns in (schema.numbers, schema.texts, schema.dates):
            for name in hidden.intersection(columns):
                del columns[name]
        schema.cycles = [name for name in schema.cycles if name not in hidden]
        if schema.dates.pop(settings.time, None):
            schema.cycles.append(settings.time)
        if schema.numbers.pop(settings.time, None) or schema.texts.pop(settings.time, None):
            remarks[settings.time] = ["it only orders the rows"]
        check(schema, settings, columns_file.name)
        return Profile(schema_inference.InferredSchema(schema, remarks))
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
    return Profile(
        schema_inference.infer(by_edge, settings), by_edge, tuple(sorted({*names.values()} - {*by_edge}))
    )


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
        "numbers": [f"no numbers of {name}" for name in settings.numbers if name not in schema.numbers],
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
