"""The lifecycle of an assignment at the agent. Pure.

`handle(now, *events)` takes what has happened and returns instructions. The caller carries them out and
passes each outcome back as an event. The hub sends its complete list of assignments at each change, so a lost
message has no effect. `now` is in seconds of a monotonic clock.

1. `states` has the states and their transitions, and `entries` has all that is known about one assignment.
2. `machine` follows the transitions, with the rules of `restarts` and `idling`. It produces tasks and
   `outcomes`.
3. `hub_view` decides what the hub learns of them, and `wording` puts that into sentences.
4. Under a rule with `release`, the hub's view is a function of `public_facts` alone.

The hub keeps each failed training in its list, so that a user can retry it. Such an assignment becomes
*dormant* with `rest`, and costs nothing until the hub changes it, its state expires, or it is woken.
"""

from __future__ import annotations

from edge_agent.agent import events, instructions
from edge_agent.agent.lifecycle import hub_view, idling, machine, wording
from edge_agent.agent.lifecycle.entries import Assignment
from edge_agent.agent.lifecycle.restarts import FORGIVEN_DISRUPTIONS, STABLE_SECONDS
from edge_agent.agent.lifecycle.states import TRANSITIONS, Preparing, Restarting, State, Trigger
from federation.wire.messages import assignments

__all__ = [
    "FORGIVEN_DISRUPTIONS",
    "STABLE_SECONDS",
    "TRANSITIONS",
    "AssignmentStateMachine",
    "State",
    "Trigger",
]

_USING_DATA = (State.RUNNING, State.STOPPING)


class AssignmentStateMachine:
    """The agent's assignments and their states.

    Invariant: repeating AssignmentsReceived or Decided returns no further instructions.
    """

    def __init__(self) -> None:
        self._instructions: list[instructions.Instruction] = []
        self._hub_view = hub_view.HubView(self._instructions.append)
        self._machine = machine.Machine(
            self._instructions.append, self._hub_view.on_outcome, self._hub_view.on_settled
        )
        self._entries = self._machine.entries
        self._active = self._machine.active

    def handle(self, now: float, *happened: events.Event) -> list[instructions.Instruction]:
        """Process events in order, and return the instructions in order."""
        self._instructions.clear()
        self._machine.handle(now, happened)
        return list(self._instructions)

    def rest(self) -> list[instructions.Instruction]:
        """Make failed assignments dormant. Call it after their decisions have taken effect."""
        self._instructions.clear()
        self._machine.rest()
        return list(self._instructions)

    def wake(self, uid: str) -> None:
        """Have a dormant assignment decided again."""
        self._machine.wake(uid)

    def wake_all(self) -> None:
        for uid in self._entries:
            self._machine.wake(uid)

    def states(self) -> dict[str, State]:
        """Return the state of each assignment that is not dormant, by uid."""
        return {uid: entry.state for uid, entry in self._active.items()}

    def is_filtered(self, uid: str) -> bool:
        """Whether the client runs under a `release`. An unknown one counts as filtered."""
        return uid not in self._entries or self._entries[uid].is_filtered

    def sends_output(self, uid: str) -> bool:
        """Whether the hub may get lines of the client's log."""
        return uid in self._entries and self._entries[uid].sends_output

    def runs_copies(self, uid: str) -> bool:
        """Whether the client's last start was on a private dataset."""
        return uid in self._entries and self._entries[uid].history.runs_copies

    def appears_running(self, uid: str) -> bool:
        """Whether the client's route is open. That of a concealed client does not close when it ends."""
        return hub_view.is_route_open(self._entries[uid])

    def assignments(self) -> tuple[assignments.Checked, ...]:
        """Return the assignments for which a policy decision is needed, ordered by uid."""
        return tuple(entry.in_force for _, entry in sorted(self._active.items()) if entry.is_assigned)

    def list_assigned(self) -> list[Assignment]:
        """Return all that the hub asks for, including the dormant assignments."""
        return [entry.assignment for entry in self._entries.values() if entry.is_assigned]

    def has_client(self, name: str) -> bool:
        """Whether a workload of this name belongs to an assignment, including one that is ending."""
        return name in self._machine.client_names

    def is_using_data(self, assignment: Assignment) -> bool:
        """Whether `list_using_data` has this assignment."""
        entry = self._active.get(assignment.uid)
        return entry is not None and entry.state in _USING_DATA and entry.in_force == assignment

    def list_using_data(self, *, with_idle: bool = False) -> tuple[Assignment, ...]:
        """Return the assignments whose clients may have the dataset open, ordered by uid.

        with_idle: Also those whose clients are only stopped until their next message.
        """
        return tuple(
            entry.in_force
            for _, entry in sorted(self._active.items())
            if entry.state in _USING_DATA or (with_idle and entry.stands_by)
        )

    def list_idling(self, now: float) -> list[tuple[Assignment, str, idling.Times]]:
        """Return each client that is to stop when idle, with a sentence and its times, for the owner."""
        return [
            (entry.assignment, wording.describe_idling(entry, for_owner=True)[1], entry.idle.measure(now))
            for _, entry in sorted(self._active.items())
            if entry.assignment.idle_seconds and entry.assignment.evaluates is None and entry.history.has_run
        ]

    def list_datasets_of_stopping_clients(self) -> set[str]:
        return {entry.assignment.dataset for entry in self._active.values() if entry.state is State.STOPPING}

    def reports(self) -> tuple[instructions.Report, ...]:
        """Return the last report of each assignment that has not failed, for a new session with the hub."""
        return self._hub_view.list_reports()

    def due_at(self) -> float | None:
        """Return when to call `handle` next if nothing happens; None if no timer is running."""
        stages = (entry.stage for entry in self._active.values())
        due = [s.due_at for s in stages if isinstance(s, Preparing | Restarting) and s.due_at is not None]
        return min(due, default=None)
