"""A client's whole program, started as the agent describes it, beside a real aggregator."""

import pathlib
import random

import numpy as np
import pytest
from flwr.app import ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.common import FitIns, ndarrays_to_parameters
from flwr.compat.common import recorddict_compat

from edge_agent.client import config
from federation.flower import arrays as flower_arrays
from federation.wire.messages import assignments
from tests.fakes import exchange as fakes
from tests.fakes import waiting
from tests.loopback.clients.wired_client import ASSIGNMENT, COMPONENTS, Edge

pytestmark = pytest.mark.usefixtures("forks")

federation = fakes.federation
APP = """
import pathlib, random, threading
import numpy as np
from flwr.app import ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
random.seed(7)

@app.train()
@app.evaluate()
def answer(message, context):
    if message.content["config"].get("hangs"):
        pathlib.Path("hangs").touch()
        threading.Event().wait()
    before = context.state["sum"]["0"].numpy() if "sum" in context.state else 0
    total = before + message.content["arrays"]["0"].numpy() * context.run_config["step"]
    context.state["sum"] = ArrayRecord([total])
    pathlib.Path("notes.txt").write_text(context.node_config["rows"])
    seen = ConfigRecord({"draw": random.random(), "node": str(context.node_id)})
    return Message(RecordDict({"arrays": ArrayRecord([total]), "seen": seen}), reply_to=message)
"""
STATELESS_APP = """
from flwr.app import Message
from flwr.clientapp import ClientApp

app = ClientApp()

@app.train()
def answer(message, context):
    return Message(message.content, reply_to=message)
"""
SCRIPTS = (
    '[tool.hanse]\nsends = ["fitres.metrics"]\n[tool.hanse.scripts]\nserver = "job.py"\nclient = "job.py"'
)
SCRIPT = """
import flwr as fl

class Client(fl.client.NumPyClient):
    def __init__(self):
        self.rows = open({path!r}).read()

    def fit(self, parameters, config):
        self.rows = self.rows[1:] + self.rows[0]
        return parameters, 1, {{"rows": self.rows}}

fl.client.start_client(server_address="127.0.0.1:9", client=Client().to_client())
"""


def model(**settings: bool) -> RecordDict:
    return RecordDict({"arrays": ArrayRecord([np.ones(300_000)]), "config": ConfigRecord(settings)})


def test_an_apps_state_and_generators_survive_a_hang_and_a_reload(federation: fakes.Federation) -> None:
    edge, generator = Edge(federation, f'{COMPONENTS}\n[tool.hanse]\nsends = ["seen"]', APP), random.Random(7)
    state = edge.paths.client(ASSIGNMENT) / "state"

    def expect(total: int, message_type: str) -> None:
        content = edge.ask(model(), message_type).content
        assert set(content["arrays"]["0"].numpy()) == {total}
        assert dict(content["seen"]) == {"draw": generator.random(), "node": str(fakes.node("zurich"))}

    with edge.client() as process:
        expect(2, "train")
        expect(4, "train")
        (message_id,) = federation.grid.push_messages(
            [Message(model(hangs=True), fakes.node("zurich"), "train")]
        )
        waiting.until((state / "app/hangs").exists)
        session = federation.driver.sessions[fakes.node("zurich")]
        federation.on_loop(lambda: session.withdraw(message_id, 0.01))
        assert process.wait() == config.HUNG
    results = edge.results / ASSIGNMENT.training
    assert (results / "files/notes.txt").read_text() == "Ada"
    with np.load(results / "state/sum.npz") as arrays:
        assert set(arrays["0"]) == {4}
    assert not any(np.full(8, 4.0).tobytes() in path.read_bytes() for path in (state / "kept").iterdir())

    with edge.client(data_revision=1, evaluates=assignments.EvaluatedModel("risk", "study", "1")):
        expect(6, "evaluate")
        assert "only the evaluation" in edge.ask(model()).error.reason
        waiting.until(lambda: not any(state.glob("kept/reply-*")))


@pytest.mark.promise("What Hanse has saved of a script brings no rows back after a reload")
def test_a_scripts_variables_survive_a_crash_but_not_a_reload(
    federation: fakes.Federation, tmp_path: pathlib.Path
) -> None:
    edge = Edge(federation, SCRIPTS, SCRIPT.format(path=str(tmp_path / "rows")))
    for revision, rows, expected in ((0, "abcx", "bcxa"), (0, "abcx", "cxab"), (1, "abc", "bca")):
        (tmp_path / "rows").write_text(rows)
        request = recorddict_compat.fitins_to_recorddict(
            FitIns(ndarrays_to_parameters([np.ones(1)]), {}), True
        )
        with edge.client(revision):
            assert edge.ask(request).content["fitres.metrics"]["rows"] == expected
    assert not federation.progress.is_exact


def test_a_private_reply_is_saved_before_it_leaves_even_without_a_state(federation: fakes.Federation) -> None:
    """Otherwise a restarted client would answer again with other noise."""
    edge = Edge(federation, COMPONENTS, STATELESS_APP)
    saved = edge.paths.client(ASSIGNMENT) / "state/kept"
    with edge.client(privacy='{"differentialPrivacy": {"epsilon": "1", "clippingNorm": "1"}}'):
        for _ in range(2):
            before = set(saved.glob("state-*"))
            assert not edge.ask(RecordDict()).has_error()
            assert set(saved.glob("state-*")) - before


LEAVES_A_CYCLE = """
import gc, weakref
from flwr.app import ConfigRecord, Message, RecordDict
from flwr.clientapp import ClientApp

app, earlier = ClientApp(), []
gc.disable()

class Model:
    pass

@app.train()
def answer(message, context):
    seen = ConfigRecord({"alive": sum(model() is not None for model in earlier)})
    model = Model()
    model.itself = model
    earlier.append(weakref.ref(model))
    return Message(RecordDict({"arrays": message.content["arrays"], "seen": seen}), reply_to=message)
"""


def test_what_an_app_has_left_of_a_large_message_is_freed_before_the_next(
    federation: fakes.Federation,
) -> None:
    edge = Edge(federation, COMPONENTS, LEAVES_A_CYCLE)
    with edge.client():
        for _ in range(3):
            large = ArrayRecord([np.ones(flower_arrays.SPOOL_FROM_BYTES, np.uint8)])
            assert edge.ask(RecordDict({"arrays": large}), "train").content["seen"]["alive"] == 0
