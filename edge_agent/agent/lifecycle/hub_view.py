"""Decides what the hub learns about an assignment: through reports, and through its route at the gate.

For a concealed client, both come from `public_facts`, which gets only `Entry.public_facts`. The remaining
code concerns clients whose state the hub may know.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable

from edge_agent.agent import events, instructions
from edge_agent.agent.lifecycle import outcomes, public_facts, wording
from edge_agent.agent.lifecycle.entries import Entry
from edge_agent.agent.lifecycle.outcomes import Step
from edge_agent.agent.lifecycle.states import Phase, State
from edge_agent.policy import decision
from federation.api.statuses.reasons import ClusterReason
from federation.policy import rule_losses
from federation.wire.messages.assignment_states import AssignmentState


@dataclasses.dataclass(slots=True)
class _Sent:
    """The last report of an assignment.

    shows_hold: a hold of the gate has replaced "running".
    is_withheld: its training has failed, so new sessions do not get it. The hub needs it only for a retry.
    """

    report: instructions.Report
    shows_hold: bool = False
    is_withheld: bool = False


class HubView:
    """Turns outcomes into reports, and passes each report that says something new to `send`."""

    def __init__(self, send: Callable[[instructions.Report], None]) -> None:
        self._send = send
        self._sent: dict[str, _Sent] = {}

    def list_reports(self) -> tuple[instructions.Report, ...]:
        return tuple(sent.report for _, sent in sorted(self._sent.items()) if not sent.is_withheld)

    def on_outcome(self, entry: Entry, outcome: outcomes.Outcome) -> None:
        if isinstance(outcome, events.GateHolds):
            self._on_gate_hold(entry, outcome)
            return
        if (sent := self._sent.get(entry.assignment.uid)) and sent.shows_hold:
            if outcome is Step.CLIENT_CONNECTED:
                return
            sent.shows_hold = outcome is not Step.CLIENT_REQUESTED
        self._report(entry, outcome)

    def on_settled(self, entry: Entry) -> None:
        if entry.is_concealed:
            self._publish(entry, public_facts.build_report(entry.public_facts))
        else:
            self._publish(entry, _build_idling_report(entry))
        sent = self._sent.get(entry.assignment.uid)
        if sent is not None and (report := _add_terms(sent.report, entry)) != sent.report:
            sent.report = report
            if not sent.is_withheld:
                self._send(sent.report)
        if entry.state is State.GONE:
            self._sent.pop(entry.assignment.uid, None)
        elif (sent := self._sent.get(entry.assignment.uid)) is not None:
            if sent.is_withheld and not entry.assignment.failed:
                self._send(sent.report)
            sent.is_withheld = entry.assignment.failed

    def _on_gate_hold(self, entry: Entry, hold: events.GateHolds) -> None:
        """Report the gate's hold in place of "running". Any other report says more, and stays."""
        sent = self._sent.get(hold.uid)
        if entry.state is not State.RUNNING or sent is None:
            return
        if hold.reason and (sent.shows_hold or sent.report.state is AssignmentState.RUNNING):
            self._report(entry, hold)
            self._sent[hold.uid].shows_hold = True
        elif sent.shows_hold:
            self._report(entry, Step.CLIENT_RUNNING)

    def _report(self, entry: Entry, outcome: outcomes.Outcome) -> None:
        """Report an outcome, unless `on_settled` speaks for the client."""
        if entry.is_concealed:
            if outcome is Step.WITHDRAWN:  # the report precedes the removal of the assignment's files
                self._publish(entry, public_facts.build_report(entry.public_facts))
        elif not entry.stands_by:
            report = wording.describe_outcome(entry.assignment, outcome)
            is_exit = isinstance(outcome, outcomes.ClientCrashed)
            self._publish(
                entry, report if is_exit else wording.add_last_exit(report, entry.history.last_exit)
            )

    def _publish(self, entry: Entry, report: instructions.Report | None) -> None:
        if report is None:
            return
        report = _add_terms(report, entry)
        sent = self._sent.get(report.uid)
        if sent is None or sent.report != report:
            self._sent[report.uid] = _Sent(report)
            self._send(report)


def _add_terms(report: instructions.Report, entry: Entry) -> instructions.Report:
    """They follow from the rule and the hub's messages alone, so a concealed client has no part in them."""
    if not isinstance(entry.decision, decision.Allowed):
        return dataclasses.replace(report, losses=(), withheld_metrics=(), remaining_replies=None)
    needs = rule_losses.read_needs(entry.assignment)
    return dataclasses.replace(
        report,
        losses=entry.decision.list_losses(needs),
        withheld_metrics=entry.decision.list_withheld_metrics(needs),
        remaining_replies=entry.decision.remaining_replies,
    )


def is_route_open(entry: Entry) -> bool:
    """Whether the gate connects to the aggregator for this assignment."""
    if entry.is_concealed:
        return public_facts.is_route_open(entry.public_facts)
    if entry.stands_by:
        return True
    if entry.idle_seconds and entry.wait is not None:
        return False  # otherwise a client that cannot start would count as stopped
    return entry.phase in (Phase.STARTING, Phase.STARTED)


def _build_idling_report(entry: Entry) -> instructions.Report | None:
    """Return the report about a client that participates with an idle time; None if another one applies."""
    if entry.hold is not None and entry.hold.reason:
        return public_facts.report_gate_hold(entry.hold) if entry.stands_by else None
    if not entry.assignment.idle_seconds or not (entry.stands_by or entry.phase is Phase.STARTED):
        return None
    if entry.wait is not None and entry.wait.reason == ClusterReason.WAITING_FOR_QUOTA:
        # With this reason, a round that needs the client waits without a limit. The route stays open.
        report = wording.describe_outcome(entry.assignment, entry.wait)
    else:
        reason, message = wording.describe_idling(entry)
        report = instructions.Report(entry.assignment.uid, AssignmentState.RUNNING, reason, message)
    return wording.add_last_exit(report, entry.history.last_exit)
