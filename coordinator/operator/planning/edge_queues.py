"""The queue of each edge cluster: which trainings are asked, and which get its slots. Pure.

A cluster has `spec.maximumTrainings` slots. A team is a namespace. The rules are:

1. A training takes slots only while it may run. One that waits for an owner, or is suspended, has none.
   One whose aggregator cannot work has none either, unless it has begun and no other training waits for them.
   Its clients would end for nothing, and might lose their state.
2. A training starts with all the slots that it needs, or takes none. So no two trainings each hold a slot
   that the other needs. An app may turn out to need more clusters than spec.clusters.minimum. Then the
   training gives its slots back, and waits for that many.
3. A free slot goes to the team that holds the fewest there, then to the team whose last turn is longest ago,
   and within a team to the oldest training.
4. If it is a training's turn and another cluster is still full, the free slot is reserved for it until it
   starts. Otherwise small trainings could overtake it for ever. A cluster reserves at most one slot per team.
5. Two trainings may each have a slot reserved that the other needs. So a training may start with the slots
   that are reserved for trainings whose turn came later.
6. Only the oldest `spec.maximumWaitingPerTeam` waiting trainings of a team are asked, and those that have
   begun. So only they reach the owner. All clusters use the same order, so a team's first training is asked
   everywhere.

Only asked trainings are compared. So the cost of a change does not depend on how many wait behind them.
"""

from __future__ import annotations

import bisect
import collections
import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from coordinator.operator.planning import snapshot
from federation.api import cluster as cluster_api
from federation.api import sentences

_NAMED_TRAININGS = 3
"""How many trainings a message names."""


@dataclasses.dataclass(frozen=True)
class Demand:
    """What one training needs of the clusters' slots.

    placed_clusters: the clusters that would take part, or whose owners it waits for.
    runnable_clusters: the clusters in which it could run a client now, the preferred ones first. Empty while
        it cannot run at all.
    available: those of `runnable_clusters` that count for `minimum`. The others are disconnected.
    awaited, awaited_minimum: the clusters that a paused round has asked, and how many of them it needs.
    is_running: its aggregator runs rounds, so it takes each slot that it can get.
    has_begun: clients may have saved state, which an edge deletes if it is no longer asked.
    is_stalled: its aggregator cannot work, so it takes no slot.
    app_minimum: its app waits now, and needs at least this many clusters; 0 if it does not wait.
    """

    team: str
    name: str
    created_at: float
    placed_clusters: frozenset[str]
    runnable_clusters: tuple[str, ...] = ()
    available: frozenset[str] = frozenset()
    minimum: int = 1
    maximum: int = 1
    awaited: frozenset[str] = frozenset()
    awaited_minimum: int = 0
    is_running: bool = False
    has_begun: bool = False
    is_stalled: bool = False
    app_minimum: int = 0

    def can_run_on(self, clusters: Iterable[str]) -> bool:
        usable = self.available.intersection(clusters)
        has_enough = len(usable) >= self.minimum and len(usable & self.awaited) >= self.awaited_minimum
        return not self.is_stalled and (self.is_running or has_enough)

    def best_of(self, clusters: Collection[str]) -> list[str]:
        """Return those of these clusters that it wants, the most useful ones first."""
        candidates = [name for name in self.runnable_clusters if name in clusters]
        return sorted(candidates, key=lambda name: (name not in self.available, name not in self.awaited))

    @property
    def age(self) -> tuple[float, str, str]:
        """Sorts the oldest first. Kubernetes records whole seconds, so names decide within a second."""
        return self.created_at, self.team, self.name


_Position = tuple[bool, float, str, str]
"""Sorts the waiting trainings of a team: whether it is stalled, its creation, its name, its uid."""


@dataclasses.dataclass
class _Edge:
    """One cluster's queue.

    waiting: by team, the trainings without a slot here, sorted.
    begun: by team, those of them that have begun.
    served_at: by team, when it last got a slot here, in Unix seconds.
    reserved_for: the trainings for which a free slot is reserved.
    """

    slots: int = cluster_api.DEFAULT_MAXIMUM_TRAININGS
    asked_per_team: int = cluster_api.DEFAULT_MAXIMUM_WAITING
    holders: set[str] = dataclasses.field(default_factory=set)
    waiting: dict[str, list[_Position]] = dataclasses.field(default_factory=dict)
    begun: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    served_at: dict[str, float] = dataclasses.field(default_factory=dict)
    reserved_for: set[str] = dataclasses.field(default_factory=set)

    @property
    def free_slots(self) -> int:
        return self.slots - len(self.holders) - len(self.reserved_for)

    def asked_trainings(self, team: str) -> set[str]:
        """Return the uids of a team's waiting trainings that the cluster is asked about."""
        first = {position[-1] for position in self.waiting.get(team, [])[: self.asked_per_team]}
        return first.union(self.begun.get(team, ()))

    def add(self, team: str, position: _Position, *, has_begun: bool) -> None:
        bisect.insort(self.waiting.setdefault(team, []), position)
        if has_begun:
            self.begun.setdefault(team, set()).add(position[-1])

    def remove(self, team: str, position: _Position) -> None:
        del self.waiting[team][bisect.bisect_left(self.waiting[team], position)]
        self.begun.get(team, set()).discard(position[-1])
        if not self.waiting[team]:
            del self.waiting[team]
            self.begun.pop(team, None)


@dataclasses.dataclass(frozen=True)
class Changes:
    """The uids of trainings whose slots or waits have changed, and the clusters whose holders have."""

    trainings: frozenset[str] = frozenset()
    clusters: frozenset[str] = frozenset()


class EdgeQueues:
    """The queues of all clusters. Trainings are known by their uids.

    Invariants: after `admit`, no cluster has more holders than slots, and a training that is not running
    holds either enough slots to start or none. A training that may run starts after a bounded number of
    others.
    """

    def __init__(self) -> None:
        self._edges: collections.defaultdict[str, _Edge] = collections.defaultdict(_Edge)
        self._demands: dict[str, Demand] = {}
        self._held_slots: dict[str, frozenset[str]] = {}
        self._listed: dict[str, tuple[_Position, frozenset[str]]] = {}
        """Where each training is in the clusters' `waiting`."""
        self._contenders: dict[str, set[str]] = {}
        """By cluster, the asked trainings that want one of its slots. A cluster without any is absent."""
        self._waits: dict[str, dict[str, snapshot.SlotWait | None]] = {}
        """By cluster, the wait of each asked training at the last `admit`."""
        self._reservations: dict[str, frozenset[str]] = {}
        """The clusters that reserve a slot for a training. The trainings are in the order of their turns.
        One whose slots an earlier one has used stays at its place.
        """
        self._app_minimums: dict[str, int] = {}
        """How many clusters an app is known to need. A new coordinator learns that again."""
        self._touched: set[str] = set()
        self._changed_trainings: set[str] = set()
        self._changed_clusters: set[str] = set()

    def configure(self, cluster: str, spec: Mapping[str, Any]) -> None:
        """Take the limits from an EdgeCluster's spec."""
        edge = self._edges[cluster]
        edge.slots = int(spec.get("maximumTrainings", cluster_api.DEFAULT_MAXIMUM_TRAININGS))
        edge.asked_per_team = int(spec.get("maximumWaitingPerTeam", cluster_api.DEFAULT_MAXIMUM_WAITING))
        self._touched.add(cluster)

    def restore_slots(self, uid: str, demand: Demand) -> None:
        """Give a training the slots that an earlier coordinator has given it."""
        self._demands[uid] = demand
        self._hold(uid, frozenset(demand.runnable_clusters))

    def restore_turn(self, team: str, clusters: Iterable[str], moment: float) -> None:
        """Note that a team got slots at this time, in Unix seconds."""
        for cluster in clusters:
            served_at = self._edges[cluster].served_at
            served_at[team] = max(served_at.get(team, 0.0), moment)

    def submit(self, uid: str, demand: Demand | None) -> bool:
        """Replace a training's demand; None if it needs nothing. Slots that it cannot use are free at once.

        Return whether `admit` must decide before the training's `waits` are valid.
        """
        if demand is not None:
            demand = self._with_app_minimum(uid, demand)
        if demand == self._demands.get(uid):
            return False
        if demand is None:
            self._hold(uid, frozenset())
            self._list(uid, frozenset())
            self._end_turn(uid)
            self._app_minimums.pop(uid, None)
            del self._demands[uid], self._held_slots[uid], self._listed[uid]
            return False
        self._demands[uid] = demand
        held_slots = self._held_slots.get(uid, frozenset())
        usable = [cluster for cluster in demand.runnable_clusters if cluster in held_slots][: demand.maximum]
        if demand.is_stalled and demand.has_begun:
            self._hold(uid, frozenset(usable))  # until `_evict_stalled`
            self._touched.update(usable)  # another training may wait there already
        else:
            self._keep(uid, usable)
        return bool(self._listed[uid][1])

    def admit(self, now: float) -> Changes:
        """Give free slots to waiting trainings. now: Unix seconds."""
        if self._touched:
            for cluster in sorted(self._touched):
                self._evict_surplus(cluster)
            self._find_contenders()
            # Each grant lets another training of its team be asked.
            while self._grant(now) or self._evict_stalled():
                self._find_contenders()
            self._compare_waits()
        changes = Changes(frozenset(self._changed_trainings), frozenset(self._changed_clusters))
        self._touched, self._changed_trainings, self._changed_clusters = set(), set(), set()
        return changes

    def waits(self, uid: str) -> dict[str, snapshot.SlotWait]:
        """Return why a training may not use clusters that it has asked for, by cluster."""
        _, clusters = self._listed.get(uid, (None, ()))
        waits = {}
        for cluster in clusters:
            waits_of_asked = self._waits.get(cluster, {})
            wait = waits_of_asked[uid] if uid in waits_of_asked else _not_asked(self._edges[cluster])
            if wait is not None:
                waits[cluster] = wait
        return waits

    def held_slots(self, uid: str) -> frozenset[str]:
        """Return the clusters in which a training has a slot."""
        return self._held_slots.get(uid, frozenset())

    def running_by_team(self, cluster: str) -> dict[str, int]:
        """Return how many of a cluster's slots each team holds."""
        return collections.Counter(self._demands[uid].team for uid in self._edges[cluster].holders)

    def _with_app_minimum(self, uid: str, demand: Demand) -> Demand:
        """Raise the minimum to what the app needs, as far as slots can help it."""
        if demand.app_minimum > self._app_minimums.get(uid, 0):
            self._app_minimums[uid] = demand.app_minimum
        needed = min(self._app_minimums.get(uid, 0), len(demand.available), demand.maximum)
        if needed <= demand.minimum:
            return demand
        is_running = demand.is_running and not demand.app_minimum
        return dataclasses.replace(demand, minimum=needed, is_running=is_running)

    def _keep(self, uid: str, clusters: Sequence[str]) -> None:
        """Let a training keep only these slots, or none if they are too few."""
        self._hold(uid, frozenset(clusters if self._demands[uid].can_run_on(clusters) else ()))

    def _hold(self, uid: str, clusters: frozenset[str]) -> None:
        changed = self.held_slots(uid) ^ clusters
        for cluster in changed:
            self._edges[cluster].holders ^= {uid}
        self._held_slots[uid] = clusters
        self._touched |= changed
        self._changed_clusters |= changed
        demand = self._demands[uid]
        # With all the slots that it may use, it needs no substitute for a full cluster.
        substitutes = demand.runnable_clusters if len(clusters) < demand.maximum else ()
        self._list(uid, demand.placed_clusters.union(substitutes) - clusters)

    def _list(self, uid: str, clusters: frozenset[str]) -> None:
        """Let a training wait at exactly these clusters."""
        demand = self._demands[uid]
        position = (demand.is_stalled, demand.created_at, demand.name, uid)
        former_position, former_clusters = self._listed.get(uid, (position, frozenset()))
        for cluster in former_clusters:
            self._edges[cluster].remove(demand.team, former_position)
        for cluster in clusters:
            self._edges[cluster].add(demand.team, position, has_begun=demand.has_begun)
        self._listed[uid] = position, clusters
        self._touched |= clusters | former_clusters

    def _reserve(self, uid: str, clusters: Iterable[str]) -> bool:
        """Let exactly these clusters reserve a slot for a training. Return whether that is a change."""
        reserved_clusters = frozenset(clusters)
        changed = self._reservations.get(uid, frozenset()) ^ reserved_clusters
        if not changed:
            return False
        for cluster in changed:
            self._edges[cluster].reserved_for ^= {uid}
        self._touched |= changed
        self._reservations[uid] = reserved_clusters
        return True

    def _end_turn(self, uid: str) -> None:
        self._reserve(uid, ())
        self._reservations.pop(uid, None)

    def _evict_surplus(self, cluster: str) -> None:
        """After the limit was lowered, the team with the most slots gives up that of its newest training."""
        edge = self._edges[cluster]
        while len(edge.holders) > edge.slots:
            counts = self.running_by_team(cluster)
            uid = max(edge.holders, key=lambda uid: (counts[self._demands[uid].team], self._demands[uid].age))
            self._keep(uid, sorted(self._held_slots[uid] - {cluster}))
            self._changed_trainings.add(uid)

    def _evict_stalled(self) -> bool:
        """Take all slots of one stalled training, if another waits for one of them. Return whether so."""
        for cluster, contenders in self._contenders.items():
            edge = self._edges[cluster]
            if edge.free_slots <= 0 and contenders - edge.reserved_for:
                stalled = [uid for uid in edge.holders if self._demands[uid].is_stalled]
                if stalled:
                    uid = max(stalled, key=lambda uid: self._demands[uid].age)
                    self._hold(uid, frozenset())
                    self._changed_trainings.add(uid)
                    return True
        return False

    def _find_contenders(self) -> None:
        for cluster in self._touched:
            edge = self._edges[cluster]
            contenders = {
                uid
                for team in edge.waiting
                for uid in edge.asked_trainings(team)
                if self._wants(uid, cluster)
            }
            if contenders:
                self._contenders[cluster] = contenders
            else:
                self._contenders.pop(cluster, None)

    def _wants(self, uid: str, cluster: str) -> bool:
        demand = self._demands[uid]
        return (
            len(self._held_slots[uid]) < demand.maximum
            and cluster in demand.runnable_clusters
            and not demand.is_stalled
        )

    def _grant(self, now: float) -> bool:
        """Give each training its turn, until one has got or reserved a slot. Return whether one has."""
        self._release_useless_slots()
        if any(self._try_start(uid, (), now) for uid in list(self._reservations)):
            return True
        wishes: dict[str, set[str]] = collections.defaultdict(set)
        for cluster, contenders in self._contenders.items():
            if self._edges[cluster].free_slots > 0:
                for uid in contenders - self._edges[cluster].reserved_for:
                    wishes[uid].add(cluster)
        while wishes:
            uid = min(self._first_of_their_teams(wishes), key=lambda uid: self._rank(uid, wishes[uid]))
            free = wishes.pop(uid)
            if self._try_start(uid, free, now) or self._try_reserve(uid, free):
                return True
        return False

    def _release_useless_slots(self) -> None:
        """Reserve no slot that its training cannot use any more, or that a lower limit has removed."""
        for uid in reversed(list(self._reservations)):
            reachable = self._reachable(uid)
            if self._demands[uid].can_run_on(reachable):
                usable = self._reservations[uid] & reachable
                self._reserve(uid, [name for name in usable if self._edges[name].free_slots >= 0])
            else:
                self._end_turn(uid)

    def _reachable(self, uid: str) -> set[str]:
        """Return the clusters in which a training would get a usable slot if it waited long enough."""
        available = self._demands[uid].available
        return {
            name for name in available if self._edges[name].slots and uid in self._contenders.get(name, ())
        }

    def _first_of_their_teams(self, wishes: Mapping[str, set[str]]) -> list[str]:
        """Return the trainings that want no cluster which an older training of their team wants."""
        wanted_by_older: dict[str, set[str]] = collections.defaultdict(set)
        first = []
        for uid in sorted(wishes, key=lambda uid: self._demands[uid].age):
            clusters = wanted_by_older[self._demands[uid].team]
            if clusters.isdisjoint(wishes[uid]):
                first.append(uid)
            clusters |= wishes[uid]
        return first

    def _rank(self, uid: str, clusters: Iterable[str]) -> tuple[int, float, tuple[float, str, str]]:
        """The lowest rank is next. Only clusters count that have too few slots for all who want one."""
        demand = self._demands[uid]
        held_count, served_at = 0, 0.0
        for cluster in clusters:
            edge = self._edges[cluster]
            if len(self._contenders[cluster]) > edge.slots - len(edge.holders):
                held_count = max(
                    held_count, len(self._of_team(demand.team, edge.holders | edge.reserved_for))
                )
                served_at = max(served_at, edge.served_at.get(demand.team, 0.0))
        return held_count, served_at, demand.age

    def _try_start(self, uid: str, free: Collection[str], now: float) -> bool:
        """Give a training these free and its reserved slots, if it can run then. Return whether it can."""
        demand, held_slots = self._demands[uid], self._held_slots[uid]
        room = demand.maximum - len(held_slots)
        offered = {*free, *self._reservations.get(uid, ())}
        granted = demand.best_of(offered)[:room]
        later = self._later_turns(uid)
        borrowed = demand.best_of(later.keys() - offered)
        while borrowed and not demand.can_run_on([*held_slots, *granted]):
            granted = demand.best_of({*granted, borrowed.pop(0)})[:room]
        if not granted or not demand.can_run_on([*held_slots, *granted]):
            return False
        for name in set(granted) - offered:
            self._reserve(later[name], self._reservations[later[name]] - {name})
        self._end_turn(uid)
        self._hold(uid, held_slots.union(granted))
        self.restore_turn(demand.team, granted, now)
        self._changed_trainings.add(uid)
        return True

    def _later_turns(self, uid: str) -> dict[str, str]:
        """Return by cluster the last training with a reservation there, of those whose turn came later."""
        if uid not in self._reservations:
            return {}
        turns, reachable = list(self._reservations), self._reachable(uid)
        return {
            name: later
            for later in turns[turns.index(uid) + 1 :]
            for name in self._reservations[later] & reachable
        }

    def _try_reserve(self, uid: str, free: Collection[str]) -> bool:
        """Reserve these free slots for a training that cannot start yet. Return whether any is reserved."""
        demand, reachable = self._demands[uid], self._reachable(uid)
        if not demand.can_run_on(reachable):
            return False
        reservable = {name for name in free if not self._of_team(demand.team, self._edges[name].reserved_for)}
        reserved_clusters = demand.best_of(reachable & reservable.union(self._reservations.get(uid, ())))
        return self._reserve(uid, reserved_clusters[: demand.maximum])

    def _of_team(self, team: str, uids: Iterable[str]) -> list[str]:
        return [uid for uid in uids if self._demands[uid].team == team]

    def _compare_waits(self) -> None:
        for cluster in self._touched:
            edge = self._edges[cluster]
            before = self._waits.pop(cluster, {})
            waits = {
                uid: self._wait(uid, cluster) for team in edge.waiting for uid in edge.asked_trainings(team)
            }
            if waits:
                self._waits[cluster] = waits
            self._changed_trainings |= {uid for uid, _ in before.items() ^ waits.items()}

    def _wait(self, uid: str, cluster: str) -> snapshot.SlotWait | None:
        """Return what an asked training waits behind; None if it waits for something else than a slot."""
        demand, edge = self._demands[uid], self._edges[cluster]
        if cluster not in demand.runnable_clusters:
            return None
        if demand.is_stalled:
            message = (
                "The training needs no slot there while its aggregator cannot work. It takes one afterwards."
            )
        elif not edge.slots:
            message = (
                "It runs no trainings; ask the hub administrator to raise spec.maximumTrainings above 0."
            )
        elif edge.free_slots > 0 or uid in edge.reserved_for:
            message = "It has a free slot. The training takes it when enough other clusters have one too."
            if uid in self._app_minimums:
                message += f" Its app waits for at least {self._app_minimums[uid]} clusters."
        else:
            message = f"{self._describe_holders(demand.team, edge)} {self._describe_turn(demand, cluster)}"
        return snapshot.SlotWait(message, is_asked=True)

    def _describe_holders(self, team: str, edge: _Edge) -> str:
        """The names of other teams' trainings are not shown."""
        parts = []
        if edge.holders:
            parts.append(f"It runs {self._describe_trainings(team, edge.holders)}")
        if edge.reserved_for:
            subject = "and keeps" if parts else "It keeps"
            parts.append(f"{subject} a slot for {self._describe_trainings(team, edge.reserved_for)}")
        return f"{', '.join(parts)}; spec.maximumTrainings of its EdgeCluster is {edge.slots}."

    def _describe_turn(self, demand: Demand, cluster: str) -> str:
        teammates = self._of_team(demand.team, self._contenders.get(cluster, ()))
        older = [uid for uid in teammates if self._demands[uid].age < demand.age]
        if older:
            return f"The training waits for a slot behind {self._describe_trainings(demand.team, older)}."
        return "The training is the next of its team, and a free slot goes to the team that holds the fewest."

    def _describe_trainings(self, team: str, uids: Iterable[str]) -> str:
        demands = sorted((self._demands[uid] for uid in uids), key=lambda demand: demand.age)
        names = [demand.name for demand in demands if demand.team == team]
        parts = [sentences.listed(names, _NAMED_TRAININGS)] if names else []
        if (other_count := len(demands) - len(names)) == 1:
            parts.append("a training of another team")
        elif other_count:
            parts.append(f"{other_count} trainings of other teams")
        return " and ".join(parts)


def _not_asked(edge: _Edge) -> snapshot.SlotWait:
    """The message names no training, so that a change in the queue does not change a thousand statuses."""
    return snapshot.SlotWait(
        "It is not asked yet: earlier trainings of this namespace wait there for a slot or for the owner, "
        f"and spec.maximumWaitingPerTeam of its EdgeCluster is {edge.asked_per_team}. Wait, or suspend or "
        "delete one of them.",
        is_asked=False,
    )
