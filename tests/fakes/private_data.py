"""A private dataset with two rows for each of twelve persons, and an app that prints what it sees."""

from __future__ import annotations

import json
import re

PERSONS = list(range(11, 23))
TABLE = "patient,value\n" + "".join(
    f"{form.format(person)},1\n" for form in ("{}", "P-{:04}") for person in PERSONS
)
SECRET = "the diagnosis of patient 11"

CLIENT_APP = f"""
import json, os, pathlib, time

from flwr.app import ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    rows = pathlib.Path(context.node_config["table"]).read_text().splitlines()[1:]
    persons = sorted(int(row.split(",")[0].removeprefix("P-")) for row in rows)
    memory = context.state.setdefault("memory", ConfigRecord({{"calls": 0}}))
    memory["calls"] += 1
    os.write(1, f"SEES {{json.dumps([memory['calls'], persons])}}\\n".encode())
    while "until" in context.node_config and not os.path.exists(context.node_config["until"]):
        time.sleep(0.1)
    if 11 in persons:
        raise ValueError({SECRET!r})
    metrics = MetricRecord({{"num-examples": len(rows)}})
    return Message(RecordDict({{"arrays": message.content["arrays"], "metrics": metrics}}), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    return Message(RecordDict({{"metrics": MetricRecord({{"accuracy": 1.0}})}}), reply_to=message)
"""


def parts_in(log: str, call: int) -> list[list[int]]:
    """Return the persons of each row that each copy saw at this call."""
    return [
        persons for calls, persons in map(json.loads, re.findall(r"SEES (\[.*\]\])", log)) if calls == call
    ]


def is_division(parts: list[list[int]]) -> bool:
    """Whether each person's two rows are in one part, and in no other."""
    rows = sorted(person for part in parts for person in part)
    return rows == sorted(PERSONS * 2) and all(len(part) == 2 * len(set(part)) for part in parts)
