"""Tells the owner what needs attention, as Kubernetes Events and as metrics.

An Event is repeated each hour while its cause lasts, because Kubernetes deletes Events after an hour.
"""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import datetime as dt
import enum
import pathlib
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence

from edge_agent.agent.owner import owner_metrics, owner_objects, owner_webhook
from federation.api import meta, sentences
from federation.api.owner_rules import approvals, dataset_privacy
from federation.api.text import untrusted_text
from federation.audit import events, files
from federation.kube import client, errors
from federation.telemetry import logs
from federation.telemetry.metrics import Sample

_log = logs.get_logger(__name__)

POLL_SECONDS = 10.0
REPEAT_AFTER = dt.timedelta(hours=1)
MOST_PER_REASON = 100
"""How many Events of one reason are created within REPEAT_AFTER. The hub can cause any number of requests."""
NEARLY_FULL_SHARE = 0.8
LOW_FREE_BYTES = 64 * 2**20


class _Reason(enum.StrEnum):
    APPROVAL_NEEDED = "ApprovalNeeded"
    DUPLICATE_AGENT = "DuplicateAgent"
    REPLY_STOPPED = "ReplyStopped"
    BUDGET_LOW = "BudgetLow"
    AUDIT_LOG_NEARLY_FULL = "AuditLogNearlyFull"


@dataclasses.dataclass(frozen=True, slots=True)
class OwnerState:
    """Holds the facts from which the notices follow.

    waiting: by the policy's name. budgets: by the dataset's spec.name.
    """

    owned: owner_objects.Owned
    waiting: Mapping[str, Sequence[approvals.ApprovalRequest]]
    budgets: Mapping[str, dataset_privacy.PrivacyStatus]


@dataclasses.dataclass(frozen=True, slots=True)
class _Notice:
    """Describes one thing that needs the owner's attention.

    subject: what tells it from other notices of its reason.
    """

    about: owner_objects.Declared
    reason: _Reason
    subject: str
    message: str


class OwnerEvents:
    """`run` creates the Events, and keeps `samples` current. Counters start at zero with the agent."""

    def __init__(
        self,
        api: client.Client,
        namespace: str,
        gate_state_directory: pathlib.Path,
        read_state: Callable[[], OwnerState],
        now: Callable[[], dt.datetime],
    ) -> None:
        self._api = api
        self._namespace = namespace
        self._directory = gate_state_directory
        self._read_state = read_state
        self._now = now
        self._tail: files.Tail | None = None
        self._counts: collections.Counter[tuple[events.Kind, str]] = collections.Counter()
        self._unreported_stops: dict[tuple[str, str, str], None] = {}
        self._log_fill = 0.0
        self._free_bytes: int | None = None
        self._created_at: dict[tuple[str, str], dt.datetime] = {}
        self._unreported_copy = ""
        self.samples: Sequence[Sample] = ()

    def report_copy(self, message: str) -> None:
        """Tell the owner that a second agent uses this edge's certificate."""
        self._unreported_copy = message

    async def run(self) -> None:
        while True:
            await self.update()
            await asyncio.sleep(POLL_SECONDS)

    async def update(self) -> None:
        try:
            await asyncio.to_thread(self._read_log)
        except OSError as error:
            _log.warning("audit log not read for events", error=str(error))
        owner_state, now = self._read_state(), self._now()
        self.samples = tuple(self._samples(owner_state))
        self._created_at = {key: at for key, at in self._created_at.items() if now - at < REPEAT_AFTER}
        try:
            for notice in self._notices(owner_state):
                key = notice.reason, notice.subject
                recent_count = sum(reason == notice.reason for reason, _ in self._created_at)
                if key not in self._created_at and recent_count < MOST_PER_REASON:
                    await self._api.create(self._event(notice, now))
                    self._created_at[key] = now
        except errors.KubernetesError as error:
            _log.warning("event not created", error=str(error))
        else:
            self._unreported_stops.clear()
            if owner_state.owned.datasets:
                self._unreported_copy = ""

    def _read_log(self) -> None:
        directory = self._directory / files.DIRECTORY
        if self._tail is None:
            head = files.head(self._directory)
            self._tail = files.Tail(directory, head.sequence if head else 0)
        for entry, _ in self._tail.read():
            event = entry.event
            is_stop = event.kind is events.Kind.STOPPED
            self._counts[event.kind, event.dataset] += 1 if is_stop else event.size_bytes or 0
            if is_stop and len(self._unreported_stops) < MOST_PER_REASON:
                self._unreported_stops[event.dataset, event.training, event.reason] = None
        segments = files.segments(directory) if directory.is_dir() else []
        log_bytes = sum(path.stat().st_size for path in segments)
        self._free_bytes = shutil.disk_usage(self._directory).free
        self._log_fill = log_bytes / max(1, log_bytes + self._free_bytes)

    def _samples(self, owner_state: OwnerState) -> Iterator[Sample]:
        for policy in owner_state.owned.policies:
            yield Sample(owner_metrics.WAITING, len(owner_state.waiting.get(policy.name, ())), (policy.name,))
        for dataset in owner_state.owned.datasets:
            if dataset.name in owner_state.owned.shadowed:
                continue
            name = dataset.spec.name
            yield Sample(owner_metrics.STOPPED, self._counts[events.Kind.STOPPED, name], (name,))
            yield Sample(owner_metrics.SENT_BYTES, self._counts[events.Kind.SENT, name], (name,))
            if dataset.spec.privacy is not None and name in owner_state.budgets:
                yield Sample(owner_metrics.BUDGET, float(dataset.spec.privacy.epsilon), (name,))
                yield Sample(
                    owner_metrics.BUDGET_LEFT, float(owner_state.budgets[name].left_epsilon), (name,)
                )
        if self._free_bytes is not None:
            yield Sample(owner_metrics.LOG_FILL, self._log_fill)
            yield Sample(owner_metrics.FREE_BYTES, self._free_bytes)

    def _notices(self, owner_state: OwnerState) -> Iterator[_Notice]:
        owned = owner_state.owned
        for policy in owned.policies:
            for request in owner_state.waiting.get(policy.name, ()):
                terms = request.terms
                message = (
                    f"{terms.training} waits for your approval to use {terms.dataset}; see `hanse approve`"
                )
                if terms.use is approvals.Use.SERVICE and request.warnings:  # its approval expires soon
                    message = " ".join((f"{message}.", *request.warnings))
                yield _Notice(policy, _Reason.APPROVAL_NEEDED, terms.id, message)
        datasets = {item.spec.name: item for item in owned.datasets if item.name not in owned.shadowed}
        for name, dataset in datasets.items() if self._unreported_copy else ():
            yield _Notice(dataset, _Reason.DUPLICATE_AGENT, name, self._unreported_copy)
        for name, training, cause in self._unreported_stops:
            if name in datasets:
                message = f"the gate stopped a reply of {training} ({cause}); see `hanse audit show`"
                yield _Notice(datasets[name], _Reason.REPLY_STOPPED, f"{name} {training} {cause}", message)
        for name, status in owner_state.budgets.items():
            privacy = datasets[name].spec.privacy if name in datasets else None
            if privacy and owner_webhook.is_low(status, privacy.epsilon):
                message = (
                    f"epsilon {status.left_epsilon} of {privacy.epsilon} is left per {privacy.unit_name} "
                    "for further trainings"
                )
                yield _Notice(datasets[name], _Reason.BUDGET_LOW, name, message)
        for policy in owned.policies[:1]:  # the log's status is in the policies
            if self._log_fill >= NEARLY_FULL_SHARE:
                message = (
                    f"the audit log takes {self._log_fill:.0%} of the space that its volume has for it, and "
                    "at 100% nothing leaves the edge; run `hanse audit archive DIR`"
                )
                yield _Notice(policy, _Reason.AUDIT_LOG_NEARLY_FULL, "size", message)
            if self._free_bytes is not None and self._free_bytes < LOW_FREE_BYTES:
                message = (
                    f"the volume of the audit log has {sentences.size(self._free_bytes)} free, and nothing "
                    "leaves the edge when it is full; run `hanse audit archive DIR`, or enlarge the PVC "
                    "hanse-gate"
                )
                yield _Notice(policy, _Reason.AUDIT_LOG_NEARLY_FULL, "volume", message)

    def _event(self, notice: _Notice, now: dt.datetime) -> client.Object:
        about, moment = notice.about, f"{now.astimezone(dt.UTC):%Y-%m-%dT%H:%M:%SZ}"
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"generateName": "hanse-agent-", "namespace": self._namespace},
            "involvedObject": {
                "apiVersion": meta.API_VERSION,
                "kind": about.kind,
                "namespace": self._namespace,
                "name": about.name,
                "uid": about.metadata.uid,
            },
            "type": "Normal" if notice.reason is _Reason.APPROVAL_NEEDED else "Warning",
            "reason": notice.reason,
            "message": untrusted_text.one_line(notice.message, 1024),
            "source": {"component": "hanse-agent"},
            "firstTimestamp": moment,
            "lastTimestamp": moment,
            "count": 1,
        }
