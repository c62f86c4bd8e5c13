"""Searches all states that the real rule for rollouts can reach within a bound, breadth-first.

The edges are a small model of an agent, and the invariants use only the true scores and what is served:

1. Once an edge has had a model, the hub never advances to a version that is worse at every edge.
2. The hub stops serving a candidate that most edges reject.
3. The accepted version falls back only to the one that it replaced.
4. Restarting, re-creating and pinning leave the accepted version unchanged.
5. Retraining starts from the pinned version, or else from the accepted one.
6. If one healthy, connected edge can compare a version that is better everywhere, that version reaches the
   hub and all healthy, connected edges.

Further promises have names instead of numbers. `test_serving_sequences.py` has the same invariants for the
real reconcilers, with the events that this model omits.
"""

from __future__ import annotations

import collections
import dataclasses
import functools
import types
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from coordinator.operator.model_services.planning import ballot_records, ballots, edge_plans
from federation.api import service
from federation.api.statuses.reasons import ServingState as State
from federation.api.statuses.reasons import Verdict
from hanse.hub.submitting import retraining

HOUR, TEN_MINUTES = 3600, 600
NIGHTS = ("good", "good trial", "bad", "bad trial", "good only at the first edge")
"""A bad version is a little worse than the accepted one, so an edge with an older baseline passes it."""
FAULTS = ("offline", "stuck", "broken", "refusing")
"""A stuck edge starts no server, a broken one no client, and a refusing one not the accepted version."""
DISTURBANCES = (*FAULTS, "unheard", "loses models", "pin", "restart", "re-creation", "rollout")


class Bound(NamedTuple):
    """kinds: of the edges: current, behind, new or private.
    hours: how often an hour passes between two events. After the last event, any number of hours pass.
    """

    kinds: tuple[str, ...]
    nights: int
    disturbances: int
    hours: int
    night_kinds: tuple[str, ...] = NIGHTS
    disturbance_kinds: tuple[str, ...] = DISTURBANCES


class Version(NamedTuple):
    scores: tuple[int, ...]
    passes_at_hub: bool


class Heard(NamedTuple):
    """A report, in a form that can be hashed."""

    state: State
    baseline: str
    rejected: str = ""
    verdicts: tuple[tuple[str, Verdict], ...] = ()


class Edge(NamedTuple):
    """evaluated: the versions that it has compared with its baseline. heard: its last report to the hub."""

    kind: str
    baseline: str = ""
    evaluated: frozenset[str] = frozenset()
    heard: Heard | None = None
    fault: str = ""
    refuses: str = ""
    offline_seconds: int = 0


class World(NamedTuple):
    """The clock always shows 0, so that equal situations at different times are one state.

    fields, seats: the ballot. replaced: the version that was accepted before the present one.
    is_tolerant: spec.rollout allows the loss of a bad version. was_tolerant: it has done so at some time
    since the accepted version last changed.
    """

    fields: tuple
    seats: tuple[ballots.Seat, ...]
    versions: tuple[Version, ...]
    edges: tuple[Edge, ...]
    nights: int
    disturbances: int
    hours: int
    at_hub: str = ""
    pin: str = ""
    replaced: str = ""
    is_tolerant: bool = False
    has_heard_of_model: bool = False
    was_tolerant: bool = False


class ViolationError(Exception):
    def __init__(self, invariant: str, events: Sequence[str] = ()) -> None:
        super().__init__(f"invariant {invariant} is violated after: {', '.join(events)}")
        self.invariant = invariant


def name_of(number: int) -> str:
    return f"study.{number}"


@functools.cache
def number_of(name: str) -> int:
    return int(name.partition(".")[2] or 0)


@functools.cache
def build_model(name: str) -> service.ModelInService:
    version = name.partition(".")[2]
    return service.ModelInService(training="study", version=version, uri=f"pvc://models/team/study/{version}")


@functools.cache
def find_start_of_retraining(roles: tuple[tuple[str, str], ...], pin: str) -> str:
    status = {field: build_model(name).manifest() for field, name in roles if name}
    spec = {"model": {"training": "study", "version": pin.partition(".")[2]}}
    model = retraining.find_served_model({"spec": spec, "status": status})
    return "" if model is None else name_of(model["version"])


def _require(holds: object, invariant: str) -> None:
    if not holds:
        raise ViolationError(invariant)


class Search:
    """rule: the module `ballots`, or a copy of it without one clause."""

    def __init__(self, bound: Bound, rule: types.ModuleType = ballots) -> None:
        self.bound, self.rule = bound, rule
        self.names = [f"edge-{index}" for index in range(len(bound.kinds))]
        self._fields = [field.name for field in dataclasses.fields(rule.Ballot) if field.name != "seats"]
        self._settled: dict[World, World] = {}
        # Many states differ only in what the hub or an edge cannot see, so the rule runs once for each input.
        self._build_ballot = functools.cache(self._build_ballot)
        self._advance = functools.cache(self._advance)

    def run(self) -> int:
        """Return the number of states. Raises: ViolationError, with a shortest sequence of events."""
        parents: dict[World, tuple[World | None, str]] = {}
        world, event = None, "the first versions"
        try:
            queue = collections.deque([first := self._begin()])
            parents[first] = None, event
            while queue:
                world, event = queue.popleft(), "a long quiet time"
                is_undisturbed = (world.hours, world.disturbances) == (
                    self.bound.hours,
                    self.bound.disturbances,
                )
                self._check_settled(self._settle(world), is_undisturbed=is_undisturbed)
                for event, changed in self._list_events(world):
                    following = self._reconcile(changed)
                    if event in ("restart", "re-creation"):
                        _require(self._ballot(following).accepted == self._ballot(world).accepted, "4")
                    if following not in parents:
                        parents[following] = world, event
                        queue.append(following)
        except ViolationError as violation:
            events = [event]
            while world is not None:
                world, event = parents[world]
                events.insert(0, event)
            raise ViolationError(violation.invariant, events) from None
        return len(parents)

    def _begin(self) -> World:
        """Accept two versions, of which an edge that is behind has missed the second, and a new one both."""
        kinds, empty = self.bound.kinds, self.rule.Ballot()
        fields = tuple(getattr(empty, field) for field in self._fields)
        world = World(fields, (self.rule.Seat(),) * len(kinds), (), tuple(map(Edge, kinds)), 0, 0, 0)
        for absent in (("new",), ("new", "behind")):
            edges = (edge._replace(fault="offline" if edge.kind in absent else "") for edge in world.edges)
            world = _pass_ten_minutes(world._replace(edges=tuple(edges)))
            world = self._settle(self._reconcile(self._train(world, "good")))
        edges = tuple(edge._replace(fault="", offline_seconds=0) for edge in world.edges)
        _, nights, disturbances, hours, *_ = self.bound
        return self._reconcile(
            world._replace(edges=edges, nights=nights, disturbances=disturbances, hours=hours)
        )

    # ---- events

    def _list_events(self, world: World) -> Iterator[tuple[str, World]]:
        for index, edge in enumerate(world.edges):
            if edge.fault != "offline":
                yield f"edge {index} works", self._work(world, index)
            if edge.fault:
                healed = edge._replace(fault="", refuses="", offline_seconds=0)
                yield f"edge {index} recovers", _with_edge(world, index, healed)
        if world.hours:
            yield "an hour", self._pass_hour(world)._replace(hours=world.hours - 1)
        if any(edge.fault == "offline" and not edge.offline_seconds for edge in world.edges):
            yield "ten minutes", _pass_ten_minutes(world)
        if world.pin:
            yield "unpin", world._replace(pin="")
        for kind in self.bound.night_kinds if world.nights else ():
            yield f"night: {kind}", self._train(world, kind)._replace(nights=world.nights - 1)
        for kind in self.bound.disturbance_kinds if world.disturbances else ():
            yield from self._disturb(world._replace(disturbances=world.disturbances - 1), kind)

    def _disturb(self, world: World, kind: str) -> Iterator[tuple[str, World]]:
        if kind == "pin" and not world.pin:
            for number in (1, len(world.versions)):
                yield f"pin {number}", world._replace(pin=name_of(number))
        elif kind == "rollout":
            yield kind, world._replace(is_tolerant=not world.is_tolerant)
        elif kind in ("restart", "re-creation"):
            yield kind, self._restart(world, deletes_models=kind == "re-creation")
        for index, edge in enumerate(world.edges):
            if kind in FAULTS and not edge.fault:
                refuses = self._ballot(world).accepted if kind == "refusing" else ""
                heard = None if kind == "offline" else edge.heard
                faulty = edge._replace(fault=kind, refuses=refuses, heard=heard)
                yield f"edge {index} is {kind}", _with_edge(world, index, faulty)
            elif kind == "unheard" and edge.fault != "offline":
                worked = self._work(world, index).edges[index]._replace(heard=edge.heard)
                yield f"edge {index} works unheard", _with_edge(world, index, worked)
            elif kind == "loses models":
                emptied = edge._replace(baseline="", evaluated=frozenset())
                yield f"edge {index} {kind}", _with_edge(world, index, emptied)

    def _train(self, world: World, kind: str) -> World:
        best = max((max(version.scores) for version in world.versions), default=0) + 10
        scores = [best] * len(world.edges)
        if kind not in ("good", "good trial"):
            accepted = world.versions[number_of(self._ballot(world).accepted) - 1].scores
            scores = [score - 1 for score in accepted]
            if kind.startswith("good"):
                scores[0] = best
        return world._replace(versions=(*world.versions, Version(tuple(scores), "trial" not in kind)))

    def _pass_hour(self, world: World) -> World:
        def shift(moment: float | None) -> float | None:
            return None if moment is None else -HOUR

        seats = tuple(
            seat._replace(
                wait=seat.wait._replace(
                    since=shift(seat.wait.since), blocked_since=shift(seat.wait.blocked_since)
                )
            )
            for seat in world.seats
        )
        return _pass_ten_minutes(world._replace(seats=seats))

    def _restart(self, world: World, *, deletes_models: bool) -> World:
        """Continue from the record. Connected edges delete their models with the service."""
        ballot = self._ballot(world)
        models = {name: build_model(name) for name in ballot_records.list_versions(ballot)}
        recorded = ballot_records.from_text(ballot_records.to_text(ballot_records.Standing(ballot, models)))
        edges = []
        for edge in world.edges:
            is_emptied = deletes_models and edge.fault != "offline"
            kept = edge._replace(baseline="", evaluated=frozenset()) if is_emptied else edge
            edges.append(kept._replace(heard=None, offline_seconds=0))
        seats = {
            name: self.rule.Seat(self.rule.Mark(seat.mark), *seat[1:-1])
            for name, seat in recorded.ballot.seats.items()
        }
        ballot = dataclasses.replace(recorded.ballot, seats=seats)
        return self._with_ballot(world._replace(edges=tuple(edges)), ballot)

    # ---- an edge

    def _work(self, world: World, index: int) -> World:
        """Take the hub's request, evaluate one version or start one pod, and report."""
        edge, ballot = world.edges[index], self._ballot(world)
        if world.pin:  # a pinned version skips the comparison, and does not become the baseline
            return _with_edge(world, index, edge._replace(heard=Heard(State.SERVING, edge.baseline)))
        request = self.rule.choose_request(ballot, world.seats[index], self.rule.choose_default(ballot))
        heard, needed = self._report(world, index, edge, request)
        if heard.state is State.STARTING and edge.fault != "stuck":
            if not edge.baseline and world.has_heard_of_model:
                _require(request.version == ballot.accepted, "an edge begins with the accepted version")
            if edge.baseline and not world.versions[number_of(request.version) - 1].passes_at_hub:
                _require(ballot.has_won or request.version == ballot.accepted, "a trial waits for the vote")
            edge = edge._replace(baseline=request.version, evaluated=frozenset())
        elif needed and edge.fault != "broken":
            edge = edge._replace(evaluated=edge.evaluated | {needed})
        return _with_edge(world, index, edge._replace(heard=self._report(world, index, edge, request)[0]))

    def _report(self, world: World, index: int, edge: Edge, request: ballots.Request) -> tuple[Heard, str]:
        """Return what an edge says about a request, and the version that it has to evaluate."""

        def compare(name: str) -> Verdict:
            if name not in edge.evaluated:
                return Verdict.PENDING
            return Verdict.PASSED if _passes(world, index, name, edge.baseline) else Verdict.REJECTED

        wanted, verdicts, needed = request.version, {}, ""
        if wanted == edge.refuses or (edge.kind == "private" and wanted != edge.baseline):
            state = State.REFUSED
        elif wanted == edge.baseline:
            state = State.SERVING
        elif not edge.baseline and request.needs_comparison:
            state = State.WAITING_FOR_MODEL
        else:
            verdict = compare(wanted)
            state, needed = _STATES[verdict], wanted if verdict is Verdict.PENDING else ""
            verdicts = {wanted: verdict} if edge.baseline else {}
        if request.trial and edge.baseline not in ("", request.trial):
            is_able = edge.kind != "private" and request.trial != edge.refuses
            verdicts[request.trial] = compare(request.trial) if is_able else Verdict.ABSTAINED
            if verdicts[request.trial] is Verdict.PENDING:
                needed = needed or request.trial
        rejected = wanted if state is State.KEPT_OLDER_VERSION else ""
        sent = tuple(verdicts.items())
        return Heard(state, edge.baseline, rejected, sent), needed

    # ---- the hub

    def _ballot(self, world: World) -> ballots.Ballot:
        return self._build_ballot(world.fields, world.seats)

    def _build_ballot(self, fields: tuple, seats: tuple[ballots.Seat, ...]) -> ballots.Ballot:
        return self.rule.Ballot(*fields, dict(zip(self.names, seats, strict=True)))

    def _with_ballot(self, world: World, ballot: ballots.Ballot) -> World:
        fields = tuple(getattr(ballot, field) for field in self._fields)
        return world._replace(fields=fields, seats=tuple(ballot.seats[name] for name in self.names))

    def _advance(self, seen: World) -> World:
        """Return the ballot that follows, in a world that has only what the hub can see."""
        edges = {}
        for name, edge in zip(self.names, seen.edges, strict=True):
            heard = edge.heard
            report = None if heard is None else self.rule.Report(*heard[:3], dict(heard.verdicts))
            offline_since = -edge.offline_seconds if edge.fault == "offline" else None
            edges[name] = self.rule.Edge(report, offline_since)
        facts = self.rule.Facts(
            now=0,
            rollout=str(seen.is_tolerant),
            is_pinned=bool(seen.pin),
            newest=name_of(len(seen.versions)),
            hub_serves=seen.pin or seen.at_hub,
            edges=edges,
            siblings=[name_of(number + 1) for number in range(len(seen.versions))],
            passes_at_hub=lambda newer, _: seen.versions[number_of(newer) - 1].passes_at_hub,
        )
        ballot = self.rule.advance(self._ballot(seen), facts)
        return self._with_ballot(seen, ballot)._replace(at_hub=self.rule.choose_at_hub(ballot))

    def _reconcile(self, world: World) -> World:
        decided = self._advance(_show_to_hub(world))
        before, ballot = self._ballot(world), self._ballot(decided)
        has_heard = world.has_heard_of_model or any(
            edge.heard and edge.heard.baseline for edge in world.edges
        )
        following = world._replace(
            fields=decided.fields,
            seats=decided.seats,
            at_hub=decided.at_hub,
            has_heard_of_model=has_heard,
            replaced=world.replaced if ballot.accepted == before.accepted else before.accepted,
            was_tolerant=world.is_tolerant or (world.was_tolerant and ballot.accepted == before.accepted),
        )
        self._check_step(world, following, before, ballot)
        return following

    def _settle(self, world: World) -> World:
        """Return the state after the edges have worked for hours. Faults and a pin stay."""
        trail: dict[World, None] = {}
        world = world._replace(nights=0, disturbances=0, hours=-1)
        while world not in trail and world not in self._settled:
            trail[world] = None
            earlier = world
            for index, edge in enumerate(world.edges):
                if edge.fault != "offline":
                    world = self._reconcile(self._work(world, index))
            if world == earlier:
                world = self._reconcile(self._pass_hour(world))
        settled = self._settled.get(world, world)
        self._settled.update(dict.fromkeys(trail, settled))
        return settled

    # ---- invariants

    def _check_step(
        self, earlier: World, world: World, before: ballots.Ballot, ballot: ballots.Ballot
    ) -> None:
        indexes = range(len(world.edges))
        if earlier.at_hub and number_of(world.at_hub) > number_of(earlier.at_hub):
            passes = [_passes(world, index, world.at_hub, earlier.at_hub) for index in indexes]
            if world.has_heard_of_model:
                _require(any(passes), "1")
                is_served = world.at_hub in (seat.baseline for seat in world.seats)
                _require(is_served, "a version has served at an edge before the hub takes it")
            else:
                _require(world.versions[number_of(world.at_hub) - 1].passes_at_hub, "the hub compares")
                is_early = (world.hours, world.disturbances) == (self.bound.hours, self.bound.disturbances)
                is_fetching = any(edge.kind == "new" and not edge.fault for edge in world.edges)
                _require(not (is_early and is_fetching), "the hub waits for edges that get their first model")
            if (world.hours, world.disturbances) == (self.bound.hours, self.bound.disturbances):
                able = [index for index in indexes if world.edges[index].kind in ("current", "behind", "new")]
                is_outvoted = 2 * sum(not passes[index] for index in able) >= len(indexes)
                _require(not is_outvoted, "the fastest edges do not decide alone")
        for edge, seat in zip(world.edges, world.seats, strict=True):
            _require(not edge.offline_seconds or seat.wait.until is None, "no edge is awaited in vain")
        if number_of(ballot.accepted) < number_of(before.accepted):
            _require(ballot.accepted == earlier.replaced, "3")
            _require(self.rule.count(ballot).rejected, "only rejections bring the incumbent back")
        _require(not world.pin or ballot.accepted == before.accepted, "4")
        if world.pin or ballot.accepted != before.accepted:
            roles = edge_plans.list_roles(ballot, world.pin)
            start = find_start_of_retraining(tuple(roles.items()), world.pin)
            _require(start == (world.pin or ballot.accepted), "5")

    def _check_settled(self, world: World, *, is_undisturbed: bool) -> None:
        if world.pin:
            return
        newest, version = name_of(len(world.versions)), world.versions[-1]
        rejections = sum(edge.heard is not None and edge.heard.rejected == newest for edge in world.edges)
        # The votes on an accepted version are final, so a stricter rollout does not withdraw it.
        is_stricter = world.was_tolerant and not world.is_tolerant
        _require(world.at_hub != newest or 2 * rejections <= len(world.edges) or is_stricter, "2")
        healthy = [edge for edge in world.edges if not edge.fault and edge.kind != "private"]
        _require(all(edge.baseline for edge in healthy), "an edge without a model gets one")
        is_tolerated = all(
            _passes(world, index, newest, name_of(number))
            for index in range(len(world.edges))
            for number in range(1, len(world.versions))
        )
        if is_tolerated and len(healthy) == len(world.edges) and version.passes_at_hub and world.is_tolerant:
            _require(world.at_hub == newest, "a looser rollout repeats the vote")
        first, *others = world.versions[2:] or [version]
        if others and first.passes_at_hub and not version.passes_at_hub and is_undisturbed:
            is_best = all(max(older.scores) < min(first.scores) for older in world.versions if older != first)
            is_able = all(edge.kind == "current" for edge in world.edges)
            _require(
                not (is_best and is_able) or world.at_hub == name_of(3), "a bad night discards no good one"
            )
        if any(max(older.scores) >= min(version.scores) for older in world.versions[:-1]):
            return
        if healthy:
            _require({world.at_hub, *(edge.baseline for edge in healthy)} == {newest}, "6")
        if version.passes_at_hub:
            refusing = [edge for edge in world.edges if edge.refuses not in ("", newest) and edge.baseline]
            is_reached = all(edge.baseline == newest for edge in refusing if edge.kind != "private")
            _require(is_reached, "a refusing edge gets a better version")
            if not world.has_heard_of_model:
                _require(world.at_hub == newest, "without models at edges, the hub decides")


_STATES = {
    Verdict.PENDING: State.WAITING_FOR_MODEL,
    Verdict.PASSED: State.STARTING,
    Verdict.REJECTED: State.KEPT_OLDER_VERSION,
}


def _passes(world: World, index: int, newer: str, older: str) -> bool:
    if not older:
        return True
    new, old = (world.versions[number_of(name) - 1].scores[index] for name in (newer, older))
    return new + world.is_tolerant >= old


def _show_to_hub(world: World) -> World:
    versions = tuple(Version((), version.passes_at_hub) for version in world.versions)
    edges = tuple(
        Edge(
            edge.kind,
            "",
            frozenset(),
            edge.heard,
            edge.fault * (edge.fault == "offline"),
            "",
            edge.offline_seconds,
        )
        for edge in world.edges
    )
    return World(
        world.fields, world.seats, versions, edges, 0, 0, 0, world.at_hub, world.pin, "", world.is_tolerant
    )


def _pass_ten_minutes(world: World) -> World:
    """Only the timers of offline edges notice this, which keeps the number of states small."""
    edges = (
        edge._replace(offline_seconds=TEN_MINUTES) if edge.fault == "offline" else edge
        for edge in world.edges
    )
    return world._replace(edges=tuple(edges))


def _with_edge(world: World, index: int, edge: Edge) -> World:
    return world._replace(edges=(*world.edges[:index], edge, *world.edges[index + 1 :]))
