"""Decides whether the budget of a private dataset suffices for a training, before it starts.

The gate enforces the budget for each message. This module reserves it for whole trainings, so that none runs
out halfway. It also compares the budget file with a second record, which shows a lost or restored volume.

Only a training that can run holds a reservation. One that waits or is suspended keeps it once it has begun.
One that has failed or is refused loses it, and must later fit beside those that were admitted meanwhile.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import pathlib
from collections.abc import Iterable

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.sample_and_aggregate import pinning
from edge_agent.gate import routes
from edge_agent.gate.privacy import budget_file
from edge_agent.policy import decision, private_data
from edge_agent.policy.privacy import accountant, budget
from federation.api import sentences
from federation.api.owner_rules import dataset_privacy
from federation.api.statuses import reasons
from federation.system import durable
from federation.wire.messages import assignments

_Reason = reasons.ClusterReason

_RELEASED_MARK = "reservation-released"
_MOST_NAMED_RESERVATIONS = 10
_HOW_TO_SHARE_NOISE = (
    "a new training gets this edge's full noise, even if all members' datasets have the same size; to share "
    "the noise with the known members, set spec.privacy.noise: Shared"
)


@dataclasses.dataclass(frozen=True, slots=True)
class _Reservation:
    """A training's part of a budget, as costs."""

    assignment: assignments.Checked
    allowance: float
    unspent: float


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
        self._among_known_members: set[str] = set()
        """The keys of the admitted trainings whose rule requires secure aggregation."""
        self._unreleased: dict[str, assignments.Checked] = {}
        """By key, the trainings whose mark could not be written."""

    def retain(self, assigned: Iterable[assignments.Checked]) -> None:
        """Forget the admission of all other trainings, and write missing marks. Call it once in each poll."""
        keys = set(map(_key, assigned))
        self._admitted = {key: terms for key, terms in self._admitted.items() if key in keys}
        self._among_known_members &= keys
        for key in list(self._unreleased):
            self._release(self._unreleased.pop(key))

    def restrict(
        self,
        assignment: assignments.Checked,
        request: decision.Request,
        decided: decision.Decision,
        protection: budget.Protection | None,
        assigned: Iterable[assignments.Checked],
    ) -> decision.Decision:
        """Return the policy's decision as the dataset's privacy changes it.

        assigned: the trainings of this edge, at least those that have not failed. They are read only for a
            private dataset, whose budget they share.
        """
        key = _key(assignment)
        self._admitted.pop(key, None)
        self._among_known_members.discard(key)
        if isinstance(decided, decision.Allowed):
            peers = (peer for peer in assigned if _key(peer) != key)
            decided = self._fit_into_budget(assignment, request, decided, protection, peers)
        if protection is None:
            return decided
        # A lost budget file stops all trainings, so none needs to make room for another.
        is_refused = isinstance(decided, decision.Refused) and decided.reason != _Reason.PRIVACY_BUDGET_LOST
        if assignment.failed or is_refused:
            self._release(assignment)
        elif isinstance(decided, decision.Allowed) and decided.privacy is not None:
            self._admitted[key] = decided.privacy
            self._unreleased.pop(key, None)
            if decided.masks is not None and decided.masks.is_demanded:
                self._among_known_members.add(key)
            with contextlib.suppress(OSError):  # the next decision tries again
                (self._locate_state(assignment) / _RELEASED_MARK).unlink(missing_ok=True)
        return decided

    def has_begun(self, assignment: assignments.Checked) -> bool:
        """Whether a private dataset has been divided for this training."""
        return pinning.read(self._locate_state(assignment)) is not None

    def _release(self, assignment: assignments.Checked) -> None:
        """End a reservation. A restarted agent would take the training's account for one without the mark."""
        mark = self._locate_state(assignment) / _RELEASED_MARK
        try:
            if not mark.exists():
                durable.make_directory(mark.parent, 0o700)
                durable.replace(mark, b"", mode=0o600)
        except OSError:  # a failed training is not decided again
            self._unreleased[_key(assignment)] = assignment

    def _locate_state(self, assignment: assignments.Checked) -> pathlib.Path:
        name = client_workloads.make_name(assignment.uid, assignment.name)
        return routes.locate_state(self._state_directory, name)

    def _fit_into_budget(
        self,
        assignment: assignments.Checked,
        request: decision.Request,
        decided: decision.Allowed,
        protection: budget.Protection | None,
        peers: Iterable[assignments.Checked],
    ) -> decision.Decision:
        title = f"dataset {request.dataset} of {request.cluster}"
        pin = pinning.read(self._locate_state(assignment))
        if protection is not None and decided.trusts_trainer:
            if pin is not None and pin.trainer_persons is not None:
                request = dataclasses.replace(request, declared_examples=pin.trainer_persons)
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
        reservations = self._list_reservations(ledger, protection, peers)
        available = _compute_free(ledger, protection, reservations) + ledger.account(_key(assignment)).spent
        restricted = private_data.restrict(request, decided, protection, available)
        if isinstance(restricted, decision.Allowed) or restricted.reason != _Reason.PRIVACY_BUDGET_EXCEEDED:
            return restricted
        holders = _describe_reservations(reservations, protection.delta, reader=assignment.namespace)
        return dataclasses.replace(restricted, message="; ".join(filter(None, (restricted.message, holders))))

    def compute_available(
        self,
        assignment: assignments.Checked,
        protection: budget.Protection,
        assigned: Iterable[assignments.Checked],
    ) -> float:
        """Return the largest allowance that this training could get now, as a cost."""
        try:
            ledger = self._ledger(protection)
        except budget_file.BudgetLost:
            return 0.0
        key = _key(assignment)
        reservations = self._list_reservations(
            ledger, protection, (peer for peer in assigned if _key(peer) != key)
        )
        return _compute_free(ledger, protection, reservations) + ledger.account(key).spent

    def status(
        self, protection: budget.Protection, assigned: Iterable[assignments.Checked] = (), message: str = ""
    ) -> dataset_privacy.PrivacyStatus:
        """Return a budget for its owner, who may read the names of all teams."""
        try:
            ledger = self._ledger(protection)
        except budget_file.BudgetLost as error:
            spent, left, message = self._witnessed_for(protection), 0.0, str(error)
        else:
            spent = ledger.spent(protection)
            left = protection.limit - spent
            if reservations := self._list_reservations(ledger, protection, assigned):
                free = _compute_free(ledger, protection, reservations)
                offer = (
                    f"another training can get epsilon {accountant.format_remaining(free, protection.delta)} "
                    f"per {protection.privacy.unit_name}"
                )
                holders = _describe_reservations(reservations, protection.delta, reader=None)
                message = "; ".join(filter(None, (message, offer, holders)))
                keys = {_key(reservation.assignment) for reservation in reservations}
                if protection.privacy.noise is None and keys & self._among_known_members:
                    message += f"; {_HOW_TO_SHARE_NOISE}"
        return dataset_privacy.PrivacyStatus(
            spent_epsilon=accountant.format_spent(spent, protection.delta),
            left_epsilon=accountant.format_remaining(left, protection.delta),
            message=message,
        )

    def _list_reservations(
        self, ledger: budget.Ledger, protection: budget.Protection, assigned: Iterable[assignments.Checked]
    ) -> list[_Reservation]:
        """Return what these trainings may still spend. Those that have begun count after a restart too."""
        marks, reservations = ledger.find_related(protection.marks), []
        for assignment in assigned:
            account, terms = ledger.account(_key(assignment)), self._admitted.get(_key(assignment))
            claim = terms or account
            unspent = claim.allowance - account.spent
            if (
                assignment.failed
                or unspent <= budget.TOLERANCE
                or not budget.have_overlap(claim.marks, marks)
            ):
                continue
            if terms is not None or not os.path.lexists(self._locate_state(assignment) / _RELEASED_MARK):
                reservations.append(_Reservation(assignment, claim.allowance, unspent))
        return reservations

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


def _compute_free(
    ledger: budget.Ledger, protection: budget.Protection, reservations: Iterable[_Reservation]
) -> float:
    reserved = sum(reservation.unspent for reservation in reservations)
    return protection.limit - ledger.spent(protection) - reserved


def _describe_reservations(reservations: Iterable[_Reservation], delta: float, *, reader: str | None) -> str:
    """Name each reservation with its whole allowance, because the unspent part would show its progress.

    reader: the namespace of the team that gets the text; None for the owner.
    """
    holders = []
    for reservation in reservations:
        is_visible = reader in (None, reservation.assignment.namespace)
        name = reservation.assignment.training if is_visible else "a training of another team"
        holders.append(f"{name} (epsilon {accountant.format_spent(reservation.allowance, delta)})")
    if not holders:
        return ""
    return (
        f"budget is reserved for {sentences.listed(sorted(holders), _MOST_NAMED_RESERVATIONS)}, and a "
        "training frees its unspent part when it ends"
    )


def _key(assignment: assignments.Checked) -> str:
    return budget.make_account_key(assignment.uid, assignment.dataset)
