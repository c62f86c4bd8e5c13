"""Decides about each assignment: by the owner's rules, by what the backend can run, and by the budget."""

from __future__ import annotations

import dataclasses
import datetime as dt
import functools
from collections.abc import Callable, Sequence

from edge_agent.agent import backends, lifecycle
from edge_agent.agent.clients import client_workloads, setups
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import allowances, begun_trainings, revisions
from edge_agent.agent.owner import owner_files
from edge_agent.agent.sample_and_aggregate import admission
from edge_agent.gate.filtering import approval_counts
from edge_agent.policy import combining, decision, idle_clients, projects, shortfalls
from federation.api.statuses import cluster_reasons, reasons
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

Decisions = list[tuple[assignments.Checked, decision.Decision]]


class Decider:
    """Gathers the inputs of the pure policy, and adds what only this edge's state can tell."""

    def __init__(
        self,
        cluster: str,
        backend: backends.Backend,
        machine: lifecycle.AssignmentStateMachine,
        now: Callable[[], dt.datetime],
    ) -> None:
        self._cluster = cluster
        self._backend = backend
        self._lifecycle = machine
        self._now = now
        self.admission = admission.Admission(
            backend.gate.state_directory, backend.witnessed_budgets, backend.gate_storage_problem
        )
        self.hub = ""
        """The name of the hub that has sent the assignments. The agent keeps it current."""
        self.declared = owner_files.Resources()
        """The owner's datasets and policies. The agent keeps them current."""
        self._last_fixed: tuple[str, assignments.Checked, decision.Decision] | None = None
        """The hub, the assignment and the decision, if the backend has fixed decisions."""

    def decide_all(self) -> Decisions:
        """Return each assignment that is not dormant with its decision, ordered by uid."""
        assigned = self._lifecycle.assignments()
        self.admission.retain(assigned)
        competing = [assignment for assignment in assigned if not assignment.failed]
        # If a budget suffices for only one of two trainings, the one that has begun gets it.
        begun_first = list(assigned)
        if len(assigned) > 1:  # the key reads a file
            begun_first.sort(key=self.admission.has_begun, reverse=True)
        decisions = {assignment.uid: self._try_decide(assignment, competing) for assignment in begun_first}
        return [(assignment, decisions[assignment.uid]) for assignment in assigned]

    def decide(self, assignment: assignments.Checked) -> decision.Decision:
        """Return the decision. An assignment that causes an error is refused."""
        return self._try_decide(assignment, self._lifecycle.assignments())

    def _try_decide(
        self, assignment: assignments.Checked, competing: Sequence[assignments.Checked]
    ) -> decision.Decision:
        if self._last_fixed is not None and self._last_fixed[:2] == (self.hub, assignment):
            return self._last_fixed[2]
        try:
            decided = self._decide(assignment, competing)
        except Exception as error:  # an invalid assignment must not end the agent
            # This is logged at debug level, because each assignment is decided every second. The refusal is
            # logged once.
            _log.debug("assignment not understood", uid=assignment.uid, exc_info=True)
            message = (
                f"{self._cluster} cannot decide about this training ({type(error).__name__}); "
                "correct its spec.privacy and spec.client.resources"
            )
            return decision.Refused(reasons.ClusterReason.POLICY_DENIED, "", message)
        if self._backend.has_fixed_decisions:
            self._last_fixed = self.hub, assignment, decided
        return decided

    def _decide(
        self, assignment: assignments.Checked, competing: Sequence[assignments.Checked]
    ) -> decision.Decision:
        # 1. The dataset must be available, and as private as at the start of a running client.
        offer = self.find_offer(assignment.dataset)
        if offer is None or offer.unavailable:
            message = offer.unavailable if offer else None
            message = message or (
                f"{self._cluster} offers no dataset {assignment.dataset} now; ask its owner to declare it"
            )
            if offer is not None and offer.pending:
                return decision.Waiting(reasons.ClusterReason.DATASET_UNAVAILABLE, "", None, message)
            return decision.Refused(reasons.ClusterReason.DATASET_UNAVAILABLE, "", message)
        request = self.build_request(assignment, offer)
        is_private = offer.protection is not None
        has_other_privacy = is_private != self._lifecycle.runs_copies(assignment.uid)
        if has_other_privacy and self._lifecycle.is_using_data(assignment):
            message = f"the privacy of dataset {offer.name} has changed; its client is stopped first"
            return decision.Waiting(reasons.ClusterReason.DATASET_UNAVAILABLE, "", None, message)
        # 2. The rules decide. The backend and the privacy budget can only restrict their decision.
        now = self._now()
        eventual = functools.partial(combining.decide_after_waiting, request, self.declared.policies, now)
        decided = self._check_statement(assignment, request, self.declared.decide(request, now))
        decided = self._backend.restrict(assignment, decided, eventual)
        decided = self.admission.restrict(assignment, request, decided, offer.protection, competing)
        if isinstance(decided, decision.Allowed):
            decided = idle_clients.restrict(self._cluster, decided, keeps_state=self._backend.keeps_state)
        if isinstance(decided, decision.Allowed):
            decided = self._admit_to_allowance(assignment, request, decided)
        if not isinstance(decided, decision.Allowed):
            return decided
        # 3. The setup describes what a client gets. The lifecycle replaces a client whose setup differs.
        setup = self._backend.setup_of(decided, adapt_offer(offer, decided))
        if self._backend.is_simulated:
            # Its user owns the data. It has no revisions, because a resumed run has the same data elsewhere.
            return dataclasses.replace(decided, setup=setup, allows_output=True, is_simulated=True)
        begun_trainings.note_allowed(self._backend.gate.state_directory, assignment)
        try:
            revision = self._backend.gate.revisions.follow(assignment, offer)
        except revisions.DamagedRecord as error:
            return decision.Waiting(reasons.ClusterReason.DATASET_UNAVAILABLE, decided.rule, None, str(error))
        setup = {**setup, **setups.of_revision(revision.number, revision.digest)}
        is_unchecked = revision.unchecked_code == revisions.digest_code(assignment)
        return dataclasses.replace(
            decided, setup=setup, data_revision=revision.number, is_unchecked=is_unchecked
        )

    def _check_statement(
        self, assignment: assignments.Checked, request: decision.Request, decided: decision.Decision
    ) -> decision.Decision:
        """Add what the rules alone do not know: who can change them, and what is left of an approval."""
        if isinstance(decided, decision.Waiting) and decided.reason in cluster_reasons.WAITS_FOR_AN_EDIT:
            if self._backend.is_simulated:  # its manifests are copies, which nobody changes
                return decision.Refused(decided.reason, decided.rule, decided.message)
        elif (
            isinstance(decided, decision.Allowed)
            and decided.approval
            and decided.verdict
            and request.statement
            and not decided.allowance
        ):
            name = client_workloads.make_name(assignment.uid, assignment.name)
            used = approval_counts.read_before_start(
                self._backend.gate.state_directory, decided.approval, name
            )
            return shortfalls.check_allowance(request, decided, used) if used else decided
        return decided

    def _admit_to_allowance(
        self, assignment: assignments.Checked, request: decision.Request, allowed: decision.Allowed
    ) -> decision.Decision:
        """Reserve a run's replies in its project's allowance, or ask the owner for a new one."""
        if allowed.allowance is None or allowed.approval is None or allowed.verdict is None:
            return allowed
        store, name = (
            self._backend.gate.allowances,
            client_workloads.make_name(assignment.uid, assignment.name),
        )
        request = dataclasses.replace(request, project=allowed.verdict.terms.project or "")
        admission, replies = store.read_admission(name), request.terms.count_replies()
        if admission.approval != allowed.approval or admission.replies < replies:
            needed = store.count_unsent(name, replies)
            remaining = store.count_remaining(allowed.approval, allowed.allowance, without=name)
            if remaining is None or remaining < needed:
                return projects.ask_for_more(request, allowed, remaining, needed)
            admission = allowances.Admission(
                approval=allowed.approval, replies=replies, remaining=remaining - needed
            )
            try:
                store.admit(name, admission)
            except OSError as error:
                message = (
                    f"{self._cluster} cannot count this run's replies ({error.strerror}); ask its owner to "
                    "check the gate's volume"
                )
                return decision.Waiting(reasons.ClusterReason.STORAGE_FULL, allowed.rule, None, message)
        return dataclasses.replace(allowed, remaining_replies=admission.remaining)

    def build_request(self, assignment: assignments.Checked, offer: offers.Offer) -> decision.Request:
        request = decision.read_request(
            assignment,
            hub=self.hub,
            cluster=self._cluster,
            own_image=self._backend.default_image,
            declared_examples=offer.examples,
            config_maps=self.declared.config_maps,
        )
        state_directory, servers = self._backend.gate.state_directory, self._backend.servers
        kept_rules = begun_trainings.find_kept_rules(state_directory, assignment, request)
        if not kept_rules and servers is not None:
            kept_rules = servers.find_kept_rules(assignment)
        if request.statement is not None:
            store = self._backend.gate.allowances
            admission = store.read_admission(client_workloads.make_name(assignment.uid, assignment.name))
            request = dataclasses.replace(
                request,
                is_private=offer.protection is not None,
                ledger=None
                if self._backend.is_simulated
                else store.read_ledger(),  # a resumed run has other files
                admission=(admission.approval, admission.replies),
            )
        return dataclasses.replace(request, kept_rules=kept_rules) if kept_rules else request

    def find_offer(self, dataset: str) -> offers.Offer | None:
        return next((offer for offer in self.declared.offers if offer.name == dataset), None)


def adapt_offer(offer: offers.Offer, allowed: decision.Allowed) -> offers.Offer:
    """Return the offer as the client of an allowed training gets it."""
    demands_masks = bool(allowed.masks and allowed.masks.is_demanded)
    return offers.adapt_to_training(offer, allowed.privacy, demands_masks=demands_masks)
