"""A real gate whose route has masks. The test is its hub, its app, and two other gates."""

from __future__ import annotations

import json
import pathlib
import shutil
from collections.abc import AsyncIterator
from typing import Any

import grpc.aio
import numpy as np
import pytest
from flwr.app import Array, ArrayRecord

from edge_agent.gate import routes
from federation.masks import member, messages
from federation.policy import members
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, frames
from tests.fakes import filtered_edge as fakes

MODEL = {"weights": np.zeros(3, np.float32)}
UPDATE = {"weights": np.array([0.5, -1.25, 3], np.float32)}


@pytest.fixture
async def edge(tmp_path: pathlib.Path) -> AsyncIterator[fakes.FilteredEdge]:
    async with fakes.running(tmp_path) as running:
        await reroute(running, masks=members.Masks())
        yield running


@pytest.fixture
async def open_edge(tmp_path: pathlib.Path) -> AsyncIterator[fakes.FilteredEdge]:
    """Its owner demands known members, and has set no release."""
    async with fakes.running(tmp_path) as running:
        await reroute(
            running,
            masks=members.Masks(has_all_metrics=True),
            release=members.with_few_metrics(members.UNLIMITED),
        )
        yield running


async def reroute(edge: fakes.FilteredEdge, **changes: Any) -> None:
    await edge.stop()
    published = routes.RouteDirectory(edge.path / "routes")
    published.publish(published.read()[fakes.NAME].model_copy(update=changes))
    await edge.start()


async def answer_to(edge: fakes.FilteredEdge, sent: codec.OutgoingMessage) -> pb.MessageHeader:
    await edge.hub.send(sent)
    while (header := (await edge.hub.receive()).header).reply_to_message_id != sent.header.message_id:
        pass  # a restarted gate repeats unconfirmed replies
    return header


async def step(
    edge: fakes.FilteredEdge, number: int, request: messages.Message, series: str = "a"
) -> pb.MessageHeader:
    header = pb.MessageHeader(
        message_id=f"{series}-{number}", group_id=f"{series}-{number}", message_type=messages.MESSAGE_TYPE
    )
    messages.attach(header, request)
    return await answer_to(edge, codec.OutgoingMessage(header, {}))


async def invited(
    edge: fakes.FilteredEdge, question: codec.OutgoingMessage | None = None, series: str = "a"
) -> tuple[messages.Invitation, messages.View]:
    identity = messages.parse(
        messages.Identity, messages.text_in(await step(edge, 1, messages.Introduce(), series))
    )
    secrets = (b"a" * 32, b"b" * 32)
    others = [
        member.Member(key, identity.terms, 9, 3, None, member.Memory(sealing_key=key)) for key in secrets
    ]
    invitation = messages.Invitation(
        members=(identity, *(other.introduce() for other in others)),
        invited=(0, 1, 2),
        question=messages.question_of((question or fakes.message("", MODEL)).header),
    )
    own = messages.parse(messages.Offered, messages.text_in(await step(edge, 2, invitation, series)))
    offers = (other.offer(invitation, f"{series}-2", other.signing_key).offer for other in others)
    return invitation, messages.View(offers=(own.offer, *offers))


def train(message_id: str, view: messages.View, model: dict[str, Any] = MODEL) -> codec.OutgoingMessage:
    sent = fakes.message(message_id, model)
    messages.attach(sent.header, view)
    return sent


@pytest.mark.promise("A gate whose training requires secure aggregation sends no update without masks.")
async def test_no_kind_of_message_gets_a_plain_update(edge: fakes.FilteredEdge) -> None:
    for kind in ("train", "train.custom"):
        assert (
            "without secure aggregation"
            in (await answer_to(edge, fakes.message(kind, MODEL, kind))).error.reason
        )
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


async def test_a_restarted_gate_does_not_use_its_masks_again(edge: fakes.FilteredEdge) -> None:
    _, view = await invited(edge)
    assert (await edge.exchange(train("a-3", view), fakes.records(UPDATE))).header.has_content
    await edge.restart()
    await step(edge, 4, messages.Introduce())
    again = await answer_to(edge, train("a-5", view))
    assert again.HasField("error")


async def test_a_gate_uses_the_names_that_other_versions_know(edge: fakes.FilteredEdge) -> None:
    header = pb.MessageHeader(message_id="a-1", message_type="query.hanse_masks", has_content=True)
    header.records.add(name="hanse.masks").config.entries.add(
        name="json"
    ).value.text = '{"step": "Introduce"}'
    (record,) = (await answer_to(edge, codec.OutgoingMessage(header, {}))).records
    identity, capability, sharing, even_shares = record.config.entries
    assert (sharing.name, even_shares.name) == ("sharing", "even_shares")
    assert (record.name, identity.name, capability.name, capability.value.integer) == (
        "hanse.masks",
        "json",
        "ability",
        2,
    )
    assert list(json.loads(identity.value.text)) == ["gate_key", "sealing_key", "terms", "signature"]


async def test_a_gate_that_has_lost_its_memory_has_a_new_sealing_key(edge: fakes.FilteredEdge) -> None:
    before = messages.text_in(await step(edge, 1, messages.Introduce()))
    (routes.locate_state(edge.state, fakes.NAME) / "masks.json").unlink()
    assert messages.text_in(await step(edge, 2, messages.Introduce())) != before


async def test_two_gates_with_equal_state_choose_different_secrets(edge: fakes.FilteredEdge) -> None:
    await step(edge, 0, messages.Introduce())
    await edge.stop()
    shutil.copytree(edge.state, edge.path / "copy")
    offers = []
    for _ in range(2):
        shutil.rmtree(edge.state)
        shutil.copytree(edge.path / "copy", edge.state)
        edge.hub = fakes.Peer(pb.AggregatorFrame, frames.client_frames)
        await edge.start()
        _, view = await invited(edge)
        offers.append(view.offers[0])
        await edge.stop()
    first, second = offers
    assert first.context == second.context
    assert first.mask_key != second.mask_key and first.seed_digest != second.seed_digest


@pytest.mark.parametrize(("scale", "revision", "is_asked"), [(1, 0, False), (1, 1, True), (1e12, 0, True)])
async def test_a_repeated_round_asks_the_app_only_for_new_data_or_a_usable_update(
    edge: fakes.FilteredEdge, scale: float, revision: int, is_asked: bool
) -> None:
    _, view = await invited(edge)
    await edge.exchange(train("a-3", view), fakes.records({"weights": UPDATE["weights"] * scale}))
    await edge.stop()
    edge.reassign("rows", revision)
    await edge.start()
    _, view = await invited(edge, series="a.b")
    await reroute(edge, examples=fakes.EXAMPLES - 1)
    await edge.hub.send(train("a.b-3", view))
    if is_asked:
        assert (await edge.client.receive()).header.message_id == "a.b-3"
        await edge.client.send(fakes.reply("a.b-3", fakes.records(UPDATE)))
    while (reply := await edge.hub.receive()).header.reply_to_message_id != "a.b-3":
        pass
    assert fakes.content_of(reply)["metrics"]["num-examples"] == view.offers[0].weight == fakes.EXAMPLES


async def test_a_client_that_started_before_the_data_changed_is_shut_out(edge: fakes.FilteredEdge) -> None:
    """It may still have the rows of a person who has withdrawn their consent."""
    published = routes.RouteDirectory(edge.path / "routes")
    published.publish(published.read()[fakes.NAME].model_copy(update={"data_revision": 1}))
    with pytest.raises(grpc.aio.AioRpcError, match="no route for this client"):
        await edge.connect()
    edge.reassign("rows", 1)
    assert (await edge.connect()).protocol == 1


async def test_a_gate_with_damaged_state_is_no_member(edge: fakes.FilteredEdge) -> None:
    invitation, _ = await invited(edge)
    (routes.locate_state(edge.state, fakes.NAME) / "masks.json").write_text("{")
    assert "has lost its state" in (await step(edge, 3, invitation)).error.reason


async def test_an_update_that_would_wrap_is_stopped(edge: fakes.FilteredEdge) -> None:
    _, view = await invited(edge)
    reply = await edge.exchange(train("a-3", view), fakes.records({"weights": UPDATE["weights"] * 1e12}))
    assert reply.header.HasField("error")


async def test_the_next_round_begins_while_the_app_still_works(edge: fakes.FilteredEdge) -> None:
    invitation, view = await invited(edge)
    await edge.hub.send(train("a-3", view))
    assert messages.text_in((await edge.client.receive()).header) is None
    assert (await step(edge, 4, invitation)).has_content
    await edge.client.send(fakes.reply("a-3", fakes.records(UPDATE)))
    assert (await edge.hub.receive()).header.HasField("error")


async def planned(
    edge: fakes.FilteredEdge,
    kind: str,
    arrays: dict[str, Any],
    *,
    has_model: bool = False,
    has_own_arrays: bool = True,
) -> codec.OutgoingMessage:
    """Begin a round, and return its message."""
    sent = fakes.message("a-3", arrays, kind)
    messages.attach(sent.header, messages.Plan(has_model=has_model, has_own_arrays=has_own_arrays))
    _, view = await invited(edge, sent)
    messages.attach(sent.header, view)
    return sent


COUNTS = np.array([4321, 0, 8765])


async def test_the_arrays_of_a_query_leave_masked_and_only_once(open_edge: fakes.FilteredEdge) -> None:
    sent = await planned(open_edge, "query", MODEL)
    reply = await open_edge.exchange(sent, fakes.records({"counts": COUNTS, "seen": COUNTS > 0}))
    entries = [(entry.name, entry.dtype) for entry in codec.entries_of(reply.header)]
    assert entries == [("counts", "uint64"), ("seen", "uint64")]
    assert COUNTS[:1].tobytes() not in open_edge.hub.heard
    assert messages.PLAN_RECORD.encode() not in open_edge.client.heard
    sent.header.message_id = "a-4"
    assert (await answer_to(open_edge, sent)).HasField("error")


@pytest.mark.parametrize(
    ("record", "values", "cause"),
    [
        ("table", np.array([np.nan]), "not finite"),
        ("table", np.array([2**62]), "beyond 3.07e+18"),
        ("table", np.array(["Miller"]), "real numbers"),
        ("metrics", COUNTS, "rename it"),
        (messages.RECORD, COUNTS, "rename it"),
    ],
)
async def test_an_array_that_masks_cannot_add_stops_the_reply(
    open_edge: fakes.FilteredEdge, record: str, values: np.ndarray, cause: str
) -> None:
    content = fakes.records({})
    content[record] = ArrayRecord({"counts": Array(values)})
    reply = await open_edge.exchange(await planned(open_edge, "query", {}), content)
    assert cause in reply.header.error.reason


async def test_a_hub_that_sends_no_plan_is_told_of_further_arrays(open_edge: fakes.FilteredEdge) -> None:
    """Release 0.2.0 sends none."""
    _, view = await invited(open_edge)
    content = fakes.records(UPDATE | {"counts": COUNTS})
    for sent in (train("a-3", view), fakes.message("a-4", {}, "query")):
        reply = await open_edge.exchange(sent, content)
        assert "arrays that the hub has not sent" in reply.header.error.reason
    evaluation = await open_edge.exchange(fakes.message("a-5", MODEL, "evaluate"), content)
    assert "ValuesDropped" in evaluation.header.notices
    assert COUNTS[:1].tobytes() not in open_edge.hub.heard


@pytest.mark.parametrize(
    ("kind", "has_own_arrays", "cause"),
    [
        ("query", True, "does not allow"),
        ("query", False, "needs arrays"),
        ("train", False, "only arrays of integers"),
    ],
)
async def test_no_plan_widens_a_release(
    edge: fakes.FilteredEdge, kind: str, has_own_arrays: bool, cause: str
) -> None:
    sent = await planned(edge, kind, MODEL, has_own_arrays=has_own_arrays)
    assert cause in (await answer_to(edge, sent)).error.reason


async def test_the_hub_is_told_that_a_release_may_change_masked_counts(edge: fakes.FilteredEdge) -> None:
    await reroute(edge, release=members.UNLIMITED.model_copy(update={"clip_norm": "1"}))
    sent = await planned(edge, "train", {"counts": 0 * COUNTS}, has_own_arrays=False)
    reply = await edge.exchange(sent, fakes.records({"counts": COUNTS}))
    assert list(reply.header.notices) == ["FilteredUnderMasks"]


async def test_with_known_members_the_hub_reads_one_rounded_loss(open_edge: fakes.FilteredEdge) -> None:
    content, losses = fakes.records({}, loss=0.123456789, f1=0.5), []
    for number, round_ in enumerate((1, 3, 3)):
        reply = await open_edge.exchange(fakes.message(f"a-{number}", MODEL, "evaluate", round_), content)
        losses.append((dict(fakes.content_of(reply)["metrics"]), list(reply.header.notices)))
    withheld = ({"num-examples": fakes.EXAMPLES}, ["MetricsLimited"])
    assert losses == [withheld, ({"f1": 0.5, "loss": 0.1235, "num-examples": fakes.EXAMPLES}, []), withheld]
