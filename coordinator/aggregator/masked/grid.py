"""A Grid whose Train batches are masked. The ServerApp gets the average in the name of each cluster.

The steps are batches in the journal, and each follows from the replies to those before it. So a restarted
aggregator takes the same steps, and needs no separate state.
"""

from __future__ import annotations

import collections
import dataclasses
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import NoReturn, TypeVar

from flwr.app import Message, RecordDict

from coordinator.aggregator.journal import entries
from coordinator.aggregator.masked import strategies, updates
from coordinator.aggregator.rounds import events, instructions, sentences
from coordinator.aggregator.serverapp import grid
from federation.api import reasons, training
from federation.flower import messages as flower_messages
from federation.masks import keys, messages, rules, unmasking
from federation.wire import codec

_Answer = TypeVar("_Answer", bound=messages.Message)

_NO_REPLY = "no reply before the deadline"
_OF_THE_HUB = (instructions.NODE_UNAVAILABLE, instructions.MESSAGE_EXPIRED)


@dataclasses.dataclass
class _Attempt:
    """One batch of the app. failures: by node, the code and text of its first error."""

    number: int
    timeout: float | None = None
    failures: dict[int, tuple[int, str]] = dataclasses.field(default_factory=dict)

    def fail(self, node: int, why: str, code: int = instructions.REPLY_REFUSED) -> None:
        self.failures.setdefault(node, (code, why))


class MaskedGrid(grid.HanseGrid):
    """Call `fix_members` before the app runs."""

    def fix_members(self) -> None:
        """Ask the gates of the connected clusters for their keys. Raises: TrainingOver."""
        if self._is_legacy:
            strategies.refuse("The ServerApp uses Flower's older API, which asks each cluster separately")
        self._watcher.check_strategy = strategies.check
        self._one_round = threading.Lock()
        self._strangers: set[int] = set()
        self._member_nodes = [node.node for node in super()._nodes()][: training.MAXIMUM_MEMBERS]
        attempt = _Attempt(0)
        identities = self._ask(
            attempt,
            dict.fromkeys(range(len(self._member_nodes)), messages.Introduce()),
            messages.Identity,
            lambda _, identity: keys.is_signed(identity.gate_key, identity.digest(), identity.signature),
        )
        if len(identities) < training.MINIMUM_MEMBERS:
            self._give_up(attempt, f"it needs {training.MINIMUM_MEMBERS} gates, and has {len(identities)}")
        self._member_nodes = [self._member_nodes[index] for index in identities]
        self._members = tuple(identities.values())

    def _nodes(self) -> list[entries.Node]:
        nodes = super()._nodes()
        for stranger in {node.node for node in nodes} - {*self._member_nodes, *self._strangers}:
            self._strangers.add(stranger)
            why = (
                "its gate was not there when the members of secure aggregation were fixed; "
                "raise spec.clusters.minimum, so that the next training waits for it"
            )
            self._driver.report_fault(stranger, 0, reasons.ClusterReason.NOT_A_MEMBER, why)
        return [node for node in nodes if node.node in self._member_nodes]

    def push_messages(self, messages: Iterable[Message]) -> list[str]:
        batch = list(messages)
        if any(events.kind_of(message.metadata.message_type) is events.Kind.TRAIN for message in batch):
            strategies.refuse("The ServerApp fetches updates one by one")
        return super().push_messages(batch)

    def _exchange(self, phase: grid.Phase, timeout: float | None) -> list[Message]:
        if phase.kind is not events.Kind.TRAIN:
            return super()._exchange(phase, timeout)
        with self._one_round:
            attempt = _Attempt(phase.number, timeout)
            try:
                return self._masked_round(phase, attempt)
            except messages.Refused as refusal:
                self._give_up(attempt, str(refusal))

    def _masked_round(self, phase: grid.Phase, attempt: _Attempt) -> list[Message]:
        # 1. Gates make their keys for this round.
        invitation = self._invitation(phase)
        offered = self._ask(
            attempt, dict.fromkeys(invitation.invited, invitation), messages.Offered, self._is_offer_of
        )
        for message, _ in phase.sent:  # an error reply needs an id in the form of `History.batch`
            flower_messages.set_message_id(message, f"unsent-{phase.number}-{message.metadata.dst_node_id:x}")
        self._record_absent(phase, attempt)
        if len(offered) < training.MINIMUM_MEMBERS:
            raise messages.Refused(f"it needs {training.MINIMUM_MEMBERS} clusters, and has {len(offered)}")
        current = rules.Round(messages.View(offers=tuple(answer.offer for answer in offered.values())))

        # 2. Clients train, by the rules of every round.
        nodes = {self._member_nodes[member] for member in offered}
        sent = [pair for pair in phase.sent if pair[0].metadata.dst_node_id in nodes]
        for _, outgoing in sent:
            messages.attach(outgoing.header, current.view)
        received = super()._exchange(dataclasses.replace(phase, sent=sent), attempt.timeout)
        arrived = self._summable(attempt, current, sent[0][1], received)
        errors = self._errors(phase, attempt, received)
        if not arrived:
            raise messages.Refused("too few updates of members that know each other have arrived")
        if len(arrived) < len(phase.sent) and not self._history.is_replaying:
            for node in nodes - {self._member_nodes[member] for member in arrived}:
                attempt.fail(node, _NO_REPLY)
            failures = [(node, why) for node, (_, why) in attempt.failures.items()]
            self._driver.check_round(phase.number, len(arrived), failures)

        # 3. Gates sign who arrived. Those without a reply may hang, so they are asked only if needed.
        receipts = {member: update.receipt.signature for member, update in arrived.items()}
        arrivals = messages.Arrivals(view=current.view, receipts=receipts)
        digest = arrivals.digest()
        signatures: dict[int, messages.Signature] = {}
        for signers in (arrived, sorted(offered.keys() - arrived.keys())):
            if current.shortfall(arrived, signatures):
                signatures |= self._ask(
                    attempt,
                    dict.fromkeys(signers, arrivals),
                    messages.Signature,
                    lambda member, answer: self._has_signed(member, digest, answer.signature),
                )
        if lacking := current.shortfall(arrived, signatures):
            raise messages.Refused(f"{len(signatures)} gates have signed, {len(signatures) + lacking} must")

        # 4. Gates reveal their shares.
        requests = {holder: unmasking.request(holder, arrivals, signatures, offered) for holder in signatures}
        masks = unmasking.opposite_masks(current, arrived, self._ask(attempt, requests, messages.Shares))
        weight = sum(current.grid.weights[member] for member in arrived)
        replies = updates.averaged(list(arrived.values()), masks, weight, self._spool_directory)
        return sorted([*replies, *errors], key=lambda reply: reply.metadata.src_node_id)

    def _invitation(self, phase: grid.Phase) -> messages.Invitation:
        headers = [outgoing.header for _, outgoing in phase.sent]
        if any(record.name == "fitins.parameters" for record in headers[0].records):
            strategies.refuse("The ServerApp uses a workflow of Flower's older API")
        nodes = {header.destination_node_id for header in headers}
        question, *other_questions = {messages.question_of(header) for header in headers}
        if other_questions or len(nodes) < len(headers):
            strategies.refuse("The ServerApp does not send one model and one config to all clusters")
        if len(nodes) < training.MINIMUM_MEMBERS or not nodes <= set(self._member_nodes):
            raise messages.Refused(
                f"it needs {training.MINIMUM_MEMBERS} members, and the ServerApp asked "
                f"{len(nodes & set(self._member_nodes))} of the {len(self._members)} to train"
            )
        invited = tuple(sorted(map(self._member_nodes.index, nodes)))
        return messages.Invitation(members=self._members, invited=invited, question=question)

    def _has_signed(self, member: int, digest: bytes, signature: bytes) -> bool:
        return keys.is_signed(self._members[member].gate_key, digest, signature)

    def _is_offer_of(self, member: int, offered: messages.Offered) -> bool:
        offer = offered.offer
        return offer.member == member and self._has_signed(member, offer.digest(), offer.signature)

    def _ask(
        self,
        attempt: _Attempt,
        requests: Mapping[int, messages.Message],
        kind: type[_Answer],
        is_valid: Callable[[int, _Answer], bool] = lambda member, answer: True,
    ) -> dict[int, _Answer]:
        """Take one step with these members, and return the valid answers."""
        phase = grid.Phase(kinds={events.Kind.QUERY}, number=attempt.number, is_for_gates=True)
        for member, request in requests.items():
            message = Message(RecordDict(), self._member_nodes[member], messages.MESSAGE_TYPE)
            outgoing = flower_messages.to_wire(message, "")
            messages.attach(outgoing.header, request)
            phase.sent.append((message, outgoing))
        answers = {}
        for member, reply in self._with_content(
            attempt, super()._exchange(phase, attempt.timeout) if requests else ()
        ):
            try:
                if is_valid(member, answer := updates.answer_in(reply, kind)):
                    answers[member] = answer
                else:
                    attempt.fail(self._member_nodes[member], "its gate's signature is invalid")
            except messages.Refused as refusal:
                attempt.fail(self._member_nodes[member], str(refusal))
        for member in requests.keys() - answers.keys():
            attempt.fail(self._member_nodes[member], _NO_REPLY, instructions.MESSAGE_EXPIRED)
        return answers

    def _with_content(self, attempt: _Attempt, replies: Iterable[Message]) -> Iterable[tuple[int, Message]]:
        """Yield the replies that are no errors, with their members."""
        for reply in replies:
            node = reply.metadata.src_node_id
            if reply.has_error():
                why = (reply.error.reason or "").removeprefix(f"{self._clusters[node]}: ")
                code = reply.error.code if reply.error.code in _OF_THE_HUB else instructions.REPLY_REFUSED
                attempt.fail(node, why, code)
            else:
                yield self._member_nodes.index(node), reply

    def _summable(
        self, attempt: _Attempt, current: rules.Round, sent: codec.OutgoingMessage, received: list[Message]
    ) -> dict[int, updates.Update]:
        """Return the updates that have the most common arrays and hide each other."""
        readable, refusals = {}, {}
        for member, reply in self._with_content(attempt, received):
            try:
                readable[member] = updates.read(reply, sent, current, self._members[member].gate_key)
            except messages.Refused as refusal:
                refusals[member] = str(refusal)
        layouts = collections.Counter(frozenset(update.arrays) for update in readable.values())
        common = max(layouts, key=layouts.__getitem__, default=None)
        alike = {member for member, update in readable.items() if update.arrays.keys() == common}
        hidden = current.hidden(alike)
        refusals |= dict.fromkeys(readable.keys() - alike, "its arrays differ from those of most others")
        if hidden:
            refusals |= dict.fromkeys(alike - hidden, "too few members that its owner knows have reported")
        for member, why in refusals.items():
            attempt.fail(self._member_nodes[member], why)
            self._report_refusal(self._member_nodes[member], attempt.number, why)
        return {member: readable[member] for member in sorted(hidden)}

    def _errors(self, phase: grid.Phase, attempt: _Attempt, received: list[Message]) -> list[Message]:
        """Return an error reply for each cluster that has failed until now."""
        own_errors = {reply.metadata.src_node_id: reply for reply in received if reply.has_error()}
        return [
            own_errors.get(node) or flower_messages.error_reply_to(message.metadata)(*attempt.failures[node])
            for message, _ in phase.sent
            if (node := message.metadata.dst_node_id) in attempt.failures
        ]

    def _record_absent(self, phase: grid.Phase, attempt: _Attempt) -> None:
        """Show in history and status why clusters will get no Train message."""
        if self._history.is_replaying:
            return
        recorder = self._progress.recorder
        for reply in self._errors(phase, attempt, []):
            node = reply.metadata.src_node_id
            cluster = self._clusters[node]
            recorder.sent(phase.number, events.Kind.TRAIN.value, {cluster: cluster})
            recorder.settled(cluster, reply, None, self._progress.bytes_of(cluster))
            if reply.error.code not in _OF_THE_HUB:
                self._report_refusal(node, phase.number, reply.error.reason or "")

    def _report_refusal(self, node: int, number: int, why: str) -> None:
        if not self._history.is_replaying:
            self._driver.report_fault(node, number, reasons.ClusterReason.UPDATE_REFUSED, why)

    def _give_up(self, attempt: _Attempt, cause: str) -> NoReturn:
        failures = sorted((self._clusters[node], why) for node, (_, why) in attempt.failures.items())
        missing = f", missing {sentences.names_with_reasons(failures)}" if failures else ""
        when = f"round {attempt.number}" if attempt.number else "the start"
        self._driver.end(
            reasons.TrainingReason.TOO_FEW_MEMBERS,
            f"Secure aggregation failed at {when}: {cause}{missing}; train again with more clusters",
        )
