"""The question to an owner's policy and its three answers. `combining` gets from one to the other."""

from __future__ import annotations

import dataclasses
import datetime as dt
import functools
import json
from collections.abc import Mapping
from typing import Any

from edge_agent.policy import (
    behaviour,
)
from edge_agent.policy.privacy import budget
from federation.api.fields import queues
from federation.api.owner_rules import app_packages, approvals, dataset_privacy, statements
from federation.api.owner_rules import release as release_api
from federation.api.statuses import reasons
from federation.apps import signatures
from federation.policy import aggregators, members, rule_losses
from federation.wire.messages import assignments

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
    declared_examples: of the dataset; None if not declared.
    use: the rules are about the training that made the model, also where its model is used.
    signatures: of the app, unchecked. None for a model that is not at the edge yet: it can only arrive with
        an evaluation, which has them.
    config_maps: the data of the owner's ConfigMaps, by name.
    client_app, run_config, purpose, creator, processes, idle_seconds: as in the assignment. A model server
        has none.
    predictor: the function that a model server is to call instead of the app's own.
    packages: what the app's lock brings; None if it brings nothing.
    kept_rules: policy and name of each rule whose approval this work keeps; see `kept_approvals`.
    statement: what the hub says that this app's replies need; see `shortfalls`.
    project: set by `projects`. is_private: of the dataset.
    ledger: names the edge's counts of replies; None where they are unknown, as in `hanse policy test`.
    admission: the approval of a project that has admitted this run, and for how many replies.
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
    processes: int = 1
    idle_seconds: int = 0
    kept_rules: tuple[tuple[str, str], ...] = ()
    statement: statements.Statement | None = None
    project: str = ""
    is_private: bool = False
    ledger: str | None = None
    admission: tuple[str, int] = ("", 0)

    @property
    def is_single_run(self) -> bool:
        """Whether an approval covers only one run, because a second would weaken noise or masks."""
        return self.is_private or self.privacy.get("secureAggregation") is not None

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
            "project": self.project or None,
            "statement": self.statement if self.project else None,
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
    privacy: set by `private_data` for a private dataset.
    other_rules: those that select the training too, so that their protections hold.
    verdict, is_approved_by_name: the owner's approval, if the rule needs one.
    hub_wheels: the hashes of the wheels that need come from neither image nor mirror; None: all.
    approved_replies: how many messages the app may answer in the rounds that the owner has approved.
    approval: identifies the approval under which the gate counts replies, over all trainings that it covers.
    allowance, approval_policy: the replies of all runs of a project, and the policy that stores its approval.
    sharing: the model that the gate keeps for the owner.
    remaining_replies: set by the agent; what that allowance had left when it admitted this run.
    maximum_replicas, tls_secret: of a model server; None for no limit, and for plain HTTP.
    allows_output: the rules and the training permit the app's output; `sends_output` has the result.
    idle_seconds: after which an idle client is stopped; 0 if it keeps running, perhaps for `idle_obstacle`.
    idle_rule, idle_limit_seconds: the rule that requires such stops, and its limit; empty and 0 without one.
    is_simulated: set by the agent of a simulation, whose user owns the data.
    is_unchecked: set by the agent for a training that has begun under 0.12.0, whose replies need no `sends`.
    setup, data_revision: set by the agent; see `agent.clients.setups` and `agent.gate_control.revisions`.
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
    allowance: int | None = None
    approval_policy: str = ""
    remaining_replies: int | None = None
    sharing: statements.Sharing | None = None
    maximum_replicas: int | None = None
    tls_secret: str | None = None
    setup: Mapping[str, str] = dataclasses.field(default_factory=dict)
    data_revision: int = 0
    allows_output: bool = False
    is_simulated: bool = False
    is_unchecked: bool = False
    idle_seconds: int = 0
    idle_limit_seconds: int = 0
    idle_rule: str = ""
    idle_obstacle: str = ""

    @property
    def sends_output(self) -> bool:
        """Whether the hub gets what the app prints and logs.

        The gate applies this to live lines, and the agent to the log of a client that has ended. Masks and
        private datasets always have a `release`. The host of an attested aggregator could read its log.
        """
        return self.allows_output and self.release is None and self.attestation is None

    @property
    def sends_error_text(self) -> bool:
        """Whether the client puts the text of an app's error, which can quote a row, into its reply."""
        return self.sends_output or self.is_simulated

    @property
    def may_share_noise(self) -> bool:
        is_agreed = self.privacy is not None and self.privacy.privacy.noise is dataset_privacy.Noise.SHARED
        return is_agreed and self.masks is not None and self.masks.is_demanded

    def list_losses(self, needs: rule_losses.Needs) -> tuple[rule_losses.Loss, ...]:
        """Return what these terms take away from a training."""
        losses = rule_losses.find(needs, self.release, has_all_metrics=self.owners_release is None)
        # A private dataset always clips, and the status describes its noise elsewhere.
        return tuple(
            loss for loss in losses if self.privacy is None or loss is not rule_losses.Loss.EXACT_UPDATES
        )

    def list_withheld_metrics(self, needs: rule_losses.Needs) -> tuple[str, ...]:
        return rule_losses.list_withheld_metrics(needs, self.owners_release)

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
        processes=assignment.processes,
        idle_seconds=assignment.idle_seconds,
        statement=assignment.current_statement,
    )
