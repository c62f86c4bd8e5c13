"""Writes each new or changed decision about a training or a model service to the audit log."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
from collections.abc import Iterable

from edge_agent.audit import writer
from edge_agent.policy import decision, summaries
from edge_agent.policy.privacy import accountant
from federation.api.owner_rules import approvals
from federation.audit import events
from federation.telemetry import logs
from federation.wire.messages import assignments, served_models

_log = logs.get_logger(__name__)

_MOST_UNWRITTEN = 1000


class DecisionLog:
    """Lines that cannot be written are kept for the next call. The gate sends nothing meanwhile, because it
    needs the same log.
    """

    def __init__(self, log: writer.AuditLog) -> None:
        self._audit_log = log
        self._trainings: dict[str, events.Event] = {}
        """By uid, the last decision that was recorded."""
        self._services: dict[tuple[str, str], events.Event] = {}
        self._unwritten: collections.deque[events.Event] = collections.deque(maxlen=_MOST_UNWRITTEN)
        self._error = ""
        self._needs_sync = asyncio.Event()

    def record(
        self,
        decisions: Iterable[tuple[assignments.Checked, decision.Decision]],
        services: Iterable[tuple[served_models.ServedModel, decision.Decision]] = (),
    ) -> None:
        """Take the decisions about some trainings and all services. This does not wait for the disk."""
        for assignment, decided in decisions:
            details = {
                "uid": assignment.uid,
                "image": assignment.image,
                "client_app": assignment.client_app,
                "purpose": assignment.purpose,
                "creator": assignment.creator,
                # The gate's lines have this name, not that of the training whose model is evaluated.
                "evaluation": assignment.name if assignment.evaluates else "",
            }
            event = _event(
                assignment.training, assignment.dataset, assignment.proven_digest, details, decided
            )
            self._trainings[assignment.uid] = self._append_if_new(event, self._trainings.get(assignment.uid))
        earlier, self._services = self._services, {}
        for model, decided in services:
            details = {
                "service": model.name,
                "version": model.version,
                "image": model.image,
                "predictor": model.predictor,
            }
            event = _event(
                f"{model.namespace}/{model.training}", model.dataset, model.app_digest, details, decided
            )
            self._services[model.key] = self._append_if_new(event, earlier.get(model.key))
        self._write()

    def retain(self, assigned: Iterable[assignments.Checked]) -> None:
        """Forget all other trainings, so that the decision about one that returns is recorded again."""
        uids = {assignment.uid for assignment in assigned}
        self._trainings = {uid: event for uid, event in self._trainings.items() if uid in uids}

    def _append_if_new(self, event: events.Event, earlier: events.Event | None) -> events.Event:
        """Return the part of the event with which the next one is compared."""
        # The message of a wait may count the progress of a download.
        essence = dataclasses.replace(event, message="") if event.kind is events.Kind.WAITING else event
        if essence != earlier:
            self._unwritten.append(event)
            self._write()  # one call may have more decisions than the queue holds
        return essence

    def _write(self) -> None:
        try:
            while self._unwritten:
                self._audit_log.append(self._unwritten[0], synced=False)
                self._unwritten.popleft()
                self._error = ""
                self._needs_sync.set()
        except writer.AuditError as error:
            if str(error) != self._error:
                _log.warning("decision not written to the audit log", error=str(error))
            self._error = str(error)

    async def run(self) -> None:
        """Sync new lines until cancelled."""
        while await self._needs_sync.wait():
            self._needs_sync.clear()
            with contextlib.suppress(writer.AuditError):  # the next line reports a lasting error
                await asyncio.to_thread(self._audit_log.sync)


def _event(
    training: str, dataset: str, app_digest: str, details: dict[str, str | None], decided: decision.Decision
) -> events.Event:
    if isinstance(decided, decision.Allowed):
        kind, reason = events.Kind.ALLOWED, ""
        message = f"may send {summaries.describe_release(decided.owners_release)}"
        if decided.masks is not None and decided.owners_release is None:
            message = "may send arrays and metrics of any name and size"
        if (terms := decided.privacy) is not None:
            epsilon = accountant.format_spent(terms.allowance, terms.delta)
            message = f"may send {summaries.describe_privacy(terms, epsilon, has_trainer=terms.has_trainer)}"
            details["trainer_persons"] = str(terms.trainer_persons or "")
        if decided.approved_replies:
            message += f"; at most {decided.approved_replies:,} replies"
        if decided.allowance:
            message += f", of {decided.allowance:,} for all runs of its project"
        if decided.masks is not None:
            message += f". {decided.masks.describe(shares_noise=decided.may_share_noise).removesuffix('.')}"
        if decided.attestation is not None:
            message += "; only to an attested aggregator"
        if "service" in details:
            message = "its model may answer requests"
        details |= {
            "policy": decided.policy,
            "signatures": "; ".join(signature.description for signature in decided.signed_by),
        }
        if decided.egress_bytes_per_day is not None:
            details["egress_bytes_per_day"] = str(decided.egress_bytes_per_day)
    else:
        kind = events.Kind.REFUSED if isinstance(decided, decision.Refused) else events.Kind.WAITING
        reason, message = str(decided.reason), decided.message
    if not isinstance(decided, decision.Waiting) and (verdict := decided.verdict) is not None:
        details |= {
            "request": verdict.terms.id,
            "run_config": approvals.bounded(verdict.terms.run_config, events.NAME_CHARACTERS),
            "decided_by": verdict.by,
            "decided_at": verdict.at.isoformat(),
            "expires": verdict.expires.isoformat() if verdict.expires else None,
        }
    elif isinstance(decided, decision.Allowed) and decided.is_approved_by_name:
        details["request"] = "any under this name"
    return events.Event(
        kind,
        training=training,
        dataset=dataset,
        app_digest=app_digest,
        rule=decided.rule,
        reason=reason,
        message=message,
        details={name: text for name, text in details.items() if text},
    )
