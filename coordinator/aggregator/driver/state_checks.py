"""Notices clients whose state does not fit the journal, for example after a volume restore."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from coordinator.aggregator import progress_collector, state_losses
from coordinator.aggregator.driver import (
    client_links,
    payloads,
)
from coordinator.aggregator.rounds import machine as rounds
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import state_marks

log = logs.get_logger(__name__)


class StateChecks:
    """Reports each misfit in the status. `state_losses` has the rules."""

    def __init__(
        self,
        links: client_links.ClientLinks,
        machine: rounds.RoundMachine,
        progress: progress_collector.Collector,
        fatal_kinds: frozenset[state_losses.Kind],
    ) -> None:
        self._fatal_kinds = fatal_kinds
        self._links, self._machine, self._progress = links, machine, progress
        self._resent_ids: dict[int, list[str]] = {}
        """The messages that an earlier process has sent to each node, until the node connects."""
        self._nodes_ahead: set[int] = set()
        """The nodes that were reported as ahead of the journal."""

    @property
    def stops_at_loss(self) -> bool:
        return state_losses.Kind.LOST in self._fatal_kinds

    def publish(self) -> None:
        """Give the status and the model's card what the ledger knows."""
        ledger = self._links.ledger
        self._progress.set_state_losses(ledger.losses())
        self._progress.reset_variables = ledger.list_reset_variables()
        self._progress.evaluated_with_state = ledger.list_evaluated_with_state()
        self._progress.filtered_nodes = ledger.list_filtered_nodes()

    def note_reset_variables(self, node: int, names: Iterable[str]) -> None:
        if self._links.ledger.note_reset_variables(node, self._machine.cluster(node), names):
            self.publish()

    def note_resent(self, pushes: Iterable[payloads.Push]) -> None:
        for push in pushes:
            self._resent_ids.setdefault(push.node, []).append(push.message_id)

    def check_hello(self, node: int, last_settled: str, is_open: Callable[[str], bool]) -> None:
        """Give new wire ids to open messages that the client has answered before, and would now ignore."""
        ledger = self._links.ledger
        is_ahead = ledger.is_ahead(last_settled)
        answered_ids = [
            message_id
            for message_id in self._resent_ids.pop(node, ())
            if is_open(message_id) and (is_ahead or ledger.wire_id(message_id, node) == last_settled)
        ]
        for message_id in answered_ids:
            ledger.renew(message_id, node)
        if answered_ids or is_ahead:
            self._report_lost_work(node)

    def check_reply(self, node: int, header: pb.MessageHeader) -> None:
        """Compare the state from which a client has answered with that of its earlier replies."""
        ledger = self._links.ledger
        if ledger.is_ahead(header.reply_to_message_id):
            self._report_lost_work(node)
        for part, kind in ledger.note_marks(node, header.reply_to_message_id, header.state_marks):
            self._report_loss(node, part, kind)
        had_state = any(mark.part == state_marks.STATE and mark.before for mark in header.state_marks)
        is_evaluation = header.message_type.partition(".")[0] == "evaluate" and not header.HasField("error")
        # Errors and the steps of secure aggregation list no filters, even if the gate has some.
        if (header.filters or is_evaluation) and ledger.note_filters(node, header.filters):
            self.publish()
        if (
            had_state
            and is_evaluation
            and ledger.note_evaluation_with_state(node, self._machine.cluster(node))
        ):
            self.publish()

    def note_script_loss(self, node: int) -> None:
        """Keep a loss that ends the training, because a restarted client may not report it again."""
        if self._fatal_kinds and not self.describe_failure():
            self._report_loss(node, state_losses.SCRIPT, state_losses.Kind.LOST)

    def describe_failure(self) -> str:
        """Return why the training must not go on with the state of its clients; empty if it may."""
        return state_losses.describe_failure(self._progress.state_losses, self._fatal_kinds)

    def _report_lost_work(self, node: int) -> None:
        if node not in self._nodes_ahead:
            self._nodes_ahead.add(node)
            self._report_loss(node, state_losses.JOURNAL, state_losses.Kind.OLDER)

    def _report_loss(self, node: int, part: str, kind: state_losses.Kind) -> None:
        loss = state_losses.Loss(self._machine.round, part, kind, self._machine.cluster(node))
        log.warning("state out of step", cluster=loss.cluster, detail=state_losses.describe([loss]))
        self._links.ledger.note_loss(node, loss)
        self.publish()
