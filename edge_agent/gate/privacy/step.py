"""Answers the messages of one training on a private dataset.

    1. The hub's message alone decides what is asked, and what that costs.
    2. The cost is charged. So a hub that withdraws the message has not run the app for free.
    3. The copies answer.
    4. The noisy sum is stored, and leaves only after that.

A message with a stored sum gets it again, and no copy is asked: an app could answer a repetition differently
for one person, and the hub would see whether the bytes are equal. Between steps 2 and 4 the sum's file is
empty. A gate that restarts then asks the copies again without another charge, because nothing has left.
"""

from __future__ import annotations

import dataclasses
import hashlib
import pathlib
import secrets
from collections.abc import Sequence

import numpy as np

from edge_agent.audit import privacy_records
from edge_agent.gate import routes
from edge_agent.gate.filtering import reading, steps, waiting
from edge_agent.gate.filters import chain, replies, standard
from edge_agent.gate.privacy import attempts, budget_file, mechanism, trainer, turns
from edge_agent.policy.privacy import budget, integer_grid
from federation.api.owner_rules import dataset_privacy, release
from federation.api.statuses.training_privacy import NoiseReason
from federation.masks import messages as mask_messages
from federation.system import durable
from federation.wire.encoding import codec

MAXIMUM_VALUES = 1 << 20
"""A sum is held in memory. Noise would destroy a model of this size anyway."""

_SPENT = (
    "the privacy budget allows no further reply of this kind; start another training or ask the edge's owner"
)


class PrivacyStep:
    """`load_filters`, `combine`, `compute_needed_noise` and `sharing` are those of `steps.Steps`."""

    def __init__(
        self, route: routes.Route, terms: budget.PrivateTraining, state_directory: pathlib.Path
    ) -> None:
        self._route, self._terms = route, terms
        self._directory = routes.locate_state(state_directory, route.name)
        self._sums = self._directory / "sums"
        self._attempts = attempts.Attempts(self._directory)
        self._budgets = budget_file.BudgetFile(state_directory)
        self._key = budget.make_account_key(route.uid, route.dataset)
        self._secret = secrets.token_bytes(32)
        """Never stored: a restarted gate sends the stored sums."""
        self._spent = 0.0
        """The most that the budget file has shown."""

    def load_filters(self, rule: release.Release) -> Sequence[chain.Link]:
        """A trainer's sum gets its noise unfiltered. Raises: replies.Refused."""
        return () if self._terms.has_trainer else chain.load(rule)

    async def combine(self, request: reading.Request, ask: steps.Ask) -> replies.Reply:
        """Return one noisy reply for all copies.

        Raises: replies.Refused, OSError. Neither depends on the data.
        """
        question = self._make_question(request)
        reply, record = request.unchanged, self._make_record(request, 0.0)
        if question.size:
            digest = self._compute_digest(request)
            cost = await waiting.run_in_thread(self._charge, question.kind, digest, request)
            sigma = needed = mechanism.compute_sigma(cost) * question.reach
            record = self._make_record(request, cost)
            if (shared := request.shared_noise) is not None:
                sigma = shared.own_sigma(needed)
                record = dataclasses.replace(
                    record,
                    noise_share=(sigma / needed) ** 2,
                    share_against_one=(sigma**2 + shared.others_variance) / needed**2,
                )
            noisy = await self._compute_noisy_sum(digest, sigma, question, ask)
            reply = question.reply(noisy, self._terms.divisor)
            if isinstance(question, mechanism.Metrics):
                noisy_metrics = question.describe_noise(noisy, sigma, self._terms.divisor)
                reply = dataclasses.replace(reply, noisy_metrics=noisy_metrics)
        if request.release.round_to:
            reply = standard.round_changes(reply, {"step": request.release.round_to})
        reply = standard.round_metrics(reply, {"decimals": str(request.release.metric_decimals)})
        names = ("trainer", "privacy") if self._terms.has_trainer else ("privacy",)
        return dataclasses.replace(reply, passed=(*reply.passed, *names), privacy_record=record)

    def _make_record(self, request: reading.Request, cost: float) -> privacy_records.PrivacyRecord:
        masks = self._route.masks
        return privacy_records.PrivacyRecord(
            cost=cost,
            delta=self._terms.delta,
            unit=self._terms.privacy.unit_name,
            known_members=0 if masks is None else masks.known_members,
            members=privacy_records.name_members(request.known_peers),
        )

    @property
    def sharing(self) -> NoiseReason:
        rule, masks = self._route.release, self._route.masks
        if masks is None or not masks.is_demanded:  # strangers may add no noise
            return NoiseReason.MEMBERS_NOT_KNOWN
        assert rule is not None
        if rule.round_to:  # rounding is private only after all noise was added
            return NoiseReason.UPDATES_ROUNDED
        if self._terms.privacy.noise is dataset_privacy.Noise.SHARED:
            return NoiseReason.OWNERS_AGREED
        return NoiseReason.OWNER_NOT_AGREED

    def compute_needed_noise(
        self, question: bytes = b"", sums: mask_messages.Sums | None = None
    ) -> mask_messages.Noise | None:
        """Return the noise of the next reply; None if masks cannot share it. Raises: replies.Refused.

        question, sums: as in the round's invitation. Without `sums`, `masking.consent` decides whether the
            gate may offer this noise.
        """
        rule, terms = self._route.release, self._terms
        assert rule is not None
        if sums is None and self.sharing in (NoiseReason.OWNERS_AGREED, NoiseReason.OWNER_NOT_AGREED):
            return mask_messages.Noise(  # it is shared only among members with the same step
                step=mechanism.compute_step(terms.clip_norm, terms.divisor),
                sigma=self._predict_sigma(budget.Kind.ARRAYS, question, rule),
            )
        if sums is None or self.sharing is not NoiseReason.OWNERS_AGREED:
            return None
        if sums.is_of_metrics:
            return self._compute_metrics_noise(question, sums, rule)
        return mask_messages.SumNoise(
            step=mechanism.compute_step(terms.clip_norm, 1),
            sigma=self._predict_sigma(budget.Kind.ARRAYS, question, rule),
            divisor=terms.divisor,
            accepts_even_shares=sums.asks_for_even_shares,
        )

    def _compute_metrics_noise(
        self, question: bytes, sums: mask_messages.Sums, rule: release.Release
    ) -> mask_messages.SumNoise | None:
        metrics = self._make_metrics(replies.Reply(), rule.app_metrics)
        # A masked sum cannot be rounded, so an owner who wants coarser metrics keeps their full noise.
        if not metrics.size or rule.metric_decimals < release.Release().metric_decimals:
            return None
        return mask_messages.SumNoise(
            step=metrics.step,
            sigma=self._predict_sigma(budget.Kind.METRICS, question, rule) * metrics.reach,
            divisor=self._terms.divisor,
            metrics=tuple(mask_messages.MetricRange(**metric.model_dump()) for metric in metrics.ranges),
            is_each_round=rule.metrics is release.MetricRounds.EACH_ROUND,
            accepts_even_shares=sums.asks_for_even_shares,
        )

    def _predict_sigma(self, kind: budget.Kind, question: bytes, rule: release.Release) -> float:
        try:
            cost = self._compute_cost(self._budgets.read(self._terms), kind, question, rule)
        except budget_file.BudgetLost as error:
            raise replies.Refused(str(error)) from error
        # `combine` refuses a spent budget, unless the message is the one that has spent it.
        return mechanism.compute_sigma(cost) if cost > 0 else 1.0

    def _make_question(self, request: reading.Request) -> mechanism.Question:
        header, has_trainer = request.message.header, self._terms.has_trainer
        if has_trainer:
            trainer.check(request)
        if reading.is_training(header):
            changes_type = trainer.Changes if has_trainer else mechanism.Changes
            changes = changes_type(
                request.unchanged, self._terms.clip_norm, shares_noise=request.shared_noise is not None
            )
            if changes.size > MAXIMUM_VALUES:
                raise replies.Refused(
                    f"a private dataset trains at most {MAXIMUM_VALUES:,} values; use a smaller model"
                )
            return changes
        if not reading.is_evaluation(header):
            raise replies.Refused("a private dataset answers no queries; send train and evaluate messages")
        return self._make_metrics(request.unchanged, request.metric_names)

    def _make_metrics(self, unchanged: replies.Reply, names: Sequence[str]) -> mechanism.Metrics:
        ranges = [metric for metric in self._terms.privacy.metrics if metric.name in names]
        return (trainer.Metrics if self._terms.has_trainer else mechanism.Metrics)(unchanged, ranges)

    async def _compute_noisy_sum(
        self, digest: str, sigma: float, question: mechanism.Question, ask: steps.Ask
    ) -> integer_grid.Integers:
        """Return the sum of a charged message. sigma: the standard deviation of this gate's noise in it."""
        if (stored := await waiting.run_in_thread(self._read_stored_sum, digest)) is not None:
            return stored
        schedule = turns.Turns(self._terms, self._directory)
        total = await schedule.compute_total(question, ask)
        try:
            noisy = await waiting.run_in_thread(self._store, digest, total, sigma)
        except Exception:
            await schedule.await_reply_time()
            raise
        await schedule.await_reply_time()
        return noisy

    def _compute_digest(self, request: reading.Request) -> str:
        """Return what names a message together with the meaning of its sum."""
        header = request.message.header
        identity = (
            header.message_id,
            [entry.digest for entry in codec.entries_of(header)],
            [(array.record, array.name) for array in request.unchanged.arrays],
            [metric.manifest() for metric in self._terms.privacy.metrics],
            request.release.app_metrics,
            self._terms.clip_norm,
            request.shared_noise,  # a sum with a share of noise must never leave in another way
        )
        return hashlib.sha256(repr(identity).encode()).hexdigest()[:32]

    def _read_stored_sum(self, digest: str) -> integer_grid.Integers | None:
        """Return the sum of a charged message; None if it has none yet."""
        try:
            content = (self._sums / digest).read_bytes()
        except FileNotFoundError:
            raise replies.Refused("this message was answered before; send a new one") from None
        return np.frombuffer(content, "<i8") if content else None

    def _store(self, digest: str, total: integer_grid.Integers, sigma: float) -> integer_grid.Integers:
        """Add noise and store the sum. A charge pays for one sum, so an earlier one is returned instead."""
        noisy = mechanism.add_noise(total, sigma, self._secret, digest.encode())
        with self._budgets.locked():
            if (stored := self._read_stored_sum(digest)) is not None:
                return stored
            self._write_sum(digest, noisy.astype("<i8").tobytes())
        return noisy

    def _write_sum(self, digest: str, content: bytes) -> None:
        durable.make_directory(self._sums, 0o700)
        with durable.replacing(self._sums / digest) as partial:
            partial.write_bytes(content)

    def _read_ledger(self) -> budget.Ledger:
        try:
            ledger = self._budgets.read(self._terms)
            spent = ledger.spent(self._terms)
            if spent < self._spent - budget.TOLERANCE:
                raise budget_file.describe_loss()
        except budget_file.BudgetLost as error:
            raise replies.Refused(str(error)) from error
        self._spent = spent
        return ledger

    def _compute_cost(
        self, ledger: budget.Ledger, kind: budget.Kind, question: bytes, rule: release.Release
    ) -> float:
        """Spread what is left over the remaining rounds. Return 0 if none remains, or no budget."""
        account, allowance = ledger.account(self._key), self._terms.allowance
        charges = account.charges.get(kind, {})
        is_once = kind == budget.Kind.METRICS and rule.metrics is not release.MetricRounds.EACH_ROUND
        reply_count = 1 if is_once else self._route.rounds + self._attempts.count_repeats(charges, question)
        cost = account.compute_next_cost(kind, allowance * compute_share(kind, rule), reply_count)
        left = allowance - account.spent
        if not cost and kind == budget.Kind.ARRAYS and self._route.rounds <= len(charges) < reply_count:
            # The last round is repeated, and only the share of the metrics is left.
            cost = min(left / 2, *charges.values())
        return min(cost, left) if left > budget.TOLERANCE else 0.0

    def _check(self, ledger: budget.Ledger, cost: float) -> None:
        left = self._terms.limit - ledger.spent(self._terms)
        if not 0 < cost <= left + budget.TOLERANCE:
            raise replies.Refused(_SPENT)

    def _charge(self, kind: budget.Kind, digest: str, request: reading.Request) -> float:
        """Return the cost of a message, and charge it unless that was done before."""
        with self._budgets.locked():
            ledger = self._read_ledger()
            before = ledger.account(self._key)
            if digest in before.charges.get(kind, {}):
                # The charge fixes the noise, which is too little if the owner has lowered epsilon since.
                if before.spent > self._terms.allowance + budget.TOLERANCE:
                    raise replies.Refused(_SPENT)
                return before.charges[kind][digest]
            question = mask_messages.question_of(request.message.header)
            cost = self._compute_cost(ledger, kind, question, request.release)
            self._check(ledger, cost)
            self._write_sum(digest, b"")
            self._attempts.record(digest, question)
            account = budget.Account(
                training=f"{self._route.namespace}/{self._route.training}",
                marks=tuple(sorted({*before.marks, *self._terms.marks})),
                allowance=self._terms.allowance,
                charges={**before.charges, kind: {**before.charges.get(kind, {}), digest: cost}},
            )
            self._budgets.write(budget.Ledger(accounts={**ledger.accounts, self._key: account}))
            self._spent += cost
        return cost


def compute_share(kind: budget.Kind, rule: release.Release) -> float:
    """Return the share of a training's allowance for all replies of one kind."""
    metrics_share = budget.METRICS_SHARE if rule.app_metrics else 0.0
    return metrics_share if kind == budget.Kind.METRICS else 1 - metrics_share
