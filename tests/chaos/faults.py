"""Which faults a run meets, drawn from its seed.

Pure: the same seed gives the same faults on every machine that can do the same. When a fault strikes is a
visit of a named place, a number of bytes, or a moment after the app's n-th call; never a time of day.
"""

from __future__ import annotations

import dataclasses
import random
from collections.abc import Callable, Iterable
from typing import Any

from federation.system import failpoints

ROLES = ("aggregator", "client", "agent", "coordinator")
LINKS = ("exchange", "control")
"""Between clients and aggregator; between hub and agents or aggregator."""

HOUR = 3600.0

GRACE_SECONDS = 90.0
"""How long a round waits for a lost connection: longer than all pauses here that must not end it."""
SHORT_GRACE_SECONDS = 3.0


@dataclasses.dataclass(frozen=True)
class Shape:
    """A training: how many edges and rounds, and how large its model is.

    declared: the manifest names the strategy, and with it the rounds, which can be raised then.
    sampled: each round asks all edges but one, which the strategy draws.
    """

    edges: int
    rounds: int
    model_bytes: int
    declared: bool = False
    sampled: bool = False

    @property
    def asked(self) -> int:
        """How many edges get each message."""
        return self.edges - self.sampled

    @property
    def calls(self) -> int:
        """How often the clients' apps are called, all together."""
        return 2 * self.asked * self.rounds


SMALL = Shape(2, 3, 700_000)
WIDE = Shape(3, 3, 700_000)
LARGE = Shape(2, 3, 5_000_000)
SAMPLED = Shape(3, 4, 700_000, sampled=True)


@dataclasses.dataclass(frozen=True)
class Fault:
    """One fault.

    kind: point (at a visit of a failpoint: kill, or a disk error), kill, stop, link, disk, clock, twice (all
        messages of a role are sent twice), or a change of the manifest: suspend or raise.
    target: the failpoint, role, link or field.
    after_call: the fault happens when the apps have been called this often, and `seconds` later.
    value: depends on the kind.
    """

    kind: str
    target: str
    how: str = ""
    after_call: int = 0
    after_seconds: float = 0.0
    value: float = 0

    def __str__(self) -> str:
        has_moment = self.after_call or self.after_seconds
        when = f" at call {self.after_call}+{self.after_seconds:.2f}s" if has_moment else ""
        how = f" {self.how}" if self.how else ""
        return f"{self.kind} {self.target}{how} {self.value:g}{when}"


def described(faults: Iterable[str], *, snapshots: bool) -> str:
    """Return what a run meets as one line."""
    return ", ".join([*faults, *(["with snapshots"] if snapshots else [])])


@dataclasses.dataclass(frozen=True)
class Plan:
    """One run.

    Attributes:
        snapshots: Make a snapshot after each round; such a short training usually has none.
        relies_on_members: Only the default rule, that every member must reply, protects the model. Lost links
            get a short grace, `clusters.minimum` drops to 1 in round 1, and a failed training is retried.
    """

    seed: int
    shape: Shape
    faults: tuple[Fault, ...] = ()
    grace_seconds: float = GRACE_SECONDS
    snapshots: bool = False
    relies_on_members: bool = False

    def __str__(self) -> str:
        sampling = ["with sampling"] if self.shape.sampled else []
        return described([*map(str, self.faults), *sampling], snapshots=self.snapshots)

    @property
    def edits(self) -> bool:
        """Return whether the manifest is changed."""
        return self.relies_on_members or any(fault.kind in EDITS for fault in self.faults)

    @property
    def renews(self) -> bool:
        """Whether certificates of clusters and clients are renewed again and again while it runs."""
        return any(fault.target in RENEWALS for fault in self.faults)

    @property
    def raised(self) -> Shape:
        """What the training is when its rounds are raised."""
        added_rounds = sum(int(fault.value) for fault in self.faults if fault.kind == "raise")
        return dataclasses.replace(self.shape, rounds=self.shape.rounds + added_rounds)

    @property
    def may_end_as(self) -> frozenset[str]:
        """The reasons with which a run may end instead of the reference model."""
        if self.may_lose_a_cluster:  # coming back takes as long, and all clusters are needed
            return frozenset({"QuorumLost", "QuorumNotReached", "DeadlineExceeded"})
        return frozenset()

    @property
    def may_lose_a_cluster(self) -> bool:
        """Whether a link that is lost is waited for so shortly that its cluster may be given up."""
        return self.grace_seconds < GRACE_SECONDS and not self.relies_on_members

    @property
    def client_cannot_keep(self) -> bool:
        """Whether what a client keeps meets a bad disk."""
        return any(
            (fault.kind == "disk" and fault.target == "client")
            or (fault.kind == "point" and fault.how and fault.target.startswith("client."))
            for fault in self.faults
        )

    @property
    def begins_anew(self) -> bool:
        """Return whether the coordinator is killed. Its resources are in memory, so the training starts
        again.
        """
        return any(
            fault.target.partition(".")[0] == "coordinator" and fault.kind in ("kill", "point")
            for fault in self.faults
        )


def draw(seed: int, *, disks: bool = True, relies_on_members: bool = False) -> Plan:
    """Return the plan of a seed.

    Args:
        disks: Whether small disks can be made here.
        relies_on_members: See `Plan`. Every second seed does so anyway.
    """
    rng = random.Random(seed)
    shape = LARGE if seed % 10 == 0 else rng.choices((SMALL, WIDE), (3, 1))[0]
    if shape != LARGE and seed % 3 == 0:
        shape = SAMPLED
    number = rng.choices((1, 2, 3), (6, 3, 1))[0]
    kinds = [kind for kind in _KINDS if disks or kind is not _disk]
    faults: list[Fault] = []
    for _ in range(number):
        make = rng.choices(kinds, [_KINDS[kind] for kind in kinds])[0]
        for fault in make(rng, shape):
            # One place has one plan, one process one clock, one kind of process one disk.
            if not any(
                (fault.kind, fault.target) == (earlier.kind, earlier.target) for earlier in faults
            ) and not (fault.kind == "clock" and any(earlier.kind == "clock" for earlier in faults)):
                faults.append(fault)
    if any(fault.target == LARGE_PLACE for fault in faults):
        shape = LARGE
    short = any(fault.kind == "stop" and fault.how == "beyond the grace" for fault in faults)
    snapshots = rng.random() < SNAPSHOTS_SHARE or any("snapshot" in fault.target for fault in faults)
    # Use a separate generator, so that the other faults of a seed are the same as before this kind existed.
    faults += _edits(random.Random(f"edits {seed}"), shape, faults)
    if any(fault.kind == "raise" for fault in faults):
        shape = dataclasses.replace(shape, declared=True)
    faults += _step(random.Random(f"steps {seed}"), shape, faults)
    faults += _twice(random.Random(f"twice {seed}"))
    faults += _gate(random.Random(f"gate {seed}"), shape)
    relies_on_members |= seed % 2 == 0
    grace_seconds = SHORT_GRACE_SECONDS if short or relies_on_members else GRACE_SECONDS
    return Plan(seed, shape, tuple(faults), grace_seconds, snapshots, relies_on_members)


SNAPSHOTS_SHARE = 0.3
"""Of the seeds whose faults need none."""


# -- places --------------------------------------------------------------------------------------------------

PLACES = tuple(name for name in failpoints.NAMES if name != "aggregator.journal-cut")
"""Those that a run can pass: of this app's journal nothing is ever cut off."""

RENEWALS = frozenset({"agent.certificate-renewed", "coordinator.certificate-renewed"})
"""Places that a run passes whose certificates are good for minutes only."""

STEPS = (
    "agent.key-kept",
    "agent.join-answered",
    "agent.identity-written",
    "agent.joined",
    "agent.session-open",
    "agent.report-sent",
    "agent.app-received",
    "agent.app-kept",
    "agent.certificate-answered",
    "agent.certificate-renewed",
    "coordinator.token-used",
    "coordinator.member-written",
    "coordinator.member-certified",
    "coordinator.certificate-renewed",
    "coordinator.session-written",
    "coordinator.offers-written",
    "coordinator.report-heard",
    "coordinator.app-part-sent",
)
"""Places between hub and edge, beside the rounds: how an edge joins, is heard, gets apps and certificates."""

STEPS_SHARE = 1 / 6
"""Of all seeds."""

NEVER_UNDISTURBED = frozenset({"aggregator.resumed"})
"""Places that only a process after a death passes."""

LARGE_PLACE = "aggregator.part-kept"
"""What only replies of many bytes pass."""

JOURNAL_SYNCS = ("aggregator.journal-sync", "aggregator.entries-sync", "aggregator.snapshot-written")
"""The failpoints just before a sync without which an aggregator cannot continue."""

DISK_PLACES = (*JOURNAL_SYNCS, "aggregator.snapshot-sync", "client.keep-sync")
"""Where a disk can fail: just before bytes are made durable."""


def visits(name: str, shape: Shape) -> int:
    """Return about how often an undisturbed run passes a place; at least one."""
    batches, replies, edges = 2 * shape.rounds, shape.calls, shape.edges
    if name.startswith("client."):
        by_process = ("client.app-loaded", "client.link-up")
        return edges if name in by_process else 4 * replies if name == "client.keep-sync" else replies
    if name.startswith("gate."):
        return edges if name == "gate.session-open" else replies
    if name in STEPS or name.startswith("agent."):
        return edges
    if name.startswith("coordinator."):
        return 4 if name in ("coordinator.edges-assigned", "coordinator.status-written") else 1
    by_batch = ("batch-written", "batch-sent", "batch-closed")
    by_reply = ("reply-begins", "reply-received", "reply-written", "reply-confirmed")
    by_write = ("journal-sync", "arrays-synced", "entries-sync", "entries-written")
    by_session = ("hello-heard", "client-welcomed")
    short = name.partition(".")[2]
    # a snapshot that is still being written when the next round ends is a separate case
    if short.startswith("snapshot"):
        return shape.rounds - 1
    if short in by_session:
        return edges
    if short == "fact-written":  # four or five times at the start, and twice at the end
        return 6
    if name == LARGE_PLACE:
        return edges * shape.rounds
    return batches if short in by_batch else replies if short in by_reply + by_write else 1


def _point(rng: random.Random, shape: Shape) -> list[Fault]:
    # Killing the coordinator restarts the training, which tests little, so it is rare.
    role = rng.choices(ROLES, (10, 7, 3, 1))[0]
    name = rng.choice([name for name in PLACES if name.startswith(f"{role}.") and name not in STEPS])
    fault = Fault("point", name, value=rng.randint(1, visits(name, shape)))
    if name in NEVER_UNDISTURBED or rng.random() < 0.1:  # the successor dies as well
        first = Fault("point", "aggregator.batch-sent", value=rng.randint(1, 2 * shape.rounds))
        return [first, fault]
    return [fault]


def _failing_sync(rng: random.Random, shape: Shape) -> list[Fault]:
    name, code = rng.choice(DISK_PLACES), rng.choice(("EIO", "ENOSPC"))
    # the disk has space again
    times = rng.choice((1, 1, 3, 1000)) if code == "EIO" else rng.choice((1, 2, 3))
    if name in JOURNAL_SYNCS:  # each ends an aggregator, and 20 s later there is another
        times = min(times, 2)
    how = f"{code} {times}"
    return [Fault("point", name, how, value=rng.randint(1, visits(name, shape)))]


def _step(rng: random.Random, shape: Shape, other_faults: Iterable[Fault]) -> list[Fault]:
    """In some runs, add the crash of a process between hub and edge."""
    if rng.random() >= STEPS_SHARE:
        return []
    # Who is hours ahead finds a certificate over that is good for minutes.
    has_clock = any(fault.kind == "clock" for fault in other_faults)
    name = rng.choice([name for name in STEPS if not (has_clock and name in RENEWALS)])
    return [Fault("point", name, value=rng.randint(1, visits(name, shape)))]


# -- instants ------------------------------------------------------------------------------------------------


def _instant(rng: random.Random, shape: Shape) -> dict[str, Any]:
    return {"after_call": rng.randint(1, shape.calls), "after_seconds": round(rng.uniform(0.0, 0.12), 3)}


def _kill(rng: random.Random, shape: Shape) -> list[Fault]:
    return [Fault("kill", rng.choices(ROLES, (4, 4, 2, 1))[0], **_instant(rng, shape))]


def _stop(rng: random.Random, shape: Shape) -> list[Fault]:
    # gRPC takes a peer for dead after 30 s of silence; a heartbeat is due each 10 s.
    seconds, how = rng.choices(((1.0, ""), (35.0, ""), (8.0, "beyond the grace")), (4, 2, 1))[0]
    return [Fault("stop", rng.choices(ROLES, (3, 3, 1, 1))[0], how, value=seconds, **_instant(rng, shape))]


def _link(rng: random.Random, shape: Shape) -> list[Fault]:
    link = rng.choices(LINKS, (4, 1))[0]
    how = rng.choices(("cut", "cut-at-byte", "delay", "half-open", "forget", "double"), (3, 4, 2, 2, 1, 2))[0]
    if how == "cut-at-byte":
        return [
            Fault("link", link, how, value=rng.randint(1, shape.model_bytes * shape.asked * shape.rounds))
        ]
    value = {"delay": round(rng.uniform(0.01, 0.1), 3), "half-open": round(rng.uniform(0.5, 5.0), 2)}
    return [Fault("link", link, how, value=value.get(how, 0), **_instant(rng, shape))]


def _disk(rng: random.Random, shape: Shape) -> list[Fault]:
    role = rng.choice(("aggregator", "client"))
    return [Fault("disk", role, "full", value=rng.choice((0.5, 2.0, 6.0)), **_instant(rng, shape))]


def _clock(rng: random.Random, shape: Shape) -> list[Fault]:
    # A certificate must be good for both ends: whose clock is before the coordinator's finds none good yet.
    role = rng.choice(ROLES)
    hours = rng.uniform(1.0, 12.0) * (-1 if role == "coordinator" else 1)
    return [Fault("clock", role, value=round(hours * HOUR))]


# -- edits ---------------------------------------------------------------------------------------------------

EDITS = ("suspend", "raise")
EDITS_SHARE = 1 / 6
"""Of all seeds."""


def _edits(rng: random.Random, shape: Shape, other_faults: Iterable[Fault]) -> list[Fault]:
    """Draw who edits the manifest when: often in the very call at which something else happens."""
    if rng.random() >= EDITS_SHARE:
        return []
    calls = [fault.after_call for fault in other_faults if fault.after_call]
    edits = []
    for kind in rng.choices((("suspend",), ("raise",), EDITS), (3, 1, 2))[0]:
        moment = _instant(rng, shape)
        if calls and rng.random() < 0.5:
            moment["after_call"] = rng.choice(calls)
        elif rng.random() < 0.15:  # while everything starts
            moment = {"after_call": 0, "after_seconds": round(rng.uniform(0.1, 4.0), 2)}
        if kind == "suspend":  # shorter than it takes to end, and longer
            seconds = round(rng.choice((rng.uniform(0.02, 0.5), rng.uniform(0.5, 4.0))), 2)
            edits.append(Fault(kind, "training", value=seconds, **moment))
        else:
            edits.append(Fault(kind, "rounds", value=rng.choice((1, 2)), **moment))
        calls.append(moment["after_call"])
    return edits


# -- what comes twice ----------------------------------------------------------------------------------------

TWICE_SHARE = 1 / 10
"""Of all seeds."""


def _twice(rng: random.Random) -> list[Fault]:
    """In some runs, add a role whose messages are sent twice."""
    if rng.random() >= TWICE_SHARE:
        return []
    return [Fault("twice", rng.choice(("aggregator", "client")))]


# -- the gate ------------------------------------------------------------------------------------------------

GATE_SHARE = 1 / 5
"""Of all seeds."""


def _gate(rng: random.Random, shape: Shape) -> list[Fault]:
    """In some runs, add a gate that dies or stands still."""
    if rng.random() >= GATE_SHARE:
        return []
    name = rng.choice([name for name in PLACES if name.startswith("gate.")])
    choices = (
        Fault("point", name, value=rng.randint(1, visits(name, shape))),
        Fault("kill", "gate", **_instant(rng, shape)),
        Fault("stop", "gate", value=rng.choice((1.0, 35.0)), **_instant(rng, shape)),
    )
    return rng.choices(choices, (5, 3, 1))


Make = Callable[[random.Random, Shape], list[Fault]]

_KINDS: dict[Make, int] = {
    _point: 36, _kill: 20, _link: 20, _stop: 7, _failing_sync: 7, _disk: 5, _clock: 5,
}  # fmt: skip
"""What is drawn how often."""
