"""A training without dropouts continues if an app has no evaluation, but not if its evaluation fails."""

import dataclasses

import pytest
from flwr.app import Context, Error, Message, RecordDict

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.journal import entries
from coordinator.aggregator.rounds import events
from federation.flower import messages as flower_messages
from federation.wire.streams import outbox
from tests.fakes import exchange, gated_edge
from tests.loopback.clients import client_site
from tests.loopback.clients.client_site import Site

federation, edge, site = exchange.federation, gated_edge.edge, client_site.site

SENTENCES = [
    "<class 'ValueError'>:<'No evaluate function registered with name 'default''>",
    "Client does not implement `evaluate`",
]
APP = """
from flwr.clientapp import ClientApp

app = ClientApp()

@app.evaluate("broken")
def evaluate(message, context):
    raise TypeError("the model does not implement `evaluate`")
"""


def require_members(federation: exchange.Federation) -> None:
    federation.started()
    rules = dataclasses.replace(exchange.RULES, needs_members=True)
    federation.handle(events.RulesChanged(rules, federation.driver.clock.now()))
    federation.grid.get_node_ids()


def test_an_exception_that_quotes_flower_is_a_failure(site: Site) -> None:
    site.write_app(APP)
    with site.client(sends_error_text=True):
        require_members(site.federation)
        assert site.ask("evaluate").error.reason == SENTENCES[0]
        with pytest.raises(mailbox.TrainingOverError) as ended:
            site.ask("evaluate.broken")
    assert ended.value.reason == "ClientAppFailed"


@pytest.mark.parametrize("sentence", SENTENCES)
def test_a_client_of_0_13_sends_only_the_sentence(federation: exchange.Federation, sentence: str) -> None:
    def answer(message: Message, _: Context) -> Message:
        unclassified = Message(Error(2, sentence), reply_to=message)
        client.link.send(flower_messages.to_wire(unclassified, outbox.reply_id(message.metadata.message_id)))
        return Message(Error(2, "the link sends only the first reply"), reply_to=message)

    federation.expect("zurich")
    client = federation.client("zurich", answer)
    require_members(federation)
    (reply,) = federation.grid.send_and_receive([Message(RecordDict(), exchange.node("zurich"), "evaluate")])
    assert reply.error.reason == sentence


@pytest.mark.parametrize("sentence", SENTENCES)
def test_a_journal_keeps_the_field_and_one_of_0_13_has_only_the_sentence(sentence: str) -> None:
    stored = entries.FailedReply.model_validate({"verdict": "Failed", "code": 2, "reason": sentence})
    assert entries.event_of(stored).lacks_evaluation

    quoting = events.Errored(2, sentence, lacks_evaluation=False)
    text = entries.verdict_of(quoting).model_dump_json()
    assert entries.event_of(entries.FailedReply.model_validate_json(text)) == quoting
