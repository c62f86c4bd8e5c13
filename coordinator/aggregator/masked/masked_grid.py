"""A Grid whose Train and Query batches are masked. Replies hold placeholders for the average or the sum.

Evaluations are masked only if private datasets share their noise (`shared_noise`).

The steps are batches in the journal, and each follows from the replies to those before it. So a restarted
aggregator takes the same steps, and needs no separate state.
"""

from __future__ import annotations

import collections
import dataclasses
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NoReturn, TypeVar

from flwr.app import Message, RecordDict

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.journal import entries, masked_attempts, replay
from coordinator.aggregator.masked import rounding, shared_noise, strategies, supervision, updates
from coordinator.aggregator.rounds import events, sentences
from coordinator.aggregator.serverapp import grid, observer
from federation.api import error_codes, gate_terms
from federation.api import sentences as api_sentences
from federation.api.statuses import reasons
from federation.flower import messages as flower_messages
from federation.masks import keys, messages, ring, rules, unmasking
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, npy
from federation.wire.streams import outbox

_Answer = TypeVar("_Answer", bound=messages.Message)

_NO_REPLY = "no reply before the deadline"
_OF_THE_HUB = (error_codes.NODE_UNAVAILABLE, error_codes.MESSAGE_EXPIRED)
_WHY_NO_OWN_ARRAYS = {
    messages.Capability.UNKNOWN: "the gate had version 0.2.0 at the start",
    messages.Capability.AVERAGES: "the dataset is private",
    messages.Capability.SUMS: "the owner's rule has an egress policy",
}


@dataclasses.dataclass
class _Attempt:
    """One batch of the app.

    failures: by node, the code and text of its first error.
    answers: by member, its last valid reply to a step.
    recorded: its batches in the journal.
    is_final: no retry can bring the missing clusters into its sum.
    """

    number: int
    timeout: float | None = None
    failures: dict[int, tuple[int, str]] = dataclasses.field(default_factory=dict)
    answers: dict[int, Message] = dataclasses.field(default_factory=dict)
    step: masked_attempts.Step = masked_attempts.Step.KEYS
    recorded: masked_attempts.Attempt = dataclasses.field(default_factory=masked_attempts.Attempt)
    is_final: bool = False
    thread: int = dataclasses.field(default_factory=threading.get_ident)

    def add_batch(self, batch_id: str) -> None:
        self.recorded = masked_attempts.Attempt(
            batch_ids=(*self.recorded.batch_ids, batch_id), step=self.step
        )

    def fail(self, node: int, why: str, code: int = error_codes.REPLY_REFUSED) -> None:
        self.failures.setdefault(node, (code, why))


class MaskedGrid(grid.HanseGrid):
    """Call `fix_members` before the app runs."""

    _members: tuple[messages.Identity, ...] = ()
    _attempt: _Attempt | None = None
    """The last attempt, until it has succeeded with all of its clusters or the app has gone on."""
    _pooled_replies: frozenset[str] = frozenset()
    """The messages of the last evaluation whose replies hold the mean over all members."""

    def fix_members(self, plain_ids: int = 0) -> None:
        """Ask the gates of the connected clusters for their keys. Raises: TrainingOverError.

        plain_ids: how many messages an aggregator of release 0.2.0 has sent. Their replies get no
            placeholders, because the app must compute the same bits again.
        """
        self.supervisor = supervision.Supervisor(is_resumed=self._history.resumes)
        self._rounding = rounding.Rounding()
        self._progress.noise_sharing = None
        self._plain_ids = plain_ids
        self._has_flowers_aggregation = False
        if self._is_legacy:
            strategies.refuse_messages(
                "The ServerApp uses Flower's older API, which asks each cluster separately (spec.strategy "
                "can take its place)"
            )
        self._observer.check_strategy = self._check_strategy
        self._observer.run_aggregation = self.supervisor.aggregation
        self._observer.check_model = lambda arrays: self.check_result({"": arrays})
        self._one_round = threading.Lock()
        self._strangers: set[int] = set()
        self._member_nodes = [node.node for node in super()._list_nodes()][: gate_terms.MAXIMUM_MEMBERS]
        attempt = self._attempt = _Attempt(0)
        identities = self._ask(
            attempt,
            dict.fromkeys(range(len(self._member_nodes)), messages.Introduce()),
            messages.Identity,
            lambda _, identity: keys.is_signed(identity.gate_key, identity.digest(), identity.signature),
        )
        if len(identities) < gate_terms.MINIMUM_MEMBERS:
            self._give_up(attempt, f"it needs {gate_terms.MINIMUM_MEMBERS} gates, and has {len(identities)}")
        self._member_nodes = [self._member_nodes[index] for index in identities]
        self._members = tuple(identities.values())
        self._capabilities = [updates.capability_in(attempt.answers[index]) for index in identities]
        introductions = (attempt.answers[index] for index in identities)
        self._agreement = shared_noise.Agreement(
            {self._clusters[reply.metadata.src_node_id]: reply for reply in introductions}
        )
        self._attempt = None

    @property
    def failed_attempt(self) -> masked_attempts.Attempt | None:
        """The attempt in which the training has ended, for a retry."""
        return None if self._attempt is None else self._attempt.recorded

    @property
    def is_round_final(self) -> bool:
        """Whether a retry cannot repeat the round in which the training has failed."""
        return self._attempt is not None and self._attempt.is_final

    def _check_strategy(self, strategy: object) -> None:
        strategies.check(strategy)
        self._has_flowers_aggregation = strategies.has_flowers_aggregation(strategy)

    def check_result(self, records: Mapping[str, object]) -> None:
        """Judge these records and the app's declared model. Raises: TrainingOverError."""
        state = RecordDict() if self._observer.context is None else self._observer.context.state
        try:
            self.supervisor.shown({**records, observer.MODEL_KEY: state.get(observer.MODEL_KEY)})
        except mailbox.TrainingOverError:
            state.pop(observer.MODEL_KEY, None)  # it would be stored as the model of the finished rounds
            raise

    def notes(self) -> list[str]:
        """Return sentences about what masks have changed, for the end of the training."""
        if not self._members:
            return []
        causes = collections.defaultdict(list)
        for node, capability in zip(self._member_nodes, self._capabilities, strict=True):
            if capability in _WHY_NO_OWN_ARRAYS:
                causes[_WHY_NO_OWN_ARRAYS[capability]].append(self._clusters[node])
        limits = [
            f"At {api_sentences.listed(sorted(clusters), 3)}, any arrays beside the model or in replies to "
            f"queries stay at the edge, because {cause}."
            for cause, clusters in causes.items()
        ]
        if self._pooled_replies:
            limits.append("The hub has read the metrics only as a mean over all clusters.")
        return [*self.supervisor.notes(), *self._rounding.notes(), *limits]

    def _build_phase(self, messages: Iterable[Message]) -> grid.Phase | None:
        phase = super()._build_phase(messages)
        if not self._one_round.locked():  # the app has accepted the last replies
            self._attempt = None
        if phase is not None and phase.sent[0][0].has_content():
            self.check_result(dict(phase.sent[0][0].content))
        return phase

    def _list_nodes(self) -> list[entries.Node]:
        nodes = super()._list_nodes()
        for stranger in {node.node for node in nodes} - {*self._member_nodes, *self._strangers}:
            self._strangers.add(stranger)
            why = (
                "its gate was not there when the members of secure aggregation were fixed; "
                "raise spec.clusters.minimum, so that the next training waits for it"
            )
            self._driver.report_fault(stranger, 0, reasons.ClusterReason.NOT_A_MEMBER, why)
        return [node for node in nodes if node.node in self._member_nodes]

    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]:
        batch = list(messages)
        if any(events.kind_of(message.metadata.message_type) is events.Kind.TRAIN for message in batch):
            strategies.refuse_messages("The ServerApp fetches updates one by one")
        return super()._push_without_waiting(batch)

    def _exchange(self, phase: grid.Phase, timeout: float | None) -> list[Message]:
        headers = [outgoing.header for _, outgoing in phase.sent]
        if phase.kind is events.Kind.TRAIN:
            plan = self._plan_training(headers)
        elif phase.kinds == {events.Kind.EVALUATE} and self._may_sum_metrics(headers):
            plan = None
        elif phase.kinds != {events.Kind.QUERY} or (plan := self._plan_query(headers)) is None:
            return super()._exchange(phase, timeout)  # a gate tells the app if it must withhold arrays
        if plan is not None:
            for header in headers:
                messages.attach(header, plan)
        with self._one_round:
            attempt = self._attempt = _Attempt(phase.number, timeout)
            try:
                replies = self._run_attempt(phase, attempt)
            except messages.StepRefusedError as refusal:
                if phase.kind is not events.Kind.EVALUATE:
                    self._give_up(attempt, str(refusal))
                for header in headers:  # lost metrics must not cost the model, for which the budget is spent
                    attempt.fail(header.destination_node_id, f"its metrics stay masked, because {refusal}")
                replies = _sort_by_node(self._build_errors(phase, attempt, []))
            if sum(not reply.has_error() for reply in replies) == len(phase.sent):
                self._attempt = None
            return replies

    def _report_evaluations(self, replies: Iterable[Message]) -> None:
        """A mean over all members must not appear as one cluster's result."""
        super()._report_evaluations(
            reply for reply in replies if reply.metadata.reply_to_message_id not in self._pooled_replies
        )

    def _assign_ids(self, phase: grid.Phase, *, waits: bool) -> replay.Batch:
        batch = super()._assign_ids(phase, waits=waits)
        if (attempt := self._attempt) is not None and attempt.thread == threading.get_ident():
            attempt.add_batch(batch.pushed.batch_id)
        return batch

    def _find_common_capability(self, headers: Sequence[pb.MessageHeader]) -> messages.Capability:
        """Return what the gates of all of these messages can do."""
        capabilities = dict(zip(self._member_nodes, self._capabilities, strict=True))
        return min(
            capabilities.get(header.destination_node_id, messages.Capability.UNKNOWN) for header in headers
        )

    def _plan_training(self, headers: Sequence[pb.MessageHeader]) -> messages.Plan | None:
        """A message without floats asks for counts, unless Flower's own code will average the replies."""
        capability = self._find_common_capability(headers)
        types = (
            npy.dtype_of(entry.dtype) for record in headers[0].records for entry in record.arrays.entries
        )
        has_model = self._has_flowers_aggregation or any(
            dtype is None or dtype.kind == "f" for dtype in types
        )
        if capability < (messages.Capability.OWN_ARRAYS if has_model else messages.Capability.SUMS):
            return None
        return messages.Plan(has_model=has_model, has_own_arrays=capability is messages.Capability.OWN_ARRAYS)

    def _plan_query(self, headers: Sequence[pb.MessageHeader]) -> messages.Plan | None:
        """Return None if the replies cannot be summed."""
        if (
            not _is_summable(headers)
            or self._find_common_capability(headers) < messages.Capability.OWN_ARRAYS
        ):
            return None
        return messages.Plan(has_model=False, has_own_arrays=True)

    def _may_sum_metrics(self, headers: Sequence[pb.MessageHeader]) -> bool:
        are_members = all(header.destination_node_id in self._member_nodes for header in headers)
        return self._agreement.is_unanimous and are_members and _is_summable(headers)

    def _run_attempt(self, phase: grid.Phase, attempt: _Attempt) -> list[Message]:
        # 1. Gates make their keys for this round.
        invitation = self._build_invitation(phase)
        offered = self._ask(
            attempt, dict.fromkeys(invitation.invited, invitation), messages.Offered, self._is_valid_offer
        )
        trains = phase.kind is events.Kind.TRAIN
        if phase.kind is events.Kind.EVALUATE and not (
            offered and shared_noise.can_sum_metrics(_agree(offered))
        ):
            return super()._exchange(phase, attempt.timeout)  # each gate adds the full noise
        if not trains and len(offered) < gate_terms.MINIMUM_MEMBERS:  # a query may ask for metrics only
            for _, outgoing in phase.sent:
                del outgoing.header.records[-1]  # the plan
            return super()._exchange(phase, attempt.timeout)
        for message, _ in phase.sent:  # an error reply needs an id in the form of `History.batch`
            flower_messages.set_message_id(message, f"unsent-{phase.number}-{message.metadata.dst_node_id:x}")
        self._record_absent(phase, attempt)
        if len(offered) < gate_terms.MINIMUM_MEMBERS:
            raise messages.StepRefusedError(
                f"it needs {gate_terms.MINIMUM_MEMBERS} clusters, and has {len(offered)}"
            )
        current = _agree(offered)
        if trains:
            self._progress.noise_sharing = self._agreement.explain(current)

        # 2. Clients train, by the rules of every round.
        attempt.step = masked_attempts.Step.UPDATES
        nodes = {self._member_nodes[member] for member in offered}
        sent = [pair for pair in phase.sent if pair[0].metadata.dst_node_id in nodes]
        for _, outgoing in sent:
            messages.attach(outgoing.header, current.view)
        received = super()._exchange(dataclasses.replace(phase, sent=sent), attempt.timeout)
        readable = self._read_updates(attempt, current, sent[0][1], received)
        if not any(update.layout for update in readable.values()) and (readable or not trains):
            replies = [updates.with_arrays(update.reply, {}) for update in readable.values()]
            return _sort_by_node(
                [*replies, *self._build_errors(phase, attempt, received)]
            )  # there is nothing to unmask
        arrived = self._select_summable(attempt, current, readable)
        errors = self._build_errors(phase, attempt, received)
        if not arrived:
            raise messages.StepRefusedError("too few updates of members that know each other have arrived")
        if trains and len(arrived) < len(phase.sent) and not self._history.is_replaying:
            for node in nodes - {self._member_nodes[member] for member in arrived}:
                attempt.fail(node, _NO_REPLY)
            failures = [(node, why) for node, (_, why) in attempt.failures.items()]
            self._driver.check_round(phase.number, len(arrived), failures)

        # 3. Gates help to remove the masks, and the sum is divided once.
        masks = self._recover_masks(attempt, current, offered, arrived)
        divisor = sum(current.grid.divisors[member] for member in arrived)
        replies = [update.reply for update in arrived.values()]
        if current.grid.metrics:
            metrics = shared_noise.unmask_metrics(list(arrived.values()), masks, current.grid, divisor)
            self._progress.recorder.pooled(phase.number, phase.kind.value, metrics)
            self._pooled_replies = frozenset(reply.metadata.reply_to_message_id for reply in replies)
            return _sort_by_node([*(shared_noise.add_metrics(reply, metrics) for reply in replies), *errors])
        combined = updates.combined(
            list(arrived.values()), masks, divisor, self._spool_directory, self._rounding.see
        )
        self._rounding.end_batch(len(arrived), divisor)
        are_plain = outbox.number_of(sent[0][1].header.message_id) <= self._plain_ids
        app_replies = self.supervisor.replies(replies, combined, are_plain=are_plain, number=phase.number)
        return _sort_by_node([*app_replies, *errors])

    def _recover_masks(
        self,
        attempt: _Attempt,
        current: rules.Round,
        offered: Mapping[int, messages.Offered],
        arrived: Mapping[int, updates.Update],
    ) -> Sequence[ring.Mask]:
        """Return the masks that cancel those in the sum of the arrived updates. Raises: StepRefusedError."""
        # 1. Gates sign who arrived. Those without a reply may hang, so they are asked only if needed.
        attempt.step = masked_attempts.Step.SIGNATURES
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
            raise messages.StepRefusedError(
                f"{len(signatures)} gates have signed, {len(signatures) + lacking} must"
            )

        # 2. Gates reveal their shares.
        attempt.step = masked_attempts.Step.SHARES
        requests = {holder: unmasking.request(holder, arrivals, signatures, offered) for holder in signatures}
        shares = self._ask(attempt, requests, messages.Shares)
        # A retry can ask a silent gate again, but a gate that has refused would refuse again.
        silent = {
            holder
            for holder in requests.keys() - shares.keys()
            if attempt.failures[self._member_nodes[holder]][0] in _OF_THE_HUB
        }
        attempt.is_final = not silent or current.shortfall(arrived, silent | shares.keys()) > 0
        masks = unmasking.opposite_masks(current, arrived, shares)
        attempt.is_final = True
        return masks

    def _build_invitation(self, phase: grid.Phase) -> messages.Invitation:
        headers = [outgoing.header for _, outgoing in phase.sent]
        if any(record.name == "fitins.parameters" for record in headers[0].records):
            strategies.refuse_messages("The ServerApp uses a workflow of Flower's older API")
        nodes = {header.destination_node_id for header in headers}
        question, *other_questions = {messages.question_of(header) for header in headers}
        if other_questions or len(nodes) < len(headers):
            strategies.refuse_messages("The ServerApp does not send one model and one config to all clusters")
        if len(nodes) < gate_terms.MINIMUM_MEMBERS or not nodes <= set(self._member_nodes):
            raise messages.StepRefusedError(
                f"it needs {gate_terms.MINIMUM_MEMBERS} members, and the ServerApp asked "
                f"{len(nodes & set(self._member_nodes))} of the {len(self._members)} to train"
            )
        invited = tuple(sorted(map(self._member_nodes.index, nodes)))
        sums = self._agreement.choose_sums(phase.kind)
        return messages.Invitation(members=self._members, invited=invited, question=question, sums=sums)

    def _has_signed(self, member: int, digest: bytes, signature: bytes) -> bool:
        return keys.is_signed(self._members[member].gate_key, digest, signature)

    def _is_valid_offer(self, member: int, offered: messages.Offered) -> bool:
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
        for member, reply in self._skip_errors(
            attempt, super()._exchange(phase, attempt.timeout) if requests else ()
        ):
            try:
                if is_valid(member, answer := updates.answer_in(reply, kind)):
                    answers[member], attempt.answers[member] = answer, reply
                else:
                    attempt.fail(self._member_nodes[member], "its gate's signature is invalid")
            except messages.StepRefusedError as refusal:
                attempt.fail(self._member_nodes[member], str(refusal))
        for member in requests.keys() - answers.keys():
            attempt.fail(self._member_nodes[member], _NO_REPLY, error_codes.MESSAGE_EXPIRED)
        return answers

    def _skip_errors(self, attempt: _Attempt, replies: Iterable[Message]) -> Iterable[tuple[int, Message]]:
        """Yield the replies that are no errors, with their members."""
        for reply in replies:
            node = reply.metadata.src_node_id
            if reply.has_error():
                why = (reply.error.reason or "").removeprefix(f"{self._clusters[node]}: ")
                code = reply.error.code if reply.error.code in _OF_THE_HUB else error_codes.REPLY_REFUSED
                attempt.fail(node, why, code)
            else:
                yield self._member_nodes.index(node), reply

    def _read_updates(
        self, attempt: _Attempt, current: rules.Round, sent: codec.OutgoingMessage, received: list[Message]
    ) -> dict[int, updates.Update]:
        readable = {}
        for member, reply in self._skip_errors(attempt, received):
            try:
                readable[member] = updates.read(reply, sent, current, self._members[member].gate_key)
            except messages.StepRefusedError as refusal:
                self._refuse(attempt, member, str(refusal))
        return readable

    def _select_summable(
        self, attempt: _Attempt, current: rules.Round, readable: Mapping[int, updates.Update]
    ) -> dict[int, updates.Update]:
        """Return the updates that have the most common arrays and hide each other."""
        layouts = collections.Counter(update.layout for update in readable.values())
        common = max(layouts, key=layouts.__getitem__, default=None)
        if current.grid.metrics:  # a member that sends none has no part in the sum
            common = max(layouts, key=len, default=None)
        alike = {member for member, update in readable.items() if update.layout == common}
        hidden = current.hidden(alike)
        refusals = dict.fromkeys(readable.keys() - alike, "its arrays differ from those of most others")
        if hidden:
            refusals |= dict.fromkeys(alike - hidden, "too few members that its owner knows have reported")
        for member, why in refusals.items():
            self._refuse(attempt, member, why)
        return {member: readable[member] for member in sorted(hidden)}

    def _refuse(self, attempt: _Attempt, member: int, why: str) -> None:
        attempt.fail(self._member_nodes[member], why)
        self._report_refusal(self._member_nodes[member], attempt.number, why)

    def _build_errors(self, phase: grid.Phase, attempt: _Attempt, received: list[Message]) -> list[Message]:
        """Return an error reply for each cluster that has failed until now."""
        own_errors = {reply.metadata.src_node_id: reply for reply in received if reply.has_error()}
        return [
            own_errors.get(node) or flower_messages.error_reply_to(message.metadata)(*attempt.failures[node])
            for message, _ in phase.sent
            if (node := message.metadata.dst_node_id) in attempt.failures
        ]

    def _record_absent(self, phase: grid.Phase, attempt: _Attempt) -> None:
        """Show in history and status why clusters will not get the message."""
        if self._history.is_replaying:
            return
        recorder = self._progress.recorder
        for reply in self._build_errors(phase, attempt, []):
            node = reply.metadata.src_node_id
            cluster = self._clusters[node]
            recorder.sent(phase.number, phase.kind.value, {cluster: cluster})
            recorder.settled(cluster, reply, None, self._progress.get_bytes(cluster))
            if reply.error.code not in _OF_THE_HUB:
                self._report_refusal(node, phase.number, reply.error.reason or "")

    def _report_refusal(self, node: int, number: int, why: str) -> None:
        if not self._history.is_replaying:
            self._driver.report_fault(node, number, reasons.ClusterReason.UPDATE_REFUSED, why)

    def _give_up(self, attempt: _Attempt, cause: str) -> NoReturn:
        failures = sorted((self._clusters[node], why) for node, (_, why) in attempt.failures.items())
        missing = sentences.list_missing(failures)
        when = f"round {attempt.number}" if attempt.number else "the start"
        self._driver.end(
            reasons.TrainingReason.TOO_FEW_MEMBERS,
            f"Secure aggregation failed at {when}: {cause}{missing}. Train again with more clusters",
        )


def _is_summable(headers: Sequence[pb.MessageHeader]) -> bool:
    """Whether enough clusters get one message each, and all the same."""
    nodes = {header.destination_node_id for header in headers}
    is_one_question = len({messages.question_of(header) for header in headers}) == 1
    return is_one_question and len(headers) == len(nodes) >= gate_terms.MINIMUM_MEMBERS


def _agree(offered: Mapping[int, messages.Offered]) -> rules.Round:
    return rules.Round(messages.View(offers=tuple(answer.offer for answer in offered.values())))


def _sort_by_node(replies: Iterable[Message]) -> list[Message]:
    return sorted(replies, key=lambda reply: reply.metadata.src_node_id)
