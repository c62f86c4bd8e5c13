"""Parses the rules of an EdgePolicy into patterns, numbers and time windows.

A rule that cannot be enforced stays in the list with the reason, so that `combining` can deny the training.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import decimal
import re
import zoneinfo
from collections.abc import Iterable, Iterator, Mapping

from federation.api import meta
from federation.api import policy as api
from federation.api.fields import queues
from federation.api.owner_rules import approvals
from federation.api.owner_rules import release as release_api

DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_DAY_MINUTES = 24 * 60
_HORIZON_DAYS = 15
"""Each weekday occurs twice in this period, so a window is found even if one change of the clock skips it."""

_WINDOW = re.compile(r"([A-Za-z,-]+) (\d\d?):(\d\d)-(\d\d?):(\d\d)(?: ([A-Za-z0-9_+/-]+))?", re.ASCII)


class InvalidWindow(ValueError):
    """The text is not a valid time window."""

    def __init__(self, text: str, wrong: str) -> None:
        """Store the text and a message that shows a valid window."""
        super().__init__(f"schedule window {text!r}: {wrong}, want e.g. Mon-Fri 20:00-06:00 Europe/Zurich")
        self.text = text


@dataclasses.dataclass(frozen=True, slots=True)
class Window:
    """A weekly window, such as "Mon-Fri 20:00-06:00 Europe/Zurich". Days count from Monday (0), minutes from
    midnight in the window's time zone.

    It opens on each of its days at its first time and closes at its second time. If the second time is not
    later, it closes on the next day. When clocks are set back, a time that occurs twice means its first
    occurrence. When clocks are set forward, a skipped time is interpreted as if they had not been.
    """

    text: str
    days: frozenset[int]
    opens_minutes: int
    closes_minutes: int
    zone: zoneinfo.ZoneInfo


def parse(text: str) -> Window:
    """Read one window.

    Raises: InvalidWindow.
    """
    match = _WINDOW.fullmatch(text.strip())
    if match is None:
        raise InvalidWindow(text, "it is not of the form DAYS HH:MM-HH:MM ZONE")
    days, *times, zone = match.groups()
    opens_hour, opens_minute, closes_hour, closes_minute = (int(time) for time in times)
    opens = opens_hour * 60 + opens_minute
    closes = closes_hour * 60 + closes_minute
    if opens_minute > 59 or closes_minute > 59 or opens >= _DAY_MINUTES or closes > _DAY_MINUTES:
        raise InvalidWindow(text, "times go from 00:00 to 24:00")
    try:
        zone_info = zoneinfo.ZoneInfo(zone or "UTC")
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise InvalidWindow(text, f"there is no time zone {zone}") from error
    return Window(text, _parse_days(text, days), opens, closes, zone_info)


def is_open(windows: Iterable[Window], now: dt.datetime) -> bool:
    """Return whether one of the windows is open. `now` has a time zone. A window includes its
    first instant.
    """
    return any(
        opening <= now < closing
        for window in windows
        for opening, closing in _list_openings(window, now - dt.timedelta(days=2), 4)
    )


def find_next_opening(windows: Iterable[Window], now: dt.datetime) -> dt.datetime | None:
    """Return when a window opens next, strictly after `now`, in UTC; None if there are no windows."""
    openings = [
        opening
        for window in windows
        for opening, _ in _list_openings(window, now - dt.timedelta(days=1), _HORIZON_DAYS)
        if opening > now
    ]
    return min(openings, default=None)


def _list_openings(
    window: Window, start: dt.datetime, days: int
) -> Iterator[tuple[dt.datetime, dt.datetime]]:
    first = start.astimezone(window.zone).date()
    for offset in range(days):
        day = first + dt.timedelta(days=offset)
        if day.weekday() not in window.days:
            continue
        closes = window.closes_minutes
        if closes <= window.opens_minutes:
            closes += _DAY_MINUTES
        opening = _to_utc(day, window.opens_minutes, window.zone)
        closing = _to_utc(day, closes, window.zone)
        if opening < closing:
            yield opening, closing


def _to_utc(day: dt.date, minutes: int, zone: zoneinfo.ZoneInfo) -> dt.datetime:
    # Add the minutes to the local time first, then apply the time zone. Convert to UTC, because Python
    # compares two times of one time zone by their local times.
    wall = dt.datetime.combine(day, dt.time()) + dt.timedelta(minutes=minutes)
    return wall.replace(tzinfo=zone).astimezone(dt.UTC)


def _parse_days(text: str, days: str) -> frozenset[int]:
    chosen: set[int] = set()
    for part in days.split(","):
        first, dash, last = part.partition("-")
        if first not in DAYS or (dash and last not in DAYS):
            raise InvalidWindow(text, f"{part!r} names no days of {' '.join(DAYS)}")
        start = DAYS.index(first)
        length = (DAYS.index(last) - start) % 7 if dash else 0
        chosen.update((start + offset) % 7 for offset in range(length + 1))
    return frozenset(chosen)


GPU_RESOURCE = "nvidia.com/gpu"


@dataclasses.dataclass(frozen=True, slots=True)
class Rule:
    """One rule. A field that is None restricts nothing; an empty list matches nothing.

    halts: what it denies is not refused, but waits.
    serves: whether it allows or denies model servers; None if it does neither.
    unusable: why this rule, or an allowing rule beside it, cannot be enforced; None if it can.
    known_members, attested_members: `knownMembers` of masks and of attestation; 0 if that is not demanded.
    trusts_trainer: its apps clip each person's change themselves.
    ceilings: Kubernetes quantities by resource name.
    approved: trainings (NAMESPACE/NAME) that the owner has approved with any app.
    approved_with: the training whose approval covers `comparisons`.
    verdicts: the approvals and rejections in the rule's policy.
    has_rejected_code: `verdicts` sets it for a request whose code the owner has rejected.
    assumes_approval: set to find out what would hold once the owner has approved.
    """

    policy: str
    name: str
    denies: bool = False
    serves: bool | None = None
    unusable: str | None = None
    trainings: tuple[api.TrainingPattern, ...] | None = None
    creators: tuple[str, ...] | None = None
    purposes: tuple[str, ...] | None = None
    datasets: tuple[str, ...] | None = None
    images: tuple[str, ...] | None = None
    digests: tuple[str, ...] | None = None
    signers: tuple[str, ...] | None = None
    packages: api.PackagesRule | None = None
    package_bytes: int | None = None
    run_config: api.RunConfigRule | None = None
    strategies: tuple[str, ...] | None = None
    maximum_epsilon: decimal.Decimal | None = None
    ceilings: Mapping[str, str] = dataclasses.field(default_factory=dict)
    release: release_api.Release | None = None
    queue: queues.Queue | None = None
    known_members: int = 0
    attested_members: int = 0
    trusts_trainer: bool = False
    egress_bytes_per_day: int | None = None
    maximum_rounds: int | None = None
    maximum_idle_seconds: int | None = None
    minimum_examples: int | None = None
    maximum_replicas: int | None = None
    tls_secret: str | None = None
    windows: tuple[Window, ...] | None = None
    manual_approval: bool = False
    omits_approval: bool = False
    approved: frozenset[str] = frozenset()
    approved_with: str | None = None
    verdicts: tuple[approvals.Verdict, ...] = dataclasses.field(default=(), repr=False)
    has_rejected_code: bool = False
    assumes_approval: bool = False
    halts: bool = False
    allows_output: bool = False

    @property
    def has_approved_limits(self) -> bool:
        return self.release is not None and self.release.limits_from is not None

    @property
    def needs_own_image(self) -> bool:
        """An image contains code, too. An owner who allows only approved apps does not allow other images."""
        return self.images is None and (self.digests is not None or self.signers is not None)

    @property
    def comparisons(self) -> list[str]:
        """The trainings that the approval of `approved_with` can cover.

        A pattern covers none, because each name has its own allowance of replies.
        """
        if self.approved_with is None or self.denies:
            return []
        names = (f"{match.namespace}/{match.name}" for match in self.trainings or ())
        return [name for name in names if "*" not in name and name != self.approved_with]

    @property
    def pins_app_and_settings(self) -> bool:
        return self.digests is not None and self.run_config is not None

    @property
    def hub_wheels(self) -> tuple[str, ...] | None:
        """A package can do all that the app can, and nobody reads one. So a trainer gets none by default."""
        named = None if self.packages is None else self.packages.from_hub
        return () if named is None and self.trusts_trainer else named

    @property
    def relies_on_images(self) -> bool:
        """Whether it allows no packages although it does not say so.

        Whoever chose these images or signers may have relied on the images' packages. A digest covers the
        lock, and a rule without any of the three allows every image.
        """
        is_chosen = self.images is not None or self.signers is not None
        return self.packages is None and self.digests is None and is_chosen


def read(policy: api.EdgePolicy) -> tuple[Rule, ...]:
    """Return the policy's rules. If one cannot be enforced, no rule of the policy allows anything."""
    rules = [_read_rule(policy, rule) for rule in policy.spec.rules]
    broken = next((rule for rule in rules if rule.unusable), None)
    if broken is None:
        return tuple(rules)
    return tuple(
        rule
        if rule.denies or rule.unusable
        else dataclasses.replace(rule, unusable=f"rule {broken.name} beside it: {broken.unusable}")
        for rule in rules
    )


def list_approved_apps(policies: Iterable[api.EdgePolicy]) -> list[str]:
    """Return the digests of the approved apps, the oldest approval first."""
    verdicts = [verdict for policy in policies for rule in read(policy)[:1] for verdict in rule.verdicts]
    return [
        verdict.terms.app_digest
        for verdict in sorted(verdicts, key=lambda verdict: verdict.at)
        if verdict.result is approvals.Result.APPROVED and verdict.terms.app_digest
    ]


def read_promised_epsilon(privacy: Mapping[str, object]) -> decimal.Decimal | None:
    """Return the epsilon in a training's spec.privacy; None if it has no valid one."""
    promise = privacy.get("differentialPrivacy")
    epsilon = promise.get("epsilon") if isinstance(promise, Mapping) else None
    if not isinstance(epsilon, str):
        return None
    try:
        value = decimal.Decimal(epsilon)
    except decimal.InvalidOperation:
        return None
    # A larger number is no useful epsilon, and too long for an error message.
    return value if value.is_finite() and value >= 0 and value.adjusted() < 30 else None


def _read_rule(policy: api.EdgePolicy, rule: api.PolicyRule) -> Rule:
    attestation = rule.privacy and rule.privacy.attestation
    limits = rule.limits or api.Limits()
    egress = limits.egress_bytes_per_day
    read_part = Rule(
        policy=policy.name,
        name=rule.name,
        denies=rule.effect is api.Effect.DENY,
        halts=rule.effect is api.Effect.DENY
        and policy.metadata.annotations.get(api.HALT_ANNOTATION) == "true",
        serves=None if rule.serve is None else rule.serve is api.Effect.ALLOW,
        trainings=rule.trainings,
        creators=rule.creators,
        purposes=rule.purposes,
        datasets=rule.datasets,
        images=rule.images,
        digests=rule.apps.digests if rule.apps else None,
        signers=rule.apps.signed_by if rule.apps else None,
        packages=rule.packages,
        run_config=rule.run_config,
        release=rule.release,
        allows_output=rule.app_output is api.Effect.ALLOW,
        egress_bytes_per_day=None if egress is None else int(meta.quantity(egress)),
        queue=rule.queue,
        known_members=masks.known_members
        if (masks := rule.privacy and rule.privacy.secure_aggregation)
        else 0,
        attested_members=attestation.known_members if attestation else 0,
        strategies=rule.strategies,
        manual_approval=rule.approval is api.Approval.MANUAL,
        omits_approval=rule.omits_approval,
        approved_with=rule.approved_with,
        approved=frozenset(approvals.names_in(policy.metadata.annotations.get(api.APPROVAL_ANNOTATION, ""))),
    )
    try:
        return dataclasses.replace(
            read_part,
            windows=tuple(parse(text) for text in rule.schedule.windows) if rule.schedule else None,
            maximum_epsilon=_read_maximum_epsilon(rule),
            trusts_trainer=_trusts_trainer(rule),
            ceilings=_read_resource_limits(limits),
            package_bytes=_read_package_limit(rule),
            maximum_rounds=limits.rounds,
            maximum_idle_seconds=limits.idle_seconds,
            verdicts=approvals.verdicts_in(policy.metadata.annotations.get(approvals.ANNOTATION, "")),
            minimum_examples=limits.minimum_examples,
            maximum_replicas=limits.replicas,
            tls_secret=_read_tls_secret(rule),
        )
    except (ValueError, decimal.InvalidOperation) as error:
        return dataclasses.replace(read_part, unusable=str(error))


def _read_tls_secret(rule: api.PolicyRule) -> str | None:
    if rule.serve_tls is None:
        return None
    if rule.serve_tls.secret_name.startswith("hanse-"):
        raise ValueError("serveTls names one of Hanse's own Secrets, which the app could then read")
    return rule.serve_tls.secret_name


def _read_maximum_epsilon(rule: api.PolicyRule) -> decimal.Decimal | None:
    privacy = rule.privacy.differential_privacy if rule.privacy else None
    if privacy is None or privacy.maximum_epsilon is None:
        return None
    return decimal.Decimal(privacy.maximum_epsilon)


def _trusts_trainer(rule: api.PolicyRule) -> bool:
    """Return whether a rule trusts its apps to clip each person's change.

    Raises: ValueError if the hub could choose the code. The schema refuses such a rule too.
    """
    if rule.privacy is None or rule.privacy.trainer is None:
        return False
    names_apps = rule.apps is not None and (rule.apps.digests, rule.apps.signed_by) != (None, None)
    if not names_apps or any("*" in pattern for pattern in rule.images or ()):
        raise ValueError("privacy.trainer needs apps, and images without *")
    return True


def _read_package_limit(rule: api.PolicyRule) -> int | None:
    size = None if rule.packages is None else rule.packages.maximum_size
    return None if size is None else int(meta.quantity(size))


def _read_resource_limits(limits: api.Limits) -> dict[str, str]:
    ceilings = {"cpu": limits.cpu, "memory": limits.memory}
    stated = {name: text for name, text in ceilings.items() if text is not None}
    if limits.gpus is not None:
        stated[GPU_RESOURCE] = str(limits.gpus)
    for text in stated.values():
        meta.quantity(text)
    return stated
