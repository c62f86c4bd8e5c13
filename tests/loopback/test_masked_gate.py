"""A real gate whose route has masks. The test is its hub, its app, and two other gates."""

from __future__ import annotations

import pathlib
from collections.abc import AsyncIterator
from typing import Any

import numpy as np
import pytest

from edge_agent.gate import routes
from federation.masks import member, messages
from federation.policy import members
from federation.wire import codec
from federation.wire import hanse_pb2 as pb
from tests.fakes import filtered_edge as fakes

MODEL = {"weights": np.zeros(3, np.float32)}
UPDATE = {"weights": np.array([0.5, -1.25, 3], np.float32)}


@pytest.fixture
async def edge(tmp_path: pathlib.Path) -> AsyncIterator[fakes.Edge]:
    async with fakes.running(tmp_path) as running:
        await running.stop()
        published = routes.RouteDirectory(tmp_path / "routes")
        published.publish(published.read()[fakes.NAME].model_copy(update={"masks": members.Masks()}))
        await running.start()
        yield running


async def answer_to(edge: fakes.Edge, sent: codec.OutgoingMessage) -> pb.MessageHeader:
    await edge.hub.send(sent)
    while (header := (await edge.hub.receive()).header).reply_to_message_id != sent.header.message_id:
        pass  # a restarted gate repeats unconfirmed replies
    return header


async def step(edge: fakes.Edge, number: int, request: messages.Message) -> pb.MessageHeader:
    header = pb.MessageHeader(
        message_id=f"a-{number}", group_id=f"a-{number}", message_type=messages.MESSAGE_TYPE
    )
    messages.attach(header, request)
    return await answer_to(edge, codec.OutgoingMessage(header, {}))


async def invited(edge: fakes.Edge) -> tuple[messages.Invitation, messages.View]:
    identity = messages.parse(messages.Identity, messages.text_in(await step(edge, 1, messages.Introduce())))
    secrets = (b"a" * 32, b"b" * 32)
    others = [
        member.Member(key, identity.terms, 9, 3, None, member.Memory(sealing_key=key)) for key in secrets
    ]
    invitation = messages.Invitation(
        members=(identity, *(other.introduce() for other in others)),
        invited=(0, 1, 2),
        question=messages.question_of(fakes.message("", MODEL).header),
    )
    own = messages.parse(messages.Offered, messages.text_in(await step(edge, 2, invitation)))
    offers = (other.offer(invitation, "a-2", other.signing_key).offer for other in others)
    return invitation, messages.View(offers=(own.offer, *offers))


def train(message_id: str, view: messages.View, model: dict[str, Any] = MODEL) -> codec.OutgoingMessage:
    sent = fakes.message(message_id, model)
    messages.attach(sent.header, view)
    return sent


@pytest.mark.promise("A gate whose training requires secure aggregation sends no update without masks.")
async def test_no_kind_of_message_gets_a_plain_update(edge: fakes.Edge) -> None:
    for kind in ("train", "train.custom"):
        assert "without masks" in (await answer_to(edge, fakes.message(kind, MODEL, kind))).error.reason
    for kind in ("evaluate", "query"):
        reply = await edge.exchange(fakes.message(kind, MODEL, kind), fakes.records(UPDATE))
        assert not list(codec.entries_of(reply.header))
    _, view = await invited(edge)
    assert (
        "another model" in (await answer_to(edge, train("a-3", view, {"weights": np.ones(3)}))).error.reason
    )
    reply = await edge.exchange(train("a-4", view), fakes.records(UPDATE))
    assert [entry.dtype for entry in codec.entries_of(reply.header)] == ["uint64"]
    assert UPDATE["weights"].tobytes() not in edge.hub.heard


async def test_a_restarted_gate_does_not_use_its_masks_again(edge: fakes.Edge) -> None:
    _, view = await invited(edge)
    assert (await edge.exchange(train("a-3", view), fakes.records(UPDATE))).header.has_content
    await edge.restart()
    await step(edge, 4, messages.Introduce())
    again = await edge.exchange(train("a-5", view), fakes.records(MODEL))
    assert (again.header.reply_to_message_id, again.header.HasField("error")) == ("a-5", True)


async def test_a_gate_with_damaged_state_is_no_member(edge: fakes.Edge) -> None:
    invitation, _ = await invited(edge)
    (routes.state_of(edge.state, fakes.NAME) / "masks.json").write_text("{")
    assert "has lost its state" in (await step(edge, 3, invitation)).error.reason


async def test_an_update_that_would_wrap_is_stopped(edge: fakes.Edge) -> None:
    _, view = await invited(edge)
    reply = await edge.exchange(train("a-3", view), fakes.records({"weights": UPDATE["weights"] * 1e12}))
    assert reply.header.HasField("error")


async def test_the_next_round_begins_while_the_app_still_works(edge: fakes.Edge) -> None:
    invitation, view = await invited(edge)
    await edge.hub.send(train("a-3", view))
    assert messages.text_in((await edge.client.receive()).header) is None
    assert (await step(edge, 4, invitation)).has_content
    await edge.client.send(fakes.reply("a-3", fakes.records(UPDATE)))
    assert (await edge.hub.receive()).header.HasField("error")
