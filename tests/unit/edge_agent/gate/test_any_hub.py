"""Three gates keep their laws against a hub that does whatever the protocol permits.

The hub repeats, reorders, withholds and alters messages, sends different ones to different gates, ends
sessions, has gates restarted, and changes the members. It does the same in two federations whose data differ
in one person, who makes a trainer ten times slower. The laws:

1. Each sum that the hub can recover has the promised noise, and lacks no trainer that was fast enough.
2. The budget is charged before a reply leaves, and is never exceeded.
3. The times and shapes of all replies are the same in both federations.
4. Each reply has one audit line before it leaves.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import pathlib
import shutil
import tempfile
from collections.abc import Callable, Collection, Coroutine, Iterator
from typing import Any

import hypothesis
import numpy as np
import pytest
from hypothesis import stateful
from hypothesis import strategies as st

from edge_agent.gate import gate_key, routes
from edge_agent.gate.privacy import mechanism
from edge_agent.policy.privacy import budget, integer_grid
from federation.audit import events
from federation.masks import messages, ring, rules, unmasking
from federation.policy import members
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from federation.wire.streams import outbox
from tests.fakes import filtered_edge, gates_in_memory, trainers

GATES = (0, 1, 2)
PERSONS, ROUNDS, TURN_SECONDS = 10_000, 40, 10
QUICK_SECONDS, SLOW_SECONDS = 0.73, 7.3
MOMENT_SECONDS = 0.010_007
"""Between two acts of the hub. No multiple meets a tick, where the order of the timers would decide."""
VALUES = 4000
"""With so many, a measured noise is within 8 % of the true one in all but one of 10^12 cases."""
STEP = mechanism.compute_step(1.0, PERSONS)

MODELS = {
    "floats": {"weights": np.zeros(VALUES), "bias": np.zeros(VALUES)},
    "integer weights": {"weights": np.zeros(VALUES, np.int64), "bias": np.zeros(VALUES)},
    "integers": {"weights": np.zeros(VALUES, np.int64), "bias": np.zeros(VALUES, np.int64)},
    "smaller": {"weights": np.zeros(VALUES)},
}
RELEASE = {"arrays": ["*"], "clipNorm": "1", "replyDeadlineSeconds": TURN_SECONDS + 4, "metrics": "Never"}
ALLOWED = trainers.decided(
    trainers.RULE | {"release": RELEASE},
    request=dataclasses.replace(trainers.REQUEST, rounds=ROUNDS, declared_examples=PERSONS),
    replyTime="Fixed",
    turnSeconds=TURN_SECONDS,
    noise="Shared",
)
PROMISED_SIGMA = mechanism.compute_sigma(ALLOWED.privacy.allowance / ROUNDS)


@dataclasses.dataclass
class Round:
    model: str
    offered: dict[int, messages.Offered]
    asked: list[tuple[int, str]] = dataclasses.field(default_factory=list)
    """Gate and id of each message with this round's view."""

    @property
    def view(self) -> messages.View:
        return messages.View(offers=tuple(self.offered[gate].offer for gate in sorted(self.offered)))


class Hub:
    """The hub of one federation. The first edge has the person or not."""

    def __init__(self, directory: pathlib.Path, *, has_masks: bool, has_person: bool) -> None:
        states = [directory / str(gate) for gate in GATES]
        for state in states:
            gate_key.load(state)
        route = routes.Route(
            **{"name": "client-a", "namespace": "lab", "training": "study", "uid": "u", "dataset": "rows"},
            **{"rule": "trainer", "aggregator_address": "", "aggregator_server_name": ""},
            credential_directory=directory,
            rounds=ROUNDS,
            release=ALLOWED.release,
            privacy=ALLOWED.privacy,
            examples=PERSONS,
            masks=members.Masks(3, tuple(map(gate_key.fingerprint, states))) if has_masks else None,
        )
        slow = lambda: gates_in_memory.Trainer(PERSONS + 1, SLOW_SECONDS)  # noqa: E731
        quick = lambda: gates_in_memory.Trainer(PERSONS, QUICK_SECONDS)  # noqa: E731
        self.edges = [
            gates_in_memory.Edge(route, state, slow if has_person and gate == 0 else quick)
            for gate, state in enumerate(states)
        ]
        self.has_masks = has_masks
        self.sent: list[codec.OutgoingMessage] = []
        self.rounds: list[Round] = []
        self.identities: tuple[messages.Identity, ...] = ()
        self.unmasked: list[tuple[int, dict[str, np.ndarray]]] = []
        """The number of members in each sum, and its arrays in steps."""

    async def send(self, gate: int, message: codec.OutgoingMessage, message_id: str = "") -> str:
        header = pb.MessageHeader()
        header.CopyFrom(message.header)
        header.message_id = message_id or f"m{len(self.sent)}"
        self.sent.append(codec.OutgoingMessage(header, message.arrays))
        await (await self.edges[gate].connected()).send(self.sent[-1])
        await asyncio.sleep(MOMENT_SECONDS)
        return header.message_id

    async def step(
        self, gates: Collection[int], step: Callable[[int], messages.Message], kind: Any, label: str = ""
    ) -> dict[int, Any]:
        """Return the answers of the gates that do not refuse a step of the protocol."""
        answers = {}
        for gate in sorted(gates):
            header = pb.MessageHeader(message_type=messages.MESSAGE_TYPE, group_id=label)
            messages.attach(header, step(gate))
            departure = self.edges[gate].departures.get(
                await self.send(gate, codec.OutgoingMessage(header, {}))
            )
            if departure is not None and not departure.reply.header.HasField("error"):
                answers[gate] = messages.parse(kind, messages.text_in(departure.reply.header))
        return answers

    async def introduce(self) -> None:
        if self.has_masks:
            identities = await self.step(GATES, lambda _: messages.Introduce(), messages.Identity)
            self.identities = tuple(identities.values())

    async def invite(self, gates: Collection[int], model: str, number: int | None = None) -> None:
        if not self.has_masks:
            return
        question = messages.question_of(filtered_edge.message("", MODELS[model]).header)
        invitation = messages.Invitation(members=self.identities, invited=tuple(gates), question=question)
        label = f"series-{len(self.sent) if number is None else number}"
        if offered := await self.step(gates, lambda _: invitation, messages.Offered, label):
            self.rounds.append(Round(model, offered))

    async def train(self, gates: Collection[int], model: str | None = None, age: int | None = 0) -> None:
        """model: None for the announced one. age: how many rounds old the view is; None: there is none."""
        current = self.rounds[max(-1 - age, -len(self.rounds))] if self.rounds and age is not None else None
        message = filtered_edge.message("", MODELS[model or (current.model if current else "floats")])
        if current is not None:
            messages.attach(message.header, current.view)
        for gate in gates:
            message_id = await self.send(gate, message)
            if current is not None:
                current.asked.append((gate, message_id))

    async def withdraw(self, gate: int, age: int, *, as_confirmation: bool) -> None:
        hub, message_id = await self.edges[gate].connected(), f"m{len(self.sent) - 1 - age}"
        if as_confirmation:
            await hub.say(received=pb.TransferReceived(transfer_id=outbox.reply_id(message_id)))
        else:
            await hub.say(withdrawn=pb.MessageWithdrawn(message_id=message_id))

    async def unmask(self, gates: Collection[int]) -> None:
        """Try to recover the sum of these gates' updates in the newest round."""
        if not self.rounds:
            return
        current, updates = self.rounds[-1], {}
        for gate, message_id in current.asked:
            departure = self.edges[gate].departures.get(message_id)
            if gate in gates and departure and not departure.reply.header.HasField("error"):
                updates[gate] = departure.reply
        receipts = {
            gate: messages.parse(messages.Receipt, messages.text_in(update.header)).signature
            for gate, update in updates.items()
        }
        arrivals = messages.Arrivals(view=current.view, receipts=receipts)
        signatures = await self.step(GATES, lambda _: arrivals, messages.Signature)
        shares = await self.step(
            GATES,
            lambda gate: unmasking.request(gate, arrivals, signatures, current.offered),
            messages.Shares,
        )
        agreed = rules.Round(current.view)
        with contextlib.suppress(messages.StepRefusedError):
            masks, sums = unmasking.opposite_masks(agreed, updates, shares), {}
            for name, values in MODELS[current.model].items() if updates else ():
                scale = agreed.grid.scale(values.dtype, values.shape)
                total = sum(arrays_of(update)[name] for update in updates.values())
                sums[name] = ring.Masker(masks, "arrays", name, values.shape, scale).apply(total)
                sums[name] = sums[name].view(scale.signed) * (scale.step / STEP)
            self.unmasked.append((len(updates), sums))

    def recovered(self) -> Iterator[tuple[int, dict[str, np.ndarray]]]:
        yield from self.unmasked
        for edge in () if self.has_masks else self.edges:
            for departure in edge.departures.values():
                arrays = arrays_of(departure.reply).items()
                yield 1, {name: values / STEP for name, values in arrays if values.dtype.kind == "f"}

    def observations(self) -> list[object]:
        return [
            (
                gate,
                message_id,
                round(departure.at, 6),
                departure.reply.total_bytes(),
                header.error.reason,
                tuple(header.notices),
                [(entry.name, entry.dtype) for entry in codec.entries_of(header)],
            )
            for gate, edge in enumerate(self.edges)
            for message_id, departure in sorted(edge.departures.items())
            for header in [departure.reply.header]
        ]


def arrays_of(reply: codec.OutgoingMessage) -> dict[str, np.ndarray]:
    record = filtered_edge.content_of(reply).array_records.get("arrays", {})
    return {name: array.numpy() for name, array in record.items()}


one_gate = st.sampled_from(GATES)
some_gates = st.sampled_from([(0, 1), (2,), GATES, (0,), (2, 1), (2, 0), (2, 1, 0)])
models = st.sampled_from(list(MODELS))
seconds = st.sampled_from([2.0, 5.0, 9.0, 16.0])


class AnyHub(stateful.RuleBasedStateMachine):
    directory: pathlib.Path
    checked_sums: collections.Counter[bool] = collections.Counter()  # noqa: RUF012
    """Of all runs, by whether masks hid their parts."""

    def __init__(self) -> None:
        super().__init__()
        self.place = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        self.runner = asyncio.Runner(loop_factory=gates_in_memory.VirtualLoop)
        self.hubs: list[Hub] = []

    def in_both(
        self, action: Callable[[Hub], Coroutine[Any, Any, object]], then_seconds: float = 0.0
    ) -> None:
        async def act() -> None:
            await asyncio.gather(*map(action, self.hubs))
            await asyncio.sleep(then_seconds + MOMENT_SECONDS)

        self.runner.run(act())

    @stateful.initialize(has_masks=st.booleans())
    def begin(self, has_masks: bool) -> None:
        async def start() -> None:
            for has_person in (False, True):
                self.hubs.append(
                    Hub(self.place / str(has_person), has_masks=has_masks, has_person=has_person)
                )

        self.runner.run(start())
        self.in_both(Hub.introduce)

    @stateful.rule(gates=some_gates, model=models, number=st.none() | st.integers(0, 20))
    def invite(self, gates: tuple[int, ...], model: str, number: int | None) -> None:
        self.in_both(lambda hub: hub.invite(gates, model, number))

    @stateful.rule(
        gates=some_gates, model=st.sampled_from([*MODELS, None]), age=st.sampled_from([0, 1, None])
    )
    def send_a_model(self, gates: tuple[int, ...], model: str | None, age: int | None) -> None:
        self.in_both(lambda hub: hub.train(gates, model, age))

    @stateful.rule(model=st.sampled_from(["floats"] * 8 + list(MODELS)), then_seconds=seconds)
    def begin_a_round(self, model: str, then_seconds: float) -> None:
        self.in_both(lambda hub: hub.invite(GATES, model))
        self.in_both(lambda hub: hub.train(GATES, model), then_seconds)

    @stateful.precondition(lambda self: self.hubs and self.hubs[0].sent)
    @stateful.rule(gate=one_gate, place=st.integers(0, 1000), keeps_id=st.booleans())
    def repeat_a_message(self, gate: int, place: int, keeps_id: bool) -> None:
        def repeat(hub: Hub) -> Coroutine[Any, Any, str]:
            message = hub.sent[-1 - place % len(hub.sent)]
            return hub.send(gate, message, message.header.message_id if keeps_id else "")

        self.in_both(repeat)

    @stateful.rule(gate=one_gate, age=st.integers(0, 3), as_confirmation=st.booleans())
    def withdraw(self, gate: int, age: int, as_confirmation: bool) -> None:
        self.in_both(lambda hub: hub.withdraw(gate, age, as_confirmation=as_confirmation))

    @stateful.rule(gate=one_gate, says_goodbye=st.booleans())
    def end_a_session(self, gate: int, says_goodbye: bool) -> None:
        self.in_both(lambda hub: hub.edges[gate].end_session(says_goodbye=says_goodbye))
        self.wait(11.0)  # until the gate has connected again

    @stateful.rule(gate=one_gate)
    def restart_a_gate(self, gate: int) -> None:
        self.in_both(lambda hub: hub.edges[gate].restart())

    @stateful.rule(gates=st.just(GATES) | some_gates)
    def replace_members(self, gates: tuple[int, ...]) -> None:
        """The gates lose their memory of masks, and are new members. They keep budget, key and audit log."""

        async def replace(hub: Hub) -> None:
            for edge in (hub.edges[gate] for gate in gates):
                (routes.locate_state(edge.state, "client-a") / "masks.json").unlink(missing_ok=True)
                await edge.restart()
            await asyncio.sleep(MOMENT_SECONDS)
            await hub.introduce()

        self.in_both(replace)

    @stateful.rule(then_seconds=seconds)
    def wait(self, then_seconds: float) -> None:
        self.in_both(lambda _: asyncio.sleep(0), then_seconds)

    @stateful.rule(gates=some_gates)
    def unmask(self, gates: tuple[int, ...]) -> None:
        self.in_both(lambda hub: hub.unmask(gates))

    def teardown(self) -> None:
        """Whatever the hub has done, it then collects what is under way, and runs an ordinary round."""
        try:
            if self.hubs:
                self.collect()
                self.begin_a_round("floats", 0.0)
                self.collect()
                self.check_laws()
        finally:
            self.runner.close()
            shutil.rmtree(self.place)

    def collect(self) -> None:
        self.wait(30 * TURN_SECONDS)
        self.unmask(GATES)

    def check_laws(self) -> None:
        for hub in self.hubs:
            self.check_sums(hub)
            for edge in hub.edges:
                edge.check_is_running()
                self.check_records(edge)
        assert self.hubs[0].observations() == self.hubs[1].observations()

    def check_sums(self, hub: Hub) -> None:
        for count, arrays in hub.recovered():
            for name, steps in arrays.items():
                if steps.any():  # otherwise it is the hub's own array
                    assert steps[1:].std() > 0.92 * PROMISED_SIGMA, f"{name} has too little noise"
                    trainers_in_it = steps[0] / (PERSONS * integer_grid.STEPS / 2)
                    assert trainers_in_it == pytest.approx(count, abs=0.3), "a trainer's turn was cut short"
                    self.checked_sums[hub.has_masks] += 1

    def check_records(self, edge: gates_in_memory.Edge) -> None:
        updates, all_lines = 0, edge.audit_lines()
        for departure in edge.departures.values():
            header = departure.reply.header
            updates += any(codec.entries_of(header))
            assert updates <= len(departure.charges)
            assert sum(departure.charges) <= ALLOWED.privacy.allowance + budget.TOLERANCE
            for lines in (all_lines[: departure.audit_line_count], all_lines):
                (line,) = (line for line in lines if line.details["message_id"] == header.message_id)
                assert line.size_bytes == departure.reply.total_bytes()
                assert (line.kind is events.Kind.STOPPED) == header.HasField("error")


@pytest.mark.promise("Noise, budget, timing and audit log hold against all that a hub may do")
@pytest.mark.slow
def test_the_laws_hold_whatever_the_hub_does(tmp_path: pathlib.Path) -> None:
    AnyHub.directory = tmp_path
    phases = (hypothesis.Phase.reuse, hypothesis.Phase.generate)  # to shrink a failure takes minutes
    settings = hypothesis.settings(
        max_examples=30, stateful_step_count=12, report_multiple_bugs=False, phases=phases
    )
    stateful.run_state_machine_as_test(AnyHub, settings=settings)
    assert AnyHub.checked_sums[True] and AnyHub.checked_sums[False]


@contextlib.contextmanager
def played(directory: pathlib.Path, *, has_masks: bool) -> Iterator[AnyHub]:
    AnyHub.directory = directory
    with contextlib.ExitStack() as stack:
        machine, before = AnyHub(), AnyHub.checked_sums[has_masks]
        stack.callback(machine.teardown)
        machine.begin(has_masks)
        yield machine
    assert AnyHub.checked_sums[has_masks] > before


@pytest.mark.parametrize("model", ["integer weights", "integers"])
def test_a_refused_message_takes_no_noise_from_the_next_sum(tmp_path: pathlib.Path, model: str) -> None:
    with played(tmp_path, has_masks=True) as hub:
        hub.send_a_model((0, 1), model, None)


def test_a_goodbye_does_not_end_a_trainers_turn(tmp_path: pathlib.Path) -> None:
    with played(tmp_path, has_masks=False) as hub:
        hub.begin_a_round("floats", 2.0)
        hub.end_a_session(0, says_goodbye=True)


def test_a_message_that_has_waited_gets_a_whole_turn(tmp_path: pathlib.Path) -> None:
    with played(tmp_path, has_masks=False) as hub:
        for _ in range(3):
            hub.send_a_model((0,), None, None)


def test_a_withdrawn_message_takes_no_time_from_the_next_one(tmp_path: pathlib.Path) -> None:
    with played(tmp_path, has_masks=False) as hub:
        hub.send_a_model((0,), None, None)
        hub.withdraw(0, 0, as_confirmation=False)
        hub.send_a_model((0,), None, None)
