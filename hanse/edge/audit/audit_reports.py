"""The report of an audit log for a data protection officer: who used which data, for what, and what left.

The gate's lines name only the training. Creator, purpose and approval come from the last line before them
that allowed this training, even if that line is older than the period.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime as dt
import functools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from edge_agent.audit import verification
from federation.api import sentences
from federation.api.statuses import older_wording
from federation.audit import events
from federation.masks import messages as mask_messages
from federation.system import durable
from hanse.common.display.html_elements import definitions, document, element, table_of
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge.audit import audit_logs, audit_sources, privacy_totals

_UNKNOWN = "not recorded"
_DAY_MILLISECONDS = 24 * 3600 * 1000
_Section = Iterator[ET.Element]


@dataclasses.dataclass
class Sent:
    """What has left.

    replies: of the app. The gate's own steps for masks are none, and count only in `all_bytes`.
    content_bytes: the values that come from the app; all bytes of a reply whose line does not tell them.
    kinds: how many replies were masked, had noise, were only filtered, or none of that.
    """

    replies: int = 0
    all_bytes: int = 0
    content_bytes: int = 0
    kinds: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)

    def add(self, event: events.Event, allowance: events.Event | None) -> None:
        self.all_bytes += event.size_bytes or 0
        # Without a release, the app itself answers a message of this type. Earlier gates state no content.
        has_release = "content_bytes" in event.details or (
            allowance and not older_wording.allows_everything(allowance.message)
        )
        if event.message_type == mask_messages.MESSAGE_TYPE and has_release and not event.filters:
            return
        stated = audit_logs.read_content_bytes(event)
        self.content_bytes += (event.size_bytes or 0) if stated is None else stated
        self.replies += 1
        plain = "arrays" if event.message_type.startswith("train") else "metrics"
        protections = {"masks", "privacy"}.intersection(event.filters)
        if protections and event.message_type.startswith("evaluate"):
            protections = protections - {"masks"} | {
                "masked metrics" if "masks" in protections else "metrics"
            }
        for kind in protections or [plain if event.filters else ""]:
            self.kinds[kind] += 1


@dataclasses.dataclass
class Use:
    """A training on one dataset, under one decision. allowance: None if the log no longer has that line."""

    first: events.Entry
    last: events.Entry
    allowance: events.Event | None
    sent: Sent = dataclasses.field(default_factory=Sent)
    stops: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    privacy: privacy_totals.PrivacyTotal = dataclasses.field(default_factory=privacy_totals.PrivacyTotal)


@dataclasses.dataclass
class Summary:
    """What happened in a period.

    oldest: the first line of each edge's log, also if it is before the period.
    refusals: the last line of each different refusal or wait.
    days: what left, by day (UTC), edge, training and dataset.
    stops: how many replies were stopped and the last line, by edge, training, dataset and cause.
    privacy: the private replies of all trainings, by edge and dataset.
    without_noise: all other replies, by edge and dataset, and then by training.
    """

    oldest: dict[str, events.Entry] = dataclasses.field(default_factory=dict)
    uses: dict[object, Use] = dataclasses.field(default_factory=dict)
    refusals: dict[object, events.Entry] = dataclasses.field(default_factory=dict)
    days: dict[tuple[str, str, str, str], Sent] = dataclasses.field(default_factory=dict)
    stops: dict[tuple[str, str, str, str], tuple[int, events.Entry]] = dataclasses.field(default_factory=dict)
    privacy: dict[tuple[str, str], privacy_totals.PrivacyTotal] = dataclasses.field(default_factory=dict)
    without_noise: dict[tuple[str, str], dict[str, Sent]] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Reading:
    """Logs as they were at one time. checks: as `audit_logs.verify` returns them. Times are milliseconds."""

    summary: Summary
    checks: Sequence[Mapping[str, Any]]
    since: float
    now: float

    def html(self) -> str:
        return _html(self.summary, self.checks, self.since, self.now)


def summarise(entries: Iterable[events.Entry], since_milliseconds: float = 0) -> Summary:
    summary = Summary()
    allowances: dict[tuple[str, ...], events.Event] = {}
    for entry in entries:
        event = entry.event
        summary.oldest.setdefault(entry.cluster, entry)
        place = (entry.cluster, _own_name(event), event.dataset, event.app_digest)
        is_allowance = event.kind is events.Kind.ALLOWED and not event.message_type
        if is_allowance and "service" not in event.details:
            allowances[place] = event
        if entry.time_milliseconds < since_milliseconds:
            continue
        if event.kind in (events.Kind.REFUSED, events.Kind.WAITING):
            summary.refusals[place, event.reason, event.message] = entry
        if not is_allowance and event.kind not in (events.Kind.SENT, events.Kind.STOPPED):
            continue
        allowance = event if is_allowance else allowances.get(place)
        key = (place, event.rule, allowance and (allowance.message, *sorted(allowance.details.items())))
        use = summary.uses.get(key) or summary.uses.setdefault(key, Use(entry, entry, allowance))
        use.last = entry
        if event.kind is events.Kind.STOPPED:
            use.stops[event.reason or "no cause recorded"] += 1
            cause = (entry.cluster, event.training, event.dataset, event.reason)
            summary.stops[cause] = summary.stops.get(cause, (0, entry))[0] + 1, entry
        elif event.kind is events.Kind.SENT:
            use.sent.add(event, allowance)
            date = _format_day(entry.time_milliseconds // _DAY_MILLISECONDS)
            day = (date, entry.cluster, event.training, event.dataset)
            _find_sent(summary.days, day).add(event, allowance)
            dataset = (entry.cluster, event.dataset)
            if "privacy" in event.filters:
                use.privacy.add(event)
                summary.privacy.setdefault(dataset, privacy_totals.PrivacyTotal()).add(event)
            else:
                trainings = summary.without_noise.setdefault(dataset, {})
                _find_sent(trainings, event.training).add(event, allowance)
    return summary


def _find_sent(totals: dict[Any, Sent], key: object) -> Sent:
    return totals.get(key) or totals.setdefault(key, Sent())


@functools.lru_cache(1)
def _format_day(days: int) -> str:
    return _time(days * _DAY_MILLISECONDS)[:10]


def read(
    session: Session,
    sources: Sequence[audit_sources.Source],
    *,
    since_seconds: float | None = None,
    key: Path | None = None,
    after: events.Position | None = None,
) -> Reading:
    """Verify the logs, and sum them up. Raises: Refused, Failed."""
    now = dt.datetime.now(dt.UTC).timestamp() * 1000
    since = 0 if since_seconds is None else max(0, now - since_seconds * 1000)
    summary, checks = audit_logs.summarise_and_verify(
        session, sources, key, after, functools.partial(summarise, since_milliseconds=since)
    )
    return Reading(summary, checks, since, now)


def write(
    session: Session,
    sources: Sequence[audit_sources.Source],
    file: Path,
    *,
    since_seconds: float | None = None,
    key: Path | None = None,
    after: events.Position | None = None,
) -> bool:
    """Verify the logs, write the report, and return whether they are intact. Raises: Refused, Failed."""
    if file.exists() and any(file.samefile(path) for source in sources for path in source.segments):
        raise Refused(f"{file} is the log itself; choose another file for the report")
    reading = read(session, sources, since_seconds=since_seconds, key=key, after=after)
    try:
        durable.replace(file, reading.html().encode())
    except OSError as error:
        raise Refused(f"{file} cannot be written: {error.strerror}") from error
    return not any(check["findings"] for check in reading.checks)


def _own_name(event: events.Event) -> str:
    """Return the training as the gate's lines name it."""
    evaluation = event.details.get("evaluation")
    return f"{event.training.partition('/')[0]}/{evaluation}" if evaluation else event.training


def _time(milliseconds: float) -> str:
    return f"{dt.datetime.fromtimestamp(milliseconds // 1000, dt.UTC):%Y-%m-%d %H:%M}"


def _html(summary: Summary, checks: Sequence[Mapping[str, Any]], since: float, now: float) -> str:
    title = f"Use of data at {sentences.listed(sorted(summary.oldest)) or checks[0]['log']}"
    start = since or min((entry.time_milliseconds for entry in summary.oldest.values()), default=now)
    body = element(
        "body",
        element("h1", title),
        element("p", f"From {_time(start)} to {_time(now)}. All times are in UTC."),
        *_warnings(summary, checks, since),
        _totals(summary),
    )
    sections = {
        "Who used which data": _uses(summary),
        **({"Differential privacy, by dataset": _privacy(summary)} if summary.privacy else {}),
        "What left, by day": _days(summary),
        "What was refused or had to wait": _refusals(summary),
        "The log behind this report": _checks(checks),
    }
    for heading, section in sections.items():
        content = list(section) or [element("p", "Nothing in this period.", look="note")]
        body.append(element("section", element("h2", heading), *content))
    return document(title, body)


def _warnings(summary: Summary, checks: Sequence[Mapping[str, Any]], since: float) -> _Section:
    for check in checks:
        if findings := [finding["message"] for finding in check["findings"]]:
            if len(findings) >= verification.MOST_FINDINGS:
                findings.append("later lines were not checked")
            text = (
                f"The log of {check['log']} is damaged, so this report may be wrong: {'; '.join(findings)}."
            )
            yield element("p", text, look="warning")
    for cluster, entry in summary.oldest.items():
        if entry.position.sequence > 1 and entry.time_milliseconds > since:
            text = (
                f"The log of {cluster} begins with line {entry.position.sequence}, at "
                f"{_time(entry.time_milliseconds)}. This report does not cover what happened before."
            )
            yield element("p", text, look="warning")


def _totals(summary: Summary) -> ET.Element:
    uses = summary.uses.values()
    totals = {
        "allowed trainings": f"{len({use.first.event.training for use in uses}):,}",
        "messages sent": f"{sum(use.sent.replies for use in uses):,}",
        "sent in total": sentences.size(sum(use.sent.all_bytes for use in uses)),
        "of it from apps": sentences.size(sum(use.sent.content_bytes for use in uses)),
        "replies stopped": f"{sum(use.stops.total() for use in uses):,}",
    }
    tiles = (element("div", element("b", total), element("p", label)) for label, total in totals.items())
    return element("div", *tiles, look="tiles")


def _uses(summary: Summary) -> _Section:
    if summary.uses:
        note = "The creator and the purpose are what the hub stated. The edge cannot check them."
        yield element("p", note, look="note")
    for use in summary.uses.values():
        event, details = use.first.event, use.allowance.details if use.allowance else {}
        edge = f" at {use.first.cluster}" if len(summary.oldest) > 1 else ""
        stops = ", ".join(f"{cause}: {count:,}" for cause, count in use.stops.most_common())
        policy = details.get("policy")
        yield element("h3", f"{event.training} on {event.dataset}{edge}")
        yield definitions(
            {
                "Creator": details.get("creator", _UNKNOWN),
                "Purpose": details.get("purpose", _UNKNOWN),
                "Model service": details.get("service"),
                "Evaluation of its model": details.get("evaluation"),
                "When": f"{_time(use.first.time_milliseconds)} to {_time(use.last.time_milliseconds)}",
                "App": event.app_digest or details.get("client_app", "installed in an image"),
                "Image": details.get("image"),
                "Predictor": details.get("predictor"),
                "Run config": details.get("run_config"),
                "Signatures": details.get("signatures"),
                "Rule": f"{event.rule} of the policy {policy}" if policy else event.rule,
                "Approval": _approval(use.allowance),
                "What was allowed": use.allowance and use.allowance.message,
                "What left": _amount(use.sent),
                "What the hub could read": _readable(use),
                **use.privacy.describe(),
                "Stopped replies": stops,
            }
        )


def _privacy(summary: Summary) -> _Section:
    note = (
        "These figures count the replies that left with the gate's noise in this period, from any training. "
        "The budget also counts earlier replies, and those that were charged but never left. Neither "
        "covers replies without noise, or those of another dataset with the same people."
    )
    yield element("p", note, look="note")
    for (cluster, dataset), total in sorted(summary.privacy.items()):
        yield element("h3", f"{dataset} at {cluster}" if len(summary.oldest) > 1 else dataset)
        rows = total.describe()
        if warning := _warn_of_plain_replies(summary.without_noise.get((cluster, dataset), {})):
            yield element("p", warning, look="warning")
            rows = {f"{label} (replies with noise only)": text for label, text in rows.items()}
        yield definitions(rows)


def _warn_of_plain_replies(by_training: Mapping[str, Sent]) -> str:
    with_content = {training: sent for training, sent in by_training.items() if sent.content_bytes}
    if not with_content:
        return ""
    replies = sum(sent.replies for sent in with_content.values())
    content_bytes = sum(sent.content_bytes for sent in with_content.values())
    return (
        f"No epsilon holds for this dataset as a whole, because {replies:,} "
        f"{'reply' if replies == 1 else 'replies'} of {sentences.listed(sorted(with_content))} left without "
        f"the gate's noise in this period, with {content_bytes:,} bytes from the app."
    )


def _amount(sent: Sent) -> str:
    amount = f"{sent.all_bytes:,} bytes in {sent.replies:,} {'message' if sent.replies == 1 else 'messages'}"
    if sent.content_bytes == sent.all_bytes:
        return amount
    return f"{amount}. {sent.content_bytes:,} bytes are from the app, and the rest is overhead."


def _readable(use: Use) -> str:
    """The gate's own lines say what it has done to each reply."""
    unmasked = "Metrics and the declared number of examples"
    kinds = use.sent.kinds
    # The updates of a private dataset have no metrics, so only its evaluations can have unmasked ones.
    if kinds["masked metrics"] or (kinds["privacy"] and not kinds["metrics"]):
        unmasked = "The declared number of examples and the sizes of the messages"
    meanings = {
        "masks": "The model's numbers left masked in {}. The hub could read only their sum with those "
        f"of other edges. {unmasked} were not masked.",
        "masked metrics": "The metrics left masked in {}. The hub could read only the mean of all edges.",
        "privacy": "The gate added noise to {}, which limits what the hub can learn about one person.",
        "arrays": "The hub could read the model's numbers and the metrics that the rule allows in {}.",
        "metrics": "The hub could read the metrics that the rule allows in {}.",
        "": "The hub could read all that the app sent in {}.",
    }
    return " ".join(
        meaning.format(f"{count:,} {'message' if count == 1 else 'messages'}")
        for kind, meaning in meanings.items()
        if (count := kinds[kind])
    )


def _approval(allowance: events.Event | None) -> str:
    if allowance is None:
        return "unknown, because the log no longer has the decision"
    details = allowance.details
    if "decided_at" not in details:
        return "by name, for any app" if "request" in details else "none recorded"
    expiry = f", valid until {details['expires']}" if "expires" in details else ""
    return f"by {details.get('decided_by', 'an unknown user')} at {details['decided_at']}{expiry}"


def _days(summary: Summary) -> _Section:
    rows = [
        [*day, f"{sent.replies:,}", f"{sent.all_bytes:,}", f"{sent.content_bytes:,}"]
        for day, sent in sorted(summary.days.items())
    ]
    if rows:
        yield table_of(
            ["day", "edge", "training", "dataset", "messages", "bytes", "of them from the app"], rows
        )


def _refusals(summary: Summary) -> _Section:
    rows = []
    for entry in sorted(summary.refusals.values(), key=lambda entry: entry.time_milliseconds):
        event = entry.event
        decider = f" (by {event.details['decided_by']})" if "decided_by" in event.details else ""
        creator = event.details.get("creator", _UNKNOWN)
        cause = f"{event.kind}{decider}: {event.message or event.reason}"
        rows.append([_time(entry.time_milliseconds), event.training, event.dataset, creator, cause])
    if rows:
        yield element(
            "div", table_of(["last time", "training", "dataset", "creator", "why"], rows), look="texts"
        )


def _checks(checks: Sequence[Mapping[str, Any]]) -> _Section:
    for check in checks:
        intact = f"Lines {check['firstLine']:,} to {check['lastLine']:,} are signed and form one chain."
        ending = (
            f"It is compared with line {check['publishedLine']:,}, which the edge has published."
            if check["publishedLine"]
            else "No published head was compared, so lines may have been cut off."
        )
        yield element("h3", check["log"])
        yield definitions(
            {
                "Check": "The log is damaged; see above." if check["findings"] else intact,
                "End of the log": ending,
                "Head": check["head"],
                "Public key": check["publicKey"].strip(),
            }
        )
    note = "This file is not signed. To check it, run `hanse audit verify` on the log, and compare the head."
    yield element("p", note, look="note")
