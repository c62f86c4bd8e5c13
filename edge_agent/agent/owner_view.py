"""Shows the owner what runs, what waits for an approval, and what is left of each privacy budget."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Iterator

from edge_agent.agent import backends, client_supervisor, lifecycle
from edge_agent.agent import decider as deciders
from edge_agent.agent.datasets import offers
from edge_agent.agent.owner import owner_usage
from edge_agent.policy import decision, reviews, rules
from federation.api import meta
from federation.api.dataset import MOST_LISTED_TRAININGS, ClientUse
from federation.api.owner_rules import approvals
from federation.api.policy import EdgePolicy
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

REFRESH_SECONDS = 300.0
"""A client's times change all the time, and each change that the owner sees is a write of a status."""


class OwnerView:
    """Collects these facts. The backend writes them into statuses, or into a machine's report."""

    def __init__(
        self,
        backend: backends.Backend,
        machine: lifecycle.AssignmentStateMachine,
        decider: deciders.Decider,
        supervisor: client_supervisor.Supervisor,
    ) -> None:
        self._backend = backend
        self._lifecycle = machine
        self._decider = decider
        self._supervisor = supervisor
        self._reloaded: dict[str, str] = {}
        """By dataset: the owner's latest reload, once no client has the earlier data open."""
        self._clients: dict[str, tuple[ClientUse, ...]] = {}
        self._client_messages: list[tuple[str, str]] = []
        self._clients_shown_at = 0.0

    def confirm_reloads(self) -> None:
        """Note the finished reloads. Call it only after the lifecycle has acted on the current offers."""
        stopping = self._lifecycle.list_datasets_of_stopping_clients()
        self._reloaded = {
            offer.name: offer.reload
            for offer in self._decider.declared.offers
            if offer.reload and offer.name not in stopping
        }

    async def update(
        self, now: dt.datetime, decisions: deciders.Decisions, empty_datasets: frozenset[str]
    ) -> None:
        declared = self._decider.declared
        in_use: dict[str, set[str]] = {}
        for assignment in self._lifecycle.list_using_data(with_idle=True):
            in_use.setdefault(assignment.dataset, set()).add(assignment.training)
        waiting = self._list_approval_requests(now, decisions)
        if (reviewed_apps := self._backend.reviewed_apps) is not None:
            digests = (request.terms.app_digest for requests in waiting.values() for request in requests)
            reviewed_apps.want(list(filter(None, digests)), rules.list_approved_apps(declared.policies))
        budgets = {
            offer.name: self._decider.admission.status(
                offer.protection, self._lifecycle.assignments(), self._supervisor.sentence(offer.name)
            )
            for offer in declared.offers
            if offer.protection is not None
        }
        self._refresh_clients(asyncio.get_running_loop().time())
        usage = owner_usage.Usage(
            waiting=waiting,
            allowances={
                policy.name: tuple(self._list_allowances(policy, now)) for policy in declared.policies
            },
            trainings={dataset: sorted(trainings) for dataset, trainings in in_use.items()},
            clients=self._clients,
            budgets=budgets,
            reloaded=self._reloaded,
            empty_datasets=empty_datasets,
        )
        await self._backend.show_usage(usage)

    def _list_allowances(self, policy: EdgePolicy, now: dt.datetime) -> Iterator[approvals.Allowance]:
        try:
            verdicts = approvals.verdicts_in(policy.metadata.annotations.get(approvals.ANNOTATION, ""))
        except ValueError:  # the policy's condition says so
            return
        for verdict in approvals.list_latest(verdicts)[-approvals.MOST_ALLOWANCES :]:
            store, remaining = self._backend.gate.allowances, 0
            is_counted = self._backend.is_simulated or verdict.ledger == store.read_ledger()
            if is_counted and not verdict.has_expired(now):
                remaining = max(store.count_remaining(verdict.id, verdict.allowance) or 0, 0)
            yield approvals.Allowance(
                project=verdict.terms.project or "", replies=verdict.allowance, remaining_replies=remaining
            )

    def _refresh_clients(self, now: float) -> None:
        clients = self._lifecycle.list_idling(now)[:MOST_LISTED_TRAININGS]
        messages = [(assignment.uid, message) for assignment, message, _ in clients]
        if messages == self._client_messages and now < self._clients_shown_at + REFRESH_SECONDS:
            return
        self._client_messages, self._clients_shown_at = messages, now
        uses: dict[str, tuple[ClientUse, ...]] = {}
        for assignment, message, times in clients:
            use = ClientUse(
                training=assignment.training,
                message=message[:256],
                held_seconds=round(times.held_seconds),
                used_seconds=round(times.used_seconds),
            )
            uses[assignment.dataset] = (*uses.get(assignment.dataset, ()), use)
        self._clients = uses

    def _list_approval_requests(
        self, now: dt.datetime, decisions: deciders.Decisions
    ) -> dict[str, list[approvals.ApprovalRequest]]:
        """Return what waits for the owner, by the name of the policy that asks."""
        waiting: dict[str, list[approvals.ApprovalRequest]] = {}
        for assignment, decided in decisions:
            if assignment.failed or not isinstance(decided, decision.Waiting) or decided.terms is None:
                continue
            try:
                request = self._build_approval_request(assignment, decided.rule, now)
            except Exception:  # an invalid assignment must not end the agent
                _log.debug("assignment not understood", uid=assignment.uid, exc_info=True)
                continue
            waiting.setdefault(decided.policy, []).append(request)
        for decided, warnings in self._list_waiting_models(now):
            assert decided.terms is not None
            request = approvals.ApprovalRequest(
                terms=decided.terms,
                rule=decided.rule,
                leaves=("The model answers requests at this edge; the hub learns its state.",),
                warnings=warnings,
                mirror=self._backend.mirror,
            )
            if all(other.terms != request.terms for other in waiting.get(decided.policy, ())):
                waiting.setdefault(decided.policy, []).append(request)
        return waiting

    def _list_waiting_models(
        self, now: dt.datetime
    ) -> Iterator[tuple[decision.Waiting, tuple[str, ...] | None]]:
        """Yield the decision about each model that needs an approval now or soon, with its warnings."""
        servers, declared = self._backend.servers, self._decider.declared
        if servers is None:
            return
        for _, decided in servers.decisions():
            if isinstance(decided, decision.Waiting) and decided.terms is not None:
                yield decided, None
        for request in servers.list_serving_requests(declared):
            decided, warnings = declared.decide(request, now), None
            verdict = decided.verdict if isinstance(decided, decision.Allowed) else None
            if verdict is not None and verdict.expires is not None and verdict.expires_soon(now):
                decided = declared.decide(request, verdict.expires)  # another approval may cover it then
                warnings = (
                    "This model stops serving when its approval expires at "
                    f"{meta.timestamp(verdict.expires)}. Approve it again before then.",
                )
            if isinstance(decided, decision.Waiting) and decided.terms is not None:
                yield decided, warnings

    def _build_approval_request(
        self, assignment: assignments.Checked, rule: str, now: dt.datetime
    ) -> approvals.ApprovalRequest:
        offer = self._decider.find_offer(assignment.dataset)
        assert offer is not None, "only a training on an offered dataset waits for an approval"
        available = 0.0
        if offer.protection is not None:
            available = self._decider.admission.compute_available(
                assignment, offer.protection, self._lifecycle.assignments()
            )
        installed = None if assignment.packages is None else self._backend.find_installed(assignment.packages)
        return reviews.build_approval_request(
            self._decider.build_request(assignment, offer),
            rule,
            self._decider.declared.policies,
            now,
            protection=offer.protection,
            available=available,
            dataset_bytes=offers.size_of(offer),
            node_config=offer.node_config,
            dataset_warnings=offer.warnings,
            mirror=self._backend.mirror,
            installed=installed,
        )
