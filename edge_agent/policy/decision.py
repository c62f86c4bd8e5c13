"""Decides whether a training may run here now, by the owner's EdgePolicy resources. Each decision has a
reason.

A training may run if one rule allows it and no rule denies it. Without a policy nothing may run. An
additional Deny rule never allows more, and the order of policies and rules does not matter. `now` is an
argument.

A rule has three kinds of fields. Its selectors (trainings, creators, purposes, datasets, images, apps,
strategies) say which trainings it is about. Its conditions (schedule, approval, most limits) say whether it
allows them now. Its protections (release, masks, attestation, the daily limit) hold for every training that
it selects, whichever rule allows it. Otherwise a hub could shed a protection by breaking a condition, or by
waiting for the night.

The owner's rejection of a training holds against all rules. It also holds for the code: with another name,
purpose or setting, that code needs the owner's approval under every rule.

The hub says whether it asks for an evaluation, which needs no approval of its own. So an evaluation gets less
than a training: one round, no message but `evaluate`, and under a `release` no arrays.

Trust in a trainer is a permission: only a rule that allows the training gives it. While such a rule waits, no
other rule starts the training, because copies of the app would then spend the budget.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime as dt
import decimal
import functools
import hashlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from edge_agent.policy import behaviour, rules, run_configs
from edge_agent.policy.privacy import budget
from federation.api import app_packages, approvals, images, meta, queues, reasons, sentences
from federation.api import policy as api
from federation.api import release as release_api
from federation.api import training as training_api
from federation.api.text import globs
from federation.apps import signatures
from federation.policy import aggregators, members
from federation.wire import assignments

_Reason = reasons.ClusterReason


Use = approvals.Use


@dataclasses.dataclass(frozen=True)
class Request:
    """The hub's request to run a training, or to serve its model.

    hub, cluster: names for messages; the cluster is this one.
    image: the client's image; empty where clients need none.
    own_image: the edge's image for clients whose training names none.
    strategy: the class name; empty for an app with its own ServerApp.
    rounds: 0 if the training does not state them.
    requests, limits: Kubernetes quantities by resource name (cpu, memory, nvidia.com/gpu, ...).
    privacy: the training's spec.privacy, as received.
    declared_examples: of the data set; None if not declared.
    use: the rules are about the training that made the model, also where its model is used.
    signatures: of the app, unchecked. None for a model that is not at the edge yet: it can only arrive with
        an evaluation, which has them.
    config_maps: the data of the owner's ConfigMaps, by name.
    client_app, run_config, purpose, creator: as in the assignment. A model server has none of them.
    predictor: the function that a model server is to call instead of the app's own.
    packages: what the app's lock brings; None if it brings nothing.
    """

    hub: str
    cluster: str
    namespace: str
    training: str
    dataset: str
    app_digest: str
    image: str
    own_image: str = ""
    strategy: str = ""
    rounds: int = 0
    requests: Mapping[str, str] = dataclasses.field(default_factory=dict)
    limits: Mapping[str, str] = dataclasses.field(default_factory=dict)
    privacy: Mapping[str, object] = dataclasses.field(default_factory=dict)
    declared_examples: int | None = None
    use: Use = Use.TRAINING
    signatures: tuple[str, ...] | None = ()
    config_maps: Mapping[str, Mapping[str, str]] = dataclasses.field(default_factory=dict)
    predictor: str = ""
    confidential: bool = False
    packages: app_packages.Summary | None = None
    client_app: str = ""
    run_config: str = "{}"
    purpose: str = ""
    creator: str = ""

    @property
    def sorted_run_config(self) -> str:
        return json.dumps(json.loads(self.run_config), sort_keys=True)

    @property
    def promises_privacy(self) -> bool:
        """Whether the training asks for differential privacy or secure aggregation."""
        return any(self.privacy.get(key) is not None for key in ("differentialPrivacy", "secureAggregation"))

    @functools.cached_property
    def terms(self) -> approvals.Terms:
        """What an approval of this request covers. An upgrade of the edge's own image does not change it."""
        values: dict[str, Any] = {part.term: getattr(self, part.term) for part in behaviour.PARTS}
        values |= {
            "training": f"{self.namespace}/{self.training}",
            "image": "" if self.image == self.own_image else self.image,
            "predictor": self.predictor or None,  # so earlier approvals keep their ids
            "privacy": json.dumps(self.privacy, sort_keys=True),
        }
        values |= {name: approvals.bounded(text) for name, text in values.items() if isinstance(text, str)}
        values["run_config"] = approvals.bounded(
            self.sorted_run_config, approvals.MAXIMUM_RUN_CONFIG_CHARACTERS
        )
        return approvals.Terms(use=self.use, **values)


@dataclasses.dataclass(frozen=True, slots=True)
class Allowed:
    """The training may run. `limits` are the client's limits; where it requested none, they are
    the rule's.

    policy: the EdgePolicy that has the rule.
    egress_rule: the policy and the rule that set the daily limit, if that is another rule.
    higher_limits: policy, rule and bytes of the other daily limits, which other trainings can use up.
    trusts_trainer: the rule trusts the app to clip each person's change.
    privacy: set by `private_data` for a private data set.
    other_rules: those that select the training too, so that their protections hold.
    verdict, is_approved_by_name: the owner's approval, if the rule needs one.
    hub_wheels: the hashes of the wheels that need come from neither image nor mirror; None: all.
    approved_replies: how many messages the app may answer in the rounds that the owner has approved.
    approval: identifies the approval under which the gate counts replies, over all trainings that it covers.
    maximum_replicas, tls_secret: of a model server; None for no limit, and for plain HTTP.
    allows_output: the rules and the training permit the app's output; `sends_output` has the result.
    setup, data_revision: set by the agent; see `agent.clients.setups` and `agent.datasets.revisions`.
    """

    rule: str
    limits: Mapping[str, str] = dataclasses.field(default_factory=dict)
    policy: str = ""
    egress_bytes_per_day: int | None = None
    egress_rule: tuple[str, str] | None = None
    higher_limits: tuple[tuple[str, str, int], ...] = ()
    release: release_api.Release | None = None
    masks: members.Masks | None = None
    attestation: aggregators.Demand | None = None
    privacy: budget.PrivateTraining | None = None
    other_rules: tuple[str, ...] = ()
    queue: queues.Queue | None = None
    signed_by: tuple[signatures.Verified, ...] = ()
    verdict: approvals.Verdict | None = None
    is_approved_by_name: bool = False
    trusts_trainer: bool = False
    hub_wheels: tuple[str, ...] | None = None
    approved_replies: int | None = None
    approval: str | None = None
    maximum_replicas: int | None = None
    tls_secret: str | None = None
    setup: Mapping[str, str] = dataclasses.field(default_factory=dict)
    data_revision: int = 0
    allows_output: bool = False

    @property
    def sends_output(self) -> bool:
        """Whether the hub gets what the app prints and logs.

        The gate applies this to live lines, and the agent to the log of a client that has ended. Masks and
        private datasets always have a `release`. The host of an attested aggregator could read its log.
        """
        return self.allows_output and self.release is None and self.attestation is None

    @property
    def owners_release(self) -> release_api.Release | None:
        """Masks need a release, and get one without limits if no rule has any."""
        return None if self.masks is not None and self.masks.has_all_metrics else self.release


@dataclasses.dataclass(frozen=True, slots=True)
class Refused:
    """The training may not run. `rule` is empty if no rule applies to it. verdict: a rejection."""

    reason: reasons.ClusterReason
    rule: str
    message: str
    verdict: approvals.Verdict | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class Waiting:
    """The training may run later: at `until` (UTC) if that is known, otherwise after the owner acts.

    policy: the EdgePolicy whose rule it waits for; empty if it waits for something else.
    terms: what the owner is asked to approve, if it waits for that.
    """

    reason: reasons.ClusterReason
    rule: str
    until: dt.datetime | None
    message: str
    policy: str = ""
    terms: approvals.Terms | None = None


Decision = Allowed | Refused | Waiting


@dataclasses.dataclass(frozen=True, slots=True)
class _Finding:
    reason: reasons.ClusterReason
    message: str
    waits: bool = False
    until: dt.datetime | None = None


_Check = Callable[[Request, rules.Rule, dt.datetime], _Finding | None]


def read_request(
    assignment: assignments.Assignment,
    *,
    hub: str,
    cluster: str,
    own_image: str,
    declared_examples: int | None,
    config_maps: Mapping[str, Mapping[str, str]],
) -> Request:
    return Request(
        hub=hub,
        cluster=cluster,
        namespace=assignment.namespace,
        training=assignment.training.partition("/")[2],
        dataset=assignment.dataset,
        app_digest=assignment.proven_digest,
        image=assignment.image or own_image,
        own_image=own_image,
        strategy=assignment.strategy,
        rounds=assignment.rounds,
        requests=assignment.requests,
        limits=assignment.limits,
        privacy=json.loads(assignment.privacy),
        declared_examples=declared_examples,
        use=Use.TRAINING if assignment.evaluates is None else Use.EVALUATION,
        signatures=assignment.signatures,
        config_maps=config_maps,
        confidential=assignment.confidential,
        packages=assignment.packages,
        client_app=assignment.client_app or "",
        run_config=assignment.run_config or "{}",
        purpose=assignment.purpose,
        creator=assignment.creator,
    )


def decide(request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime) -> Decision:
    """Decide by all rules of all policies. `now` has a time zone.

    Law: an additional Deny rule never turns Refused or Waiting into Allowed, and order does not matter.
    """
    return decide_by_rules(
        request, [rule for policy in policies for rule in rules.read(policy)], now, len(policies)
    )


def decide_after_waiting(request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime) -> Decision:
    """Return the decision once the owner has approved the training, at the next time at which it may run."""
    names = frozenset({f"{request.namespace}/{request.training}"})
    approved = [dataclasses.replace(rule, approved=names) for rule in _read_rules(request, policies)]
    return _decide_at_next_opening(request, approved, now, len(policies))


def without_approval(request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime) -> Decision:
    """Like `decide_after_waiting`, by the rules that need no approval."""
    automatic = [rule for rule in _read_rules(request, policies) if rule.denies or not rule.manual_approval]
    return _decide_at_next_opening(request, automatic, now, len(policies))


def _read_rules(request: Request, policies: Sequence[api.EdgePolicy]) -> Sequence[rules.Rule]:
    """Return the rules as they will be after a halt."""
    lasting = [rule for policy in policies for rule in rules.read(policy) if not rule.halts]
    return _mark_rejected_code(request, lasting)


def find_rejection_of_code(request: Request, candidates: Sequence[rules.Rule]) -> approvals.Verdict | None:
    """Return the latest rejection of the request's code, whatever the other terms were."""
    rejections = (
        verdict
        for rule in candidates
        for verdict in rule.verdicts
        if verdict.result is approvals.Result.REJECTED and _has_same_code(verdict.terms, request.terms)
    )
    return max(rejections, key=lambda verdict: verdict.at, default=None)


def _has_same_code(rejected: approvals.Terms, asked: approvals.Terms) -> bool:
    if asked.use is Use.TRAINING and rejected.use is not Use.TRAINING:
        return False  # the owner has rejected only the use of a model
    if rejected.app_digest or asked.app_digest:
        return rejected.app_digest == asked.app_digest
    # A service does not name the ClientApp of an image.
    return rejected.image == asked.image and asked.client_app in ("", rejected.client_app)


def _mark_rejected_code(request: Request, candidates: Sequence[rules.Rule]) -> Sequence[rules.Rule]:
    """Return the rules, each with a need for an approval of exact terms if the code was rejected."""
    if find_rejection_of_code(request, candidates) is None:
        return candidates
    return [
        rule
        if rule.has_rejected_code
        else dataclasses.replace(rule, has_rejected_code=True, manual_approval=True, approved=frozenset())
        for rule in candidates
    ]


def _decide_at_next_opening(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int
) -> Decision:
    decided = decide_by_rules(request, candidates, now, policies)
    if isinstance(decided, Waiting) and decided.until is not None:
        return decide_by_rules(request, candidates, decided.until, policies)
    return decided


def _sort_rules(candidates: Sequence[rules.Rule]) -> list[rules.Rule]:
    """Sort by names. The content decides only among equal names, because comparing it is slow."""
    counts = collections.Counter((rule.policy, rule.name) for rule in candidates)
    return sorted(
        candidates,
        key=lambda rule: (rule.policy, rule.name, repr(rule) if counts[rule.policy, rule.name] > 1 else ""),
    )


def decide_by_rules(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int = 1
) -> Decision:
    """Decide by rules that were already parsed. `policies` is the number of policies that they came from."""
    decided = _decide_without_halts(request, candidates, now, policies)
    for rule in _sort_rules([rule for rule in candidates if rule.halts]):
        if isinstance(decided, Allowed) and _applies(request, rule, now):
            message = f"the owner of {request.cluster} has halted the edge; it goes on when they end the halt"
            return Waiting(_Reason.HALTED, rule.name, None, message)
    return decided


def _decide_without_halts(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int
) -> Decision:
    if policies == 0:
        message = (
            f"{request.cluster} has no EdgePolicy, so nothing runs there; "
            f"ask its owner to allow {request.namespace}/{request.training} in one"
        )
        return Refused(_Reason.NO_POLICY, "", message)
    if request.use is Use.EVALUATION and (request.strategy, request.rounds) != (training_api.EVALUATION, 1):
        message = (
            f"{request.cluster} evaluates a model only in one round of the strategy "
            f"{training_api.EVALUATION}; remove the annotation hanse.dev/evaluates from the training"
        )
        return Refused(_Reason.POLICY_DENIED, "", message)
    ordered = _sort_rules(_mark_rejected_code(request, candidates))
    for rule in ordered:
        if _denies(request, rule) and (rule.unusable or (not rule.halts and _applies(request, rule, now))):
            return Refused(_Reason.POLICY_DENIED, rule.name, _describe_denial(request, rule))
    for rule in ordered:
        if rejection := next(_find_verdicts(request, rule, approvals.Result.REJECTED), None):
            message = f"the owner of {request.cluster} has rejected it: {rejection.reason}"
            return Refused(_Reason.POLICY_DENIED, "", message, rejection)
    allowing: list[rules.Rule] = []
    closest: tuple[tuple[object, ...], rules.Rule, _Finding] | None = None
    trusting = [rule for rule in ordered if _trusts(request, rule, now)]
    for rule in trusting or ordered:
        if rule.denies:
            continue
        depth, finding = _find_first_obstacle(request, rule, now)
        if finding is None:
            allowing.append(rule)
            continue
        # Report the rule that passed the most checks. Of two rules that have to wait, report the one that
        # opens first.
        rank = (-depth, finding.until or dt.datetime.max.replace(tzinfo=dt.UTC))
        if closest is None or rank < closest[0]:
            closest = (rank, rule, finding)
    if allowing:
        binding = [rule for rule in ordered if not rule.denies and _binds(request, rule, now)]
        masked = _with_masks(request, binding, _decide_by_strictest(request, allowing, binding, now))
        return _with_attestation(request, binding, masked)
    if closest is None:
        message = (
            f"no policy of {request.cluster} has a rule that allows anything; "
            f"ask its owner for an Allow rule for {request.namespace}/{request.training}"
        )
        return Refused(_Reason.POLICY_DENIED, "", message)
    _, rule, finding = closest
    message = f"policy {rule.name} of {request.cluster} {finding.message}"
    if finding.waits:
        terms = request.terms if finding.reason is _Reason.APPROVAL_NEEDED else None
        return Waiting(finding.reason, rule.name, finding.until, message, rule.policy, terms)
    return Refused(finding.reason, rule.name, message)


def _trusts(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    """Whether a rule allows the training as a reviewed trainer, now or after a wait."""
    if rule.denies or not rule.trusts_trainer:
        return False
    _, finding = _find_first_obstacle(request, rule, now)
    return finding is None or finding.waits


def _binds(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    """Whether the protections of an Allow rule hold for a training.

    It selects what it would deny, too: neither another image nor a rejection takes an app out of its reach.
    """
    denying = dataclasses.replace(rule, denies=True)
    return all(
        check(request, rule, now) is None or check(request, denying, now) is None for check in _SELECTORS
    )


def _decide_by_strictest(
    request: Request, allowing: Sequence[rules.Rule], binding: Sequence[rules.Rule], now: dt.datetime
) -> Decision:
    """Choose among the rules that allow a training, and add the limits of all that select it."""
    by_egress = sorted(
        binding, key=lambda rule: (rule.egress_bytes_per_day is None, rule.egress_bytes_per_day or 0)
    )
    filtering = [rule for rule in by_egress if rule.release is not None]
    rule = next(rule for rule in (*filtering, *by_egress) if rule in allowing)
    strictest = filtering[0] if filtering else rule
    release = strictest.release
    if rival := next((other for other in filtering if other.release != release), None):
        message = (
            f"policies {strictest.name} and {rival.name} of {request.cluster} both apply to it, with a "
            "different release; ask its owner to narrow one of them"
        )
        return Refused(_Reason.POLICY_DENIED, strictest.name, message)
    # This is no part of _CHECKS, because a small data set would then be left to a rule without `release`.
    if release and (finding := _check_minimum_examples(request, release.minimum_examples or 1, "release")):
        message = f"policy {strictest.name} of {request.cluster} {finding.message}"
        return Refused(finding.reason, strictest.name, message)
    limiting = rule if by_egress[0].egress_bytes_per_day is None else by_egress[0]
    verdict = _find_valid_approval(request, rule, now) if rule.manual_approval else None
    is_approved = request.use is not Use.SERVICE and all(candidate.manual_approval for candidate in allowing)
    approved_rounds = request.rounds
    if request.use is Use.EVALUATION:  # each approved round makes a model that may be evaluated
        approved_rounds = 0 if verdict is None else verdict.terms.rounds
    return Allowed(
        rule.name,
        _grant_resources(request, rule),
        policy=rule.policy,
        signed_by=_verify_signatures(request, rule),
        verdict=verdict,
        is_approved_by_name=rule.manual_approval and verdict is None,
        trusts_trainer=rule.trusts_trainer,
        hub_wheels=rule.hub_wheels,
        approved_replies=release.replies_in(approved_rounds)
        if release and is_approved and approved_rounds
        else None,
        approval=_identify_approval(request, verdict) if release and is_approved else None,
        egress_bytes_per_day=limiting.egress_bytes_per_day,
        egress_rule=None if limiting is rule else (limiting.policy, limiting.name),
        higher_limits=tuple(
            (other.policy, other.name, other.egress_bytes_per_day)
            for other in by_egress[1:]
            if other.egress_bytes_per_day is not None
        ),
        release=release,
        allows_output=all(other.allows_output for other in binding) and not request.promises_privacy,
        queue=next((candidate.queue for candidate in allowing if candidate.queue is not None), None),
        other_rules=tuple(other.name for other in binding if other is not rule),
        maximum_replicas=min(filter(None, (other.maximum_replicas for other in binding)), default=None),
        tls_secret=next(filter(None, (other.tls_secret for other in binding)), None),
    )


def _identify_approval(request: Request, verdict: approvals.Verdict | None) -> str:
    """Return a digest that changes only if the owner approves again. No verdict: a name is approved.

    Evaluations have their own count, so that a model service cannot use up the replies of its training.
    """
    occasion = request.terms.training if verdict is None else f"{verdict.terms.id} {verdict.at.timestamp()}"
    if request.use is Use.EVALUATION:
        occasion += " evaluations"
    return hashlib.sha256(occasion.encode()).hexdigest()


def _with_masks(request: Request, binding: Sequence[rules.Rule], decided: Decision) -> Decision:
    """Add the masks that the training asks for, among as many known members as any of the rules demands."""
    rule = max(binding, key=lambda rule: rule.known_members)
    is_promised = request.privacy.get("secureAggregation") is not None
    is_needed = rule.known_members or (is_promised and request.strategy != training_api.EVALUATION)
    if not isinstance(decided, Allowed) or request.use is Use.SERVICE or not is_needed:
        return decided
    masks = members.Masks(has_all_metrics=decided.release is None)
    if rule.known_members:
        demand = f"policy {rule.name} of {request.cluster} demands secure aggregation"
        if not is_promised:
            message = f"{demand}; set spec.privacy.secureAggregation: Required"
            return Refused(_Reason.PRIVACY_INSUFFICIENT, rule.name, message)
        try:
            keys = members.known_keys(request.config_maps, rule.known_members)
        except ValueError as error:
            message = f"{demand}, and {error}; its owner must add what `hanse gate key` prints at other edges"
            return Refused(_Reason.POLICY_DENIED, rule.name, message)
        masks = dataclasses.replace(masks, known_members=rule.known_members, known_keys=keys)
    if not request.declared_examples:
        message = (
            f"secure aggregation weights updates by declared examples, and data set {request.dataset} of "
            f"{request.cluster} declares none; its owner can set spec.declare.examples"
        )
        return Refused(_Reason.TOO_FEW_EXAMPLES, rule.name, message)
    release = decided.release or members.UNLIMITED
    if any(rule.known_members and rule.release is None for rule in binding):
        release = members.with_few_metrics(release)  # another rule's release does not lift this
    return dataclasses.replace(decided, masks=masks, release=release)


def _with_attestation(request: Request, binding: Sequence[rules.Rule], decided: Decision) -> Decision:
    """Have the gate verify the aggregator if the training asks for that. Any of the rules can demand it."""
    rule = max(binding, key=lambda rule: rule.attested_members)
    is_needed = rule.attested_members or request.confidential
    if not isinstance(decided, Allowed) or request.use is Use.SERVICE or not is_needed:
        return decided
    if not request.confidential:
        message = (
            f"policy {rule.name} of {request.cluster} demands an attested aggregator; "
            "set spec.confidential: Required"
        )
        return Refused(_Reason.PRIVACY_INSUFFICIENT, rule.name, message)
    try:
        demand = aggregators.demand_of(request.config_maps, rule.attested_members)
    except ValueError as error:
        message = f"{request.cluster} cannot verify aggregators, because {error}; ask its owner to correct it"
        return Refused(_Reason.POLICY_DENIED, rule.name, message)
    return dataclasses.replace(decided, attestation=demand)


def _denies(request: Request, rule: rules.Rule) -> bool:
    return rule.denies or (request.use is not Use.TRAINING and rule.serves is False)


def _find_first_obstacle(request: Request, rule: rules.Rule, now: dt.datetime) -> tuple[int, _Finding | None]:
    for depth, check in enumerate(_CHECKS):
        finding = check(request, rule, now)
        if finding is not None:
            return depth, finding
    return len(_CHECKS), None


def _applies(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    # A Deny rule applies to what it selects by training, data set, image, app or strategy. Limits, privacy
    # and approval select nothing, so a rule with only those denies everything, which is the safe choice for
    # the owner.
    if any(check(request, rule, now) is not None for check in _SELECTORS):
        return False
    return not rule.denies or rule.windows is None or rules.is_open(rule.windows, now)


def _describe_denial(request: Request, rule: rules.Rule) -> str:
    if rule.unusable:
        return f"policy {rule.name} of {request.cluster} cannot be enforced: {rule.unusable}; ask its owner"
    if not rule.denies:
        return (
            f"policy {rule.name} of {request.cluster} lets no model of {request.namespace}/"
            f"{request.training} answer requests; ask its owner for `serve: Allow`"
        )
    stated = [
        "trainings "
        f"{_format_choices([f'{match.namespace}/{match.name} of {match.hub}' for match in rule.trainings])}"
        if rule.trainings is not None
        else "",
        "certain creators, and trainings without one" if rule.creators is not None else "",
        f"purposes {_format_choices([*rule.purposes, 'none'])}" if rule.purposes is not None else "",
        f"data sets {_format_choices(rule.datasets)}" if rule.datasets is not None else "",
        f"images {_format_images(rule.images)}" if rule.images is not None else "",
        f"apps with digest {_format_choices(rule.digests)}" if rule.digests is not None else "",
        f"apps signed by {_format_choices(rule.signers)}" if rule.signers is not None else "",
        f"strategies {_format_choices(rule.strategies)}" if rule.strategies is not None else "",
        f"it during {_format_choices([window.text for window in rule.windows])}"
        if rule.windows is not None
        else "",
    ]
    scope = ", ".join(part for part in stated if part) or "everything"
    return f"policy {rule.name} of {request.cluster} denies {scope}; ask its owner to change it"


def _check_usable(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.unusable is None:
        return None
    return _Finding(
        _Reason.POLICY_DENIED, f"cannot be enforced: {rule.unusable}; ask its owner to correct it"
    )


def _check_training(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.trainings is None or any(
        globs.matches(match.hub, request.hub)
        and globs.matches(match.namespace, request.namespace)
        and globs.matches(match.name, request.training)
        for match in rule.trainings
    ):
        return None
    allowed = _format_choices([f"{match.namespace}/{match.name} of {match.hub}" for match in rule.trainings])
    return _Finding(
        _Reason.POLICY_DENIED,
        f"allows trainings {allowed} only, not {request.namespace}/{request.training} of {request.hub}; "
        "ask its owner or use an allowed name",
    )


def _check_creator(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if _selects_by(request.creator, rule.creators, request, rule):
        return None
    problem = f"not {request.creator}; ask its owner"
    if not request.creator:
        problem = "and the hub has recorded none; create the training with `hanse apply`"
    return _Finding(_Reason.POLICY_DENIED, f"allows certain creators only, {problem}")


def _check_purpose(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if _selects_by(request.purpose, rule.purposes, request, rule):
        return None
    return _Finding(
        _Reason.POLICY_DENIED,
        f"allows the purposes {_format_choices(rule.purposes or ())} only; check spec.purpose, or ask its "
        "owner",
    )


def _selects_by(text: str, patterns: Sequence[str] | None, request: Request, rule: rules.Rule) -> bool:
    """Whether a rule selects a training by its creator or purpose. Leaving one out lifts no denial."""
    if patterns is None:
        return True
    if request.use is Use.SERVICE:  # a model has neither; the evaluation that brought it was checked
        return not _denies(request, rule)
    if not text:
        return _denies(request, rule) and bool(patterns)
    return any(globs.matches(pattern, text) for pattern in patterns)


def _check_service(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if request.use is Use.TRAINING or rule.serves:
        return None
    return _Finding(
        _Reason.POLICY_DENIED,
        "allows trainings, but does not let their models answer requests; ask its owner for `serve: Allow`",
    )


def _check_dataset(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.datasets is None or request.dataset in rule.datasets:
        return None
    return _Finding(
        _Reason.POLICY_DENIED,
        f"allows data sets {_format_choices(rule.datasets)} only, "
        f"not {request.dataset}; ask its owner or use an allowed one",
    )


def _check_image(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.images is None:
        return _check_image_beside_apps(request, rule)
    if any(images.matches(pattern, request.image) for pattern in rule.images):
        return None
    return _Finding(
        _Reason.IMAGE_NOT_ALLOWED,
        f"allows images {_format_images(rule.images)} only; ask its owner or use an allowed image",
    )


def _check_image_beside_apps(request: Request, rule: rules.Rule) -> _Finding | None:
    is_own = images.full_name(request.image) == images.full_name(request.own_image)
    if _denies(request, rule) or not rule.needs_own_image or is_own:
        return None
    proof = "signature" if rule.digests is None else "digest"
    return _Finding(
        _Reason.IMAGE_NOT_ALLOWED,
        f"allows apps by {proof}, and those run in the edge's own client image only, not in {request.image}; "
        "ask its owner to name the image in the rule's images, or leave out spec.client.image",
    )


def _check_app(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.digests is not None and request.app_digest not in rule.digests:
        return _Finding(
            _Reason.APP_NOT_ALLOWED,
            f"allows apps with digest {_format_choices(rule.digests)} only, and this one is "
            f"{request.app_digest or 'without a digest'}; ask its owner to review and add it",
        )
    if request.predictor and rule.digests is not None and not _denies(request, rule):
        return _Finding(
            _Reason.APP_NOT_ALLOWED,
            "allows apps by digest, which covers only the predictor that the app names; "
            "leave out spec.predictor",
        )
    if rule.signers is not None and (problem := _find_signature_problem(request, rule)):
        return _Finding(
            _Reason.APP_NOT_ALLOWED,
            f"allows apps signed by {_format_choices(rule.signers)} only, and {problem}",
        )
    return None


def _find_signature_problem(request: Request, rule: rules.Rule) -> str:
    verified = _verify_signatures(request, rule)
    if _denies(request, rule):  # nothing that the hub adds may lift a denial
        return "" if any(signature.approves for signature in verified) else "this one is not"
    if not any(map(signatures.public_keys, _list_signing_keys(request, rule).values())):
        return f"its ConfigMap {api.SIGNING_KEYS} has no such public key; ask its owner to add it"
    if not request.app_digest:
        return "an app that is installed in an image has no signature; pack the app"
    if request.predictor:
        return "a signature covers only the predictor that the app names; leave out spec.predictor"
    if rejecting := [signature.key for signature in verified if not signature.approves]:
        return f"{rejecting[0]} has rejected this one; `hanse app verify` shows the review"
    if verified or request.signatures is None:
        return ""
    return f"the training has no such signature of {request.app_digest}; have it signed with `hanse app sign`"


def _list_signing_keys(request: Request, rule: rules.Rule) -> dict[str, str]:
    entries = request.config_maps.get(api.SIGNING_KEYS, {})
    return {name: text for name, text in entries.items() if signatures.key_name(name) in (rule.signers or ())}


def _verify_signatures(request: Request, rule: rules.Rule) -> tuple[signatures.Verified, ...]:
    return signatures.verify(request.app_digest, request.signatures or (), _list_signing_keys(request, rule))


def _check_packages(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    problem = "" if request.packages is None else _find_package_problem(request.packages, rule)
    return _Finding(_Reason.PACKAGES_NOT_ALLOWED, problem) if problem else None


def _find_package_problem(packages: app_packages.Summary, rule: rules.Rule) -> str:
    if rule.relies_on_images:
        return (
            f"names {'signers' if rule.images is None else 'images'} and no packages, and this app brings "
            "packages or files; ask its owner to add `packages` to the rule"
        )
    if unlisted := packages.not_among(None if rule.packages is None else rule.packages.names):
        return f"does not allow the packages {sentences.listed(unlisted, 5)}; ask its owner to list them"
    if rule.package_bytes is not None and packages.exceeds(rule.package_bytes):
        return (
            f"allows {sentences.size(rule.package_bytes)} of packages and files, and this app brings "
            f"{sentences.size(packages.size)}; remove a dependency or ask its owner"
        )
    return ""


def _check_run_config(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.run_config is None or request.use is Use.SERVICE:  # its evaluation was checked
        return None
    problem = run_configs.find_problem(rule.run_config, json.loads(request.run_config))
    return _Finding(_Reason.POLICY_DENIED, problem) if problem else None


def _check_strategy(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.strategies is not None and request.use is not Use.TRAINING:  # a model has none
        return _Finding(_Reason.STRATEGY_NOT_ALLOWED, "is about trainings") if rule.denies else None
    if rule.strategies is None or any(
        globs.matches(pattern, request.strategy) for pattern in rule.strategies
    ):
        return None
    strategy = request.strategy or "a ServerApp of the app's own"
    return _Finding(
        _Reason.STRATEGY_NOT_ALLOWED,
        f"allows strategies {_format_choices(rule.strategies)} only, "
        f"not {strategy}; ask its owner or use an allowed one",
    )


def _check_privacy(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    if rule.maximum_epsilon is None or request.use is Use.SERVICE:  # its evaluation was checked
        return None
    demand = f"demands differential privacy with an epsilon of at most {_format_number(rule.maximum_epsilon)}"
    epsilon = rules.read_promised_epsilon(request.privacy)
    if epsilon is None:
        return _Finding(
            _Reason.PRIVACY_INSUFFICIENT, f"{demand}, and the training promises none; set spec.privacy"
        )
    if epsilon <= rule.maximum_epsilon:
        return None
    return _Finding(
        _Reason.PRIVACY_INSUFFICIENT,
        f"{demand}, and the training promises {_format_number(epsilon)}; lower it in spec.privacy or ask "
        "its owner",
    )


def _check_limits(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    for resource, ceiling in sorted(rule.ceilings.items()):
        most = meta.quantity(ceiling)
        for wishes in (request.requests, request.limits):
            wish = wishes.get(resource)
            if wish is None:
                continue
            try:
                within = meta.quantity(wish) <= most
            except ValueError as error:
                return _Finding(
                    _Reason.LIMIT_EXCEEDED, f"limits {resource}, and {error}; correct spec.client.resources"
                )
            if not within:
                return _Finding(
                    _Reason.LIMIT_EXCEEDED,
                    f"allows {ceiling} of {resource}, and the training asks for {wish}; "
                    "lower spec.client.resources or ask its owner",
                )
    if rule.maximum_rounds is not None and request.use is Use.TRAINING:
        most_rounds = f"allows {rule.maximum_rounds} rounds"
        if request.rounds == 0:
            return _Finding(
                _Reason.LIMIT_EXCEEDED,
                f"{most_rounds}, and the training does not state its number of rounds; "
                "set num-server-rounds in spec.app.runConfig or ask its owner",
            )
        if request.rounds > rule.maximum_rounds:
            return _Finding(
                _Reason.LIMIT_EXCEEDED,
                f"{most_rounds}, and the training asks for {request.rounds}; ask for fewer or ask its owner",
            )
    return None


_PARTS_OF_A_GPU = frozenset(
    {
        "aliyun.com/gpu-mem",
        "gpu.intel.com/memory.max",
        "gpu.intel.com/millicores",
        "nvidia.com/gpucores",
        "nvidia.com/gpumem",
        "nvidia.com/gpumem-percentage",
        "volcano.sh/vgpu-cores",
        "volcano.sh/vgpu-memory",
    }
)
"""These measure the memory or time of a shared GPU. Alone, they still give access to one."""


def _check_gpus(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    """Count every extended resource as a GPU, because the hub chooses the name.

    AMD names partitions like amd.com/cpx_nps4, and with DRA a cluster's administrator chooses any name.
    """
    ceiling = rule.ceilings.get(rules.GPU_RESOURCE)
    if ceiling is None:
        return None
    amounts: dict[str, decimal.Decimal] = collections.defaultdict(decimal.Decimal)
    try:
        for name, wish in (*request.requests.items(), *request.limits.items()):
            if "/" in name:
                amounts[name] = max(amounts[name], meta.quantity(wish))
    except ValueError as error:
        return _Finding(_Reason.LIMIT_EXCEEDED, f"limits GPUs, and {error}; correct spec.client.resources")
    devices = sum(amount for name, amount in amounts.items() if name not in _PARTS_OF_A_GPU)
    count = devices or int(any(amounts.values()))
    if count <= meta.quantity(ceiling):
        return None
    return _Finding(
        _Reason.LIMIT_EXCEEDED,
        f"limits GPUs and other devices to {ceiling}, and the training asks for {count} "
        f"({', '.join(sorted(amounts))}); lower spec.client.resources or ask its owner",
    )


def _check_examples(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    return (
        None
        if rule.minimum_examples is None
        else _check_minimum_examples(request, rule.minimum_examples, "limits")
    )


def _check_minimum_examples(request: Request, minimum: int, section: str) -> _Finding | None:
    demand = f"demands at least {minimum} examples" if minimum > 1 else "demands a count of examples"
    if request.declared_examples is None:
        return _Finding(
            _Reason.TOO_FEW_EXAMPLES,
            f"{demand}, and data set {request.dataset} declares none; "
            "its owner can set spec.declare.examples",
        )
    if request.declared_examples >= minimum:
        return None
    return _Finding(
        _Reason.TOO_FEW_EXAMPLES,
        f"{demand}, and data set {request.dataset} has {request.declared_examples}; "
        f"ask its owner to lower {section}.minimumExamples or to add data",
    )


def _check_schedule(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    # Windows keep clients from the data at other times. A model server does not open the data.
    if rule.windows is None or request.use is Use.SERVICE or rules.is_open(rule.windows, now):
        return None
    until = rules.find_next_opening(rule.windows, now)
    zone = rule.windows[0].zone if rule.windows else dt.UTC
    opening = f"at {until.astimezone(zone):%Y-%m-%d %H:%M} {zone}" if until else "never"
    return _Finding(
        _Reason.OUTSIDE_SCHEDULE,
        f"allows it only during {_format_choices([window.text for window in rule.windows])}; it may run next "
        f"{opening}",
        waits=True,
        until=until,
    )


def _check_approval(request: Request, rule: rules.Rule, now: dt.datetime) -> _Finding | None:
    training = f"{request.namespace}/{request.training}"
    if not rule.manual_approval or training in rule.approved or _find_valid_approval(request, rule, now):
        return None
    cause = ""
    if any(_find_verdicts(request, rule, approvals.Result.APPROVED)):
        cause = ", because the last one has expired"
    elif rule.has_rejected_code:
        cause = ", because the owner has rejected this code before"
    elif any(
        verdict.terms.training == training and verdict.result is approvals.Result.APPROVED
        for verdict in rule.verdicts
    ):
        cause = ", because it differs from what was approved"
    return _Finding(
        _Reason.APPROVAL_NEEDED,
        f"asks for the owner's approval of {training}{cause}; "
        f"the owner gives it with `hanse approve {training}`",
        waits=True,
    )


def _find_valid_approval(request: Request, rule: rules.Rule, now: dt.datetime) -> approvals.Verdict | None:
    approved = _find_verdicts(request, rule, approvals.Result.APPROVED)
    return next((verdict for verdict in approved if not verdict.has_expired(now)), None)


def _find_verdicts(
    request: Request, rule: rules.Rule, result: approvals.Result
) -> Iterator[approvals.Verdict]:
    """Yield the verdicts about this request. The approval of a training also covers the use of its model."""
    if not rule.verdicts:
        return
    terms = request.terms
    for verdict in rule.verdicts:
        if verdict.result is not result or verdict.terms.training != terms.training:
            continue
        is_approval = result is approvals.Result.APPROVED
        ignored = _NOT_COMPARED.get((verdict.terms.use, terms.use), set()) if is_approval else set()
        if ignored and terms.use is Use.SERVICE and not terms.image:  # the edge's own brings no other code
            ignored = ignored | {"image"}
        if verdict.terms.model_dump(exclude=ignored) == terms.model_dump(exclude=ignored):
            yield verdict


_UNKNOWN_TO_SERVICES = {
    "use",
    "strategy",
    "rounds",
    "client_app",
    "run_config",
    "privacy",
    "purpose",
    "creator",
}
_NOT_COMPARED: Mapping[tuple[Use, Use], set[str]] = {
    (Use.TRAINING, Use.EVALUATION): {"use", "strategy", "rounds"},
    (Use.TRAINING, Use.SERVICE): _UNKNOWN_TO_SERVICES,
    (Use.EVALUATION, Use.SERVICE): _UNKNOWN_TO_SERVICES,
}
"""The terms that may differ, by the approved and the asked use."""

_SELECTORS: tuple[_Check, ...] = (
    _check_training,
    _check_creator,
    _check_purpose,
    _check_dataset,
    _check_image,
    _check_app,
    _check_strategy,
)

_CHECKS: tuple[_Check, ...] = (
    _check_usable,
    _check_training,
    _check_creator,
    _check_purpose,
    _check_dataset,
    _check_service,
    _check_image,
    _check_app,
    _check_strategy,
    _check_packages,
    _check_run_config,
    _check_privacy,
    _check_limits,
    _check_gpus,
    _check_examples,
    _check_schedule,
    _check_approval,
)
"""The checks in order: first the training's identity, last the conditions that may change with time."""


def _grant_resources(request: Request, rule: rules.Rule) -> dict[str, str]:
    """Return the client's limits: the requested ones, or the rule's limits if none were requested.

    A trainer gets only its devices from the hub. With a tight limit, one person could make it fail.
    """
    if rule.trusts_trainer and request.use is Use.TRAINING:
        return {**rule.ceilings, **{name: wish for name, wish in request.limits.items() if "/" in name}}
    requested = {
        name: wish
        for name, wish in request.limits.items()
        # Kubernetes treats a limit of zero as no limit, except for devices.
        if name not in rule.ceilings or name == rules.GPU_RESOURCE or meta.quantity(wish) > 0
    }
    return {**rule.ceilings, **requested}


def _format_choices(names: Sequence[str]) -> str:
    if not names:
        return "in an empty list"
    return ", ".join(names[:-1]) + " or " + names[-1] if len(names) > 1 else names[0]


def _format_images(patterns: Sequence[str]) -> str:
    """Return `of registry.example` if each pattern is a whole registry or repository, otherwise
    the patterns.
    """
    places = [pattern.removesuffix("/*") for pattern in patterns]
    is_prefix = [pattern.endswith("/*") and "*" not in pattern[:-2] for pattern in patterns]
    if is_prefix and all(is_prefix):
        return f"of {_format_choices(places)}"
    return _format_choices(patterns)


def _format_number(number: decimal.Decimal) -> str:
    return f"{number.normalize():f}"
