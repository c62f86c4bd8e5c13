"""Follows in which rounds each member has trained, for the model card and the last message. Pure.

A member is a node that the app has seen in its list. A resumed app sees its lists and replies again, and a
snapshot has this state, so the result does not depend on restarts.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping
from typing import Any

from federation.api import sentences
from federation.models import cards

_NAMED_CLUSTERS = 5


@dataclasses.dataclass
class _Member:
    """Rounds count if they have used an update of the cluster. previous_round: the one before the last."""

    cluster: str
    is_late: bool
    first_round: int = 0
    previous_round: int = 0
    last_round: int = 0
    rounds: int = 0


class Attendance:
    """The members of one training, by node id."""

    def __init__(self) -> None:
        self._members: dict[int, _Member] = {}
        self._listed: Collection[int] = ()
        self._last_round = 0
        """The last round with an update of any member."""
        self._is_complete = True
        """False after a snapshot of a release that did not record this."""

    @property
    def member_count(self) -> int:
        return len(self._members)

    @property
    def has_late_members(self) -> bool:
        return any(member.is_late for member in self._members.values())

    def get_cluster(self, node: int) -> str:
        return self._members[node].cluster if node in self._members else f"node {node}"

    def note_list(self, clusters: Mapping[int, str]) -> None:
        """The app has received this list of nodes."""
        self._listed = clusters.keys()
        for node in clusters.keys() - self._members.keys():
            self._members[node] = _Member(clusters[node], is_late=self._last_round > 0)

    def note_update(self, node: int, number: int) -> None:
        member = self._members.get(node)
        if member is None or number <= member.last_round:
            return
        member.first_round = member.first_round or number
        member.previous_round, member.last_round = member.last_round, number
        member.rounds += 1
        self._last_round = max(self._last_round, number)

    def retract_update(self, node: int, number: int) -> None:
        """A strategy cannot use the update that was noted last."""
        member = self._members.get(node)
        if member is not None and member.previous_round < member.last_round == number:
            member.last_round = member.previous_round
            member.rounds -= 1
            member.first_round = member.first_round if member.rounds else 0

    def to_card(self) -> dict[str, cards.Member]:
        if not self._is_complete:
            return {}
        members = {}
        for member in sorted(self._members.values(), key=lambda member: member.cluster):
            entry = members[member.cluster] = cards.Member(rounds=member.rounds)
            if member.rounds:
                entry.update({"first_round": member.first_round, "last_round": member.last_round})
        return members

    def describe(self, *, selected: Collection[str] | None, absent: Collection[str]) -> list[str]:
        """Return a sentence about the members that have joined late or left early; none if there are none.

        Args:
            selected: The clusters that the hub still selects; None if it has not said so.
            absent: The clusters whose clients are gone.
        """
        changes = []
        for node, member in sorted(self._members.items(), key=lambda item: item[1].cluster):
            clauses = []
            if member.is_late:
                clauses.append(f"joined in round {member.first_round}" if member.rounds else "joined late")
            is_removed = selected is not None and member.cluster not in selected
            has_gone = is_removed or node not in self._listed or member.cluster in absent
            if has_gone and member.last_round < self._last_round:
                when = f"after round {member.last_round}" if member.rounds else "without having trained"
                clauses.append(f"was removed on purpose {when}" if is_removed else f"left {when}")
            if clauses:
                changes.append(f"{member.cluster} {' and '.join(clauses)}")
        if not changes or not self._is_complete:
            return []
        return [f"The members have changed: {sentences.listed(changes, _NAMED_CLUSTERS)}."]

    def export_state(self) -> dict[str, Any]:
        members = [[node, *dataclasses.astuple(member)] for node, member in self._members.items()]
        return {"members": members, "listed": list(self._listed), "complete": self._is_complete}

    def restore(self, saved: Mapping[str, Any] | None) -> None:
        if saved is None:
            self._is_complete = False
            return
        self._members = {node: _Member(*fields) for node, *fields in saved["members"]}
        self._listed, self._is_complete = set(saved["listed"]), saved["complete"]
        self._last_round = max((member.last_round for member in self._members.values()), default=0)
