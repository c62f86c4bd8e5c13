"""A client names a rank that hangs or crashes, with its stack."""

import json
import os
import signal

import pytest
from flwr.app import Message, RecordDict

from federation.telemetry.log_reasons import LogReason
from tests.fakes import exchange as fakes
from tests.fakes import waiting
from tests.loopback.clients import wired_client as wiring

pytestmark = [pytest.mark.usefixtures("forks"), pytest.mark.torch, pytest.mark.full]

federation = fakes.federation

APP = """
import os, time
from flwr.app import Message
from flwr.clientapp import ClientApp

app = ClientApp()

def read_share():
    os.symlink(str(os.getpid()), "hangs")
    while True:
        time.sleep(1000)

@app.train()
def train(message, context):
    if os.environ["RANK"] == "1":
        read_share()
    return Message(message.content, reply_to=message)
"""


@pytest.mark.parametrize("event", ["deadline", "stop", "crash"])
def test_the_log_has_the_rank_and_its_stack(
    federation: fakes.Federation, capfd: pytest.CaptureFixture[str], event: str
) -> None:
    edge, node = wiring.Edge(federation, wiring.COMPONENTS, APP), fakes.node("zurich")
    mark = edge.paths.client(wiring.ASSIGNMENT) / "state/app/hangs"
    with edge.client(processes=2) as process:
        (message_id,) = federation.grid.push_messages([Message(RecordDict(), node, "train")])
        waiting.until(mark.is_symlink)
        if event == "deadline":
            federation.on_loop(lambda: federation.driver.sessions[node].withdraw(message_id, 0.01))
        elif event == "stop":
            process.send_signal(signal.SIGTERM)
        else:
            os.kill(int(mark.readlink().name), signal.SIGSEGV)
        assert process.wait() != 0
    warnings = [
        json.loads(line) for line in capfd.readouterr().err.splitlines() if LogReason.NEEDS_ATTENTION in line
    ]
    (stack,) = (warning["exception"] for warning in warnings if "rank 1 " in warning["detail"])
    assert "in read_share" in stack and "in train" in stack
