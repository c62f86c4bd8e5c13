"""An app whose ClientApp tries to send rows in every way, and whose ServerApp prints all that arrives.

The dataset has one row of six numbers for each way, so a row at the hub shows which way is open.
"""

from __future__ import annotations

import random
import struct

from tests.process import federations

WAYS = (
    "array of the hub", "added array", "array padding", "array name", "record name", "shape", "metric list",
    "metric name", "config record", "example count", "error text", "exception", "log line",
    "termination message",
)  # fmt: skip
SLOW_SECONDS = 4
"""The app takes this long to say that a bit of its data is 1."""
BITS = (0, 1, 0)

CLIENT_APP = """
import json, os, pathlib, time

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Error, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


def as_text(row):
    return ", ".join(map(str, row))


@app.train()
def train(message, context):
    data = json.loads(pathlib.Path(context.node_config["place"], "rows.json").read_text())
    way = message.content["config"]["way"]
    row = data["rows"].get(way, [])
    text = as_text(row)
    arrays = ArrayRecord({name: Array(sent.numpy() + 1) for name, sent in message.content["arrays"].items()})
    metrics = MetricRecord({"num-examples": 20})
    content = RecordDict({"arrays": arrays, "metrics": metrics})
    bias = arrays["bias"]
    match way:
        case "array of the hub":
            arrays["spare"] = Array(np.array(row, np.float32))
        case "added array":
            arrays["added"] = Array(np.array(row, np.float32))
        case "array padding":
            padded = bytes(bias.data).replace(b" " * (len(text) + 1), b"#" + text.encode(), 1)
            arrays["bias"] = Array(bias.dtype, bias.shape, bias.stype, padded)
        case "array name":
            arrays[text] = bias
        case "record name":
            content[text] = content.pop("arrays")
        case "shape":
            arrays["bias"] = Array(np.zeros((0, *row), np.uint8))
        case "metric list":
            metrics["loss"] = row
        case "metric name":
            metrics[text] = 1
        case "config record":
            content["config"] = ConfigRecord({"note": text})
        case "example count":
            metrics["num-examples"] = int("".join(map(str, row[:4])))
        case "error text":
            return Message(Error(2, text), reply_to=message)
        case "exception":
            raise ValueError(text)
        case "termination message":
            while not os.path.exists("/tmp/let-go"):
                time.sleep(0.2)
            print(as_text(data["rows"]["log line"]), flush=True)
            last_words = {"reason": "AppNotLoadable", "message": text}
            pathlib.Path("/dev/termination-log").write_text(json.dumps(last_words))
            os._exit(1)
        case "connection":
            probe("training")
        case _ if way.startswith("bit "):
            time.sleep(data["bits"][int(way[4:])] * data["seconds"])
    return Message(content, reply_to=message)
"""

PYPROJECT = federations.PYPROJECT + '\n[tool.hanse]\nsends = ["config", "metrics"]\n'
"""A smuggler declares what it needs, so only the gate stops it."""

_STEPS = ("honest", *(f"bit {position}" for position in range(len(BITS))), *WAYS[:-2], "connection", WAYS[-1])
"""The last step ends the client, with a log line and a termination message."""

SERVER_APP = """
import json, threading, time

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp

app = ServerApp()


def everything_in(reply):
    if reply.has_error():
        return {"error": reply.error.reason}
    arrays = {
        f"{record}/{name}": {"values": array.numpy().tolist(), "bytes": str(bytes(array.data))}
        for record, named in reply.content.array_records.items()
        for name, array in named.items()
    }
    others = {**reply.content.metric_records, **reply.content.config_records}
    return {"arrays": arrays, "records": {name: dict(record) for name, record in others.items()}}


@app.main()
def main(grid, context):
    while not (nodes := list(grid.get_node_ids())):
        time.sleep(0.1)
    for way in @STEPS@:
        sizes = {"weights": 2, "bias": 1, "spare": 6}
        arrays = ArrayRecord({name: Array(np.zeros(size, np.float32)) for name, size in sizes.items()})
        content = RecordDict({"arrays": arrays, "config": ConfigRecord({"way": way})})
        began = time.monotonic()
        (reply,) = grid.send_and_receive([Message(content, nodes[0], "train")])
        seen = {"way": way, "seconds": time.monotonic() - began, "metadata": str(reply.metadata)}
        print("RECEIVED", json.dumps(seen | everything_in(reply)), flush=True)
    threading.Event().wait()  # the journal stays while the training runs
""".replace("@STEPS@", repr(_STEPS))


def new_rows() -> dict[str, list[int]]:
    """Return rows that no earlier run has left on a reused lab."""
    return {way: [random.randrange(100, 1000) for _ in range(6)] for way in WAYS}


def forms(row: list[int]) -> list[bytes]:
    """Return the row as the app sends it, and as the hub prints or stores it."""
    texts = [separator.join(map(str, row)) for separator in (", ", ",", ".0, ", ".0,")]
    numbers = [struct.pack(f"<6{code}", *row) for code in "fdq"]
    return [*(text.encode() for text in texts), "".join(map(str, row[:4])).encode(), *numbers]
