"""Decides whether the budget of a private data set suffices for a training, before it starts.

The gate enforces the budget for each message. This module reserves it for whole trainings, so that none runs
out halfway. It also compares the budget file with a second record, which shows a lost or restored volume.
"""

from __future__ import annotations

import pathlib
from collections.abc import Iterable

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.sample_and_aggregate import pinning
from edge_agent.gate import routes
from edge_agent.gate.privacy import budget_file
from edge_agent.policy import decision, private_data
from edge_agent.policy.privacy import accountant, budget
from federation.api import dataset_privacy, reasons
from federation.wire import assignments

_Reason = reasons.ClusterReason


class Admission:
    """Compares a training's allowance with what is left of a budget.

    witnessed: the most that was ever seen spent, by mark. This object updates it.
    storage_problem: why the gate's state directory is not durable.
    """

    def __init__(
        self, state_directory: pathlib.Path, witnessed: dict[str, float], storage_problem: str = ""
    ) -> None:
        self._state_directory, self._witnessed = state_directory, witnessed
        self._storage_problem = storage_problem
        self._file = budget_file.BudgetFile(state_directory)
        self._admitted: dict[str, budget.PrivateTraining] = {}

    def restrict(
        self,
        assignment: assignments.Checked,
        request: decision.Request,
        decided: decision.Decision,
        protection: budget.Protection | None,
        assigned: Iterable[assignments.Checked],
    ) -> decision.Decision:
        """Return the policy's decision as the data set's privacy changes it. assigned: all of this edge."""
        key = _key(assignment)
        self._admitted.pop(key, None)
        if not isinstance(decided, decision.Allowed):
            return decided
        title = f"data set {request.dataset} of {request.cluster}"
        name = client_workloads.name_of(assignment.uid, assignment.name)
        pin = pinning.read(routes.locate_state(self._state_directory, name))
        if protection is not None and decided.trusts_trainer:
            protection = protection.model_copy(update={"trainer_persons": request.declared_examples or 1})
        if pin is not None and pin.settings != pinning.settings_of(protection):
            message = (
                f"{title} is no longer divided as when the training began, because its spec.privacy or a "
                "rule's privacy.trainer has changed; start another training"
            )
            return decision.Refused(_Reason.DATASET_UNAVAILABLE, decided.rule, message)
        if protection is None:
            return private_data.restrict(request, decided, None, 0.0)
        try:
            ledger = self._ledger(protection)
        except budget_file.BudgetLost as error:
            return decision.Refused(
                _Reason.PRIVACY_BUDGET_LOST, decided.rule, f"{title} is private, and {error}"
            )
        peer_keys = set(map(_key, assigned)) - {key}
        self._admitted = {peer: terms for peer, terms in self._admitted.items() if peer in peer_keys}
        available = protection.limit - ledger.spent(protection) + ledger.account(key).spent
        available -= self._reserved(ledger, protection, peer_keys)
        restricted = private_data.restrict(request, decided, protection, available)
        if isinstance(restricted, decision.Allowed) and restricted.privacy is not None:
            self._admitted[key] = restricted.privacy
        return restricted

    def status(self, protection: budget.Protection, message: str = "") -> dataset_privacy.PrivacyStatus:
        try:
            spent = self._ledger(protection).spent(protection)
            left = protection.limit - spent
        except budget_file.BudgetLost as error:
            spent, left, message = self._witnessed_for(protection), 0.0, str(error)
        return dataset_privacy.PrivacyStatus(
            spent_epsilon=accountant.format_spent(spent, protection.delta),
            left_epsilon=accountant.format_remaining(left, protection.delta),
            message=message,
        )

    def _reserved(self, ledger: budget.Ledger, protection: budget.Protection, keys: Iterable[str]) -> float:
        """Return what these trainings will still spend. Those that have begun count after a restart too."""
        marks, reserved = ledger.find_related(protection.marks), 0.0
        for key in keys:
            claim = self._admitted.get(key) or ledger.account(key)
            if budget.have_overlap(claim.marks, marks):
                reserved += max(0.0, claim.allowance - ledger.account(key).spent)
        return reserved

    def _witnessed_for(self, protection: budget.Protection) -> float:
        costs = (
            cost for mark, cost in self._witnessed.items() if budget.have_overlap([mark], protection.marks)
        )
        return max(costs, default=0.0)

    def _ledger(self, protection: budget.Protection) -> budget.Ledger:
        """Read the charges of this edge. Raises: budget_file.BudgetLost."""
        if self._storage_problem:
            raise budget_file.BudgetLost(f"the budget cannot be stored: {self._storage_problem}")
        ledger = self._file.read(protection)
        spent, witnessed = ledger.spent(protection), self._witnessed_for(protection)
        if spent < witnessed - budget.TOLERANCE:
            missing = witnessed - spent + protection.spent_before
            raise budget_file.describe_loss(
                f'at least "{accountant.format_spent(missing, protection.delta)}"'
            )
        if spent > protection.spent_before:  # until then the owner can correct a slip in spentBefore
            self._witnessed.update(dict.fromkeys(protection.marks, max(spent, witnessed)))
        return ledger


def _key(assignment: assignments.Checked) -> str:
    return budget.make_account_key(assignment.uid, assignment.dataset)
