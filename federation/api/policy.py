"""EdgePolicy: which trainings a data owner allows on an edge.

A training may run if one rule allows it and no rule denies it. A list that is absent matches everything,
and an empty one matches nothing.
"""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Annotated, Literal

from pydantic import Field

from federation.api import gate_terms, meta
from federation.api.fields.queues import Queue
from federation.api.gate_terms import AGGREGATORS, KNOWN_MEMBERS
from federation.api.meta import ApiModel, Change, Doc, Rule
from federation.api.owner_rules import approvals
from federation.api.owner_rules.release import Release
from federation.api.owner_rules.settings import SettingChoice, SettingRange

_DAY = "(Mon|Tue|Wed|Thu|Fri|Sat|Sun)"
_DAYS = f"{_DAY}(-{_DAY})?"
_TIME = "([01]?[0-9]|2[0-3]):[0-5][0-9]"
WINDOW_PATTERN = rf"^{_DAYS}(,{_DAYS})* {_TIME}-({_TIME}|24:00)( [A-Za-z][A-Za-z0-9_+/-]*)?$"
meta.PATTERN_WORDS[WINDOW_PATTERN] = "days, times and a zone, for example Mon-Fri 20:00-06:00 Europe/Zurich"


def _wrong_day(window: str) -> str:
    days = re.split("[,-]", window.split(" ")[0])
    return next((f'; "{day}" is not a day' for day in days if not re.fullmatch(_DAY, day)), "")


meta.PATTERN_HINTS[WINDOW_PATTERN] = _wrong_day

_ANY = Change.ANY_TIME
Glob = Annotated[str, Field(min_length=1, max_length=253)]


class Effect(StrEnum):
    """What a matching rule does."""

    ALLOW = "Allow"
    DENY = "Deny"


class Approval(StrEnum):
    """Whether a person must approve each training that a rule allows."""

    AUTOMATIC = "Automatic"
    MANUAL = "Manual"


class TrainingPattern(ApiModel):
    """Matches trainings by hub, namespace and name. * matches any text."""

    hub: Annotated[Glob, Doc("is a pattern for the hub's name, in which * matches any string.", _ANY)] = "*"
    namespace: Annotated[
        Glob, Doc("is a pattern for the training's namespace, in which * matches any string.", _ANY)
    ] = "*"
    name: Annotated[
        Glob, Doc("is a pattern for the training's name, in which * matches any string.", _ANY)
    ] = "*"


SIGNING_KEYS = "hanse-signing-keys"
"""The ConfigMap in the agent's namespace with the public keys that `signedBy` names."""

CONFIG_MAPS = (SIGNING_KEYS, KNOWN_MEMBERS, AGGREGATORS)
"""The owner's ConfigMaps on which decisions depend."""


class AppsRule(ApiModel):
    """Matches apps."""

    CEL = (meta.any_of("digests", "signedBy"),)

    digests: Annotated[
        Annotated[tuple[meta.Digest, ...], Field(max_length=256)] | None,
        meta.a_set("are the digests of apps. If unset, every app matches.", _ANY),
    ] = None
    signed_by: Annotated[
        Annotated[tuple[meta.DnsLabel, ...], Field(max_length=32)] | None,
        meta.a_set(
            (
                f"are names of public keys in the ConfigMap {SIGNING_KEYS}, whose entries are called NAME "
                "or NAME.pub. One must have signed the app, and none rejected it. A hub can withhold "
                "signatures and rejections, so deny an app by its digest. If unset, no signature is needed."
            ),
            _ANY,
        ),
    ] = None


class PackagesRule(ApiModel):
    """Which packages and files an app may bring in its lock."""

    CEL = (meta.any_of("names", "maximumSize", "fromHub"),)

    names: Annotated[
        Annotated[tuple[Glob, ...], Field(max_length=512)] | None,
        meta.a_set(
            "are patterns of the allowed packages, in which * matches any string. Each package of the lock "
            "must match, also one that the image has. An empty list allows none. If unset, all packages are "
            "allowed.",
            _ANY,
        ),
    ] = None
    maximum_size: Annotated[
        meta.Quantity | None,
        Doc(
            "is the maximum total size of an app's wheels and files, in bytes. A value of 0 forbids them.",
            _ANY,
        ),
    ] = None
    from_hub: Annotated[
        Annotated[tuple[meta.Digest, ...], Field(max_length=512)] | None,
        meta.a_set(
            "are the hashes of the wheels that may come from the hub. All others must be in the client's "
            "image or come from the edge's mirror. If unset, any wheel may come from the hub, but none if "
            "the rule has privacy.trainer.",
            _ANY,
        ),
    ] = None


class RunConfigRule(ApiModel):
    """Which settings a training may give its app. All others keep the app's defaults."""

    fixed: Annotated[
        meta.ScalarMap, Doc("are settings that a training must set to exactly these values.", _ANY)
    ] = Field(default_factory=dict)
    choices: Annotated[
        tuple[SettingChoice, ...],
        Field(max_length=64),
        meta.keyed("are settings that a training must set to one of these strings.", _ANY, "name"),
    ] = ()
    ranges: Annotated[
        tuple[SettingRange, ...],
        Field(max_length=64),
        meta.keyed("are settings that a training must set to a number within a range.", _ANY, "name"),
    ] = ()
    free: Annotated[
        tuple[Glob, ...],
        Field(max_length=256),
        meta.a_set("are patterns of the other settings that a training may set; * matches any string.", _ANY),
    ] = ()


class PolicyDifferentialPrivacy(ApiModel):
    """The differential privacy that a training must promise."""

    CEL = (meta.any_of("maximumEpsilon"),)

    maximum_epsilon: Annotated[
        meta.DecimalText | None,
        Doc(
            "is the largest privacy budget that is accepted. A training that promises none does not match.",
            _ANY,
        ),
    ] = None


class PolicySecureAggregation(ApiModel):
    """Among whom this edge's updates must be hidden."""

    known_members: Annotated[
        int,
        Field(ge=gate_terms.MINIMUM_MEMBERS, le=gate_terms.MAXIMUM_MEMBERS),
        Doc(
            "is the number of known gates, including this one, that must be in each sum with its update. "
            f"Each entry of the ConfigMap {KNOWN_MEMBERS} has one key from `hanse gate key`; all owners "
            "should list the same. If a round asks n of them, (n + knownMembers) / 2, rounded down, must "
            "stay to its end. Set it to the number of all members: with fewer, the hub can subtract two "
            "rounds. Above 7, a round takes longer in large federations. Unless the rule has an egress "
            "policy (release), metrics leave only in the last round, with 4 decimals. A new or edited rule "
            "must set it, so the default applies only to stored rules.",
            _ANY,
        ),
    ] = gate_terms.MINIMUM_MEMBERS


class PolicyAttestation(ApiModel):
    """What a confidential aggregator must enforce for this edge."""

    known_members: Annotated[
        int,
        Field(ge=1, le=gate_terms.MAXIMUM_MEMBERS),
        Doc(
            f"is the number of gates in the {KNOWN_MEMBERS} ConfigMap, including this one, that must have an "
            "update among those that the ServerApp gets together. With fewer the training fails, as FedBuff "
            "and ServerApps of the older API do. Above 1, the gate also refuses a restarted aggregator.",
            _ANY,
        ),
    ] = gate_terms.MINIMUM_MEMBERS


class Trainer(StrEnum):
    """Who limits the influence of each person of a private dataset, if not the gate."""

    REVIEWED = "Reviewed"


class PolicyPrivacy(ApiModel):
    """The privacy that a training must promise."""

    CEL = (meta.any_of("differentialPrivacy", "secureAggregation", "attestation", "trainer"),)

    differential_privacy: Annotated[
        PolicyDifferentialPrivacy | None,
        Doc("is the differential privacy that a training must promise.", _ANY),
    ] = None
    secure_aggregation: Annotated[
        PolicySecureAggregation | None,
        Doc(
            "refuses matching trainings that do not use secure aggregation, even if another rule allows "
            "them. If unset, the gate trusts the hub's list of the members of a sum.",
            _ANY,
        ),
    ] = None
    attestation: Annotated[
        PolicyAttestation | None,
        Doc(
            "refuses matching trainings without spec.confidential, even if another rule allows them. The "
            f"gate verifies their aggregators against the ConfigMap {AGGREGATORS}: see `hanse gate "
            "evidence`. The ServerApp reads the updates, so list the allowed apps too.",
            _ANY,
        ),
    ] = None
    # This is not in differentialPrivacy, where the admission policy hanse-keep-rules would not see it.
    trainer: Annotated[
        Trainer | None,
        Doc(
            "enables DP-SGD: the owner trusts the rule's apps to clip each person's gradient. On a private "
            "dataset, such an app runs once, and the gate adds noise to its sum. Unlike usual DP-SGD, each "
            "round is one step on everyone's data. Other datasets are refused, and so are trainings under "
            "release.filters. The rule needs apps, and images without *. If unset, a private dataset uses "
            "sample-and-aggregate.",
            _ANY,
        ),
    ] = None


class Limits(ApiModel):
    """Upper limits. An absent one limits nothing."""

    CEL = (
        meta.any_of(
            "cpu",
            "memory",
            "gpus",
            "rounds",
            "egressBytesPerDay",
            "minimumExamples",
            "replicas",
            "idleSeconds",
        ),
    )

    cpu: Annotated[meta.Quantity | None, Doc("is the maximum CPU that a client may use, in cores.", _ANY)] = (
        None
    )
    memory: Annotated[
        meta.Quantity | None, Doc("is the maximum memory that a client may use, in bytes.", _ANY)
    ] = None
    gpus: Annotated[
        Annotated[int, Field(ge=0, le=1024)] | None,
        Doc(
            "is the maximum number of GPUs that a client may use. Every extended resource counts as one.",
            _ANY,
        ),
    ] = None
    rounds: Annotated[
        Annotated[int, Field(ge=1, le=1_000_000)] | None,
        Doc(
            "is the maximum number of rounds that a training may declare. It does not limit what the app "
            "actually does.",
            _ANY,
        ),
    ] = None
    egress_bytes_per_day: Annotated[
        meta.Quantity | None,
        Doc(
            "is the maximum number of bytes that all trainings under this rule together may send per day "
            "(UTC). If several rules allow a training, the lowest limit applies.",
            _ANY,
        ),
    ] = None
    minimum_examples: Annotated[
        Annotated[int, Field(ge=1, le=2**53)] | None,
        Doc("is the minimum number of examples that a dataset must have.", _ANY),
    ] = None
    replicas: Annotated[
        Annotated[int, Field(ge=1, le=1000)] | None,
        Doc(
            "is the maximum number of pods for each model service. A service that requests more gets this "
            "number. If several rules select its training, the lowest limit applies.",
            _ANY,
        ),
    ] = None
    idle_seconds: Annotated[
        Annotated[int, Field(ge=1, le=86_400)] | None,
        Doc(
            "requires a training to set spec.client.stopAfterIdleSeconds to this value or less, and refuses "
            "one whose client cannot be stopped. It applies to every training that the rule selects, "
            "whichever rule allows it.",
            _ANY,
        ),
    ] = None


class ServingTls(ApiModel):
    """The certificates of model servers at this edge, and of their callers."""

    CEL = (
        Rule(
            "!self.secretName.startsWith('hanse-')",
            "apps can read this Secret, and names that begin with hanse- are Hanse's own; choose another",
            ".secretName",
        ),
    )

    secret_name: Annotated[
        meta.ObjectName,
        Doc(
            "is the name of a Secret in the agent's namespace with tls.crt, tls.key and ca.crt. Callers need "
            "a certificate that is signed by ca.crt. The app's code can read the Secret.",
            _ANY,
        ),
    ]


class Schedule(ApiModel):
    """When clients may run."""

    windows: Annotated[
        tuple[Annotated[str, Field(max_length=128, pattern=WINDOW_PATTERN)], ...],
        Field(min_length=1, max_length=32),
        meta.a_set(
            "are the times at which clients may run, each as days, hours and time zone, such as Mon-Fri "
            "20:00-06:00 Europe/Zurich. The zone defaults to UTC, and an end that is before its start falls "
            "on the next day.",
            _ANY,
        ),
    ]


MISSING_KNOWN_MEMBERS = (
    "is missing; set it to the number of all members, because with fewer the hub can isolate your update"
)
_NO_TRAINER = "!has(self.privacy) || !has(self.privacy.trainer)"


class PolicyRule(ApiModel):
    """One rule of the owner."""

    CEL = (
        Rule(
            "!has(self.serve) || self.serve == 'Deny' || !has(self.effect) || self.effect == 'Allow'",
            "a rule that denies trainings allows no service; leave serve out",
            ".serve",
        ),
        Rule(
            "!has(self.release) || !has(self.effect) || self.effect == 'Allow'",
            "a rule that denies trainings releases nothing; leave release out",
            ".release",
        ),
        Rule(
            "!has(self.packages) || !has(self.effect) || self.effect == 'Allow'",
            "a rule that denies trainings allows no packages; set packages in the rules that allow",
            ".packages",
        ),
        Rule(
            "!has(self.runConfig) || !has(self.effect) || self.effect == 'Allow'",
            "a rule that denies trainings allows no settings; set runConfig in the rules that allow",
            ".runConfig",
        ),
        Rule(
            f"{_NO_TRAINER} || (has(self.apps) && (!has(self.effect) || self.effect == 'Allow'))",
            "privacy.trainer trusts certain apps; name them in apps.digests or apps.signedBy of a rule "
            "that allows",
            ".privacy",
        ),
        Rule(
            f"{_NO_TRAINER} || !has(self.images) || self.images.all(image, !image.contains('*'))",
            "privacy.trainer trusts the image's code too; name each image without *, or leave images out",
            ".images",
        ),
        # A stored rule stays valid until it is edited. The API server's own ratcheting is not enough, because
        # before Kubernetes 1.33 it would refuse the agent's updates of the status.
        Rule(
            "!has(self.privacy) || !has(self.privacy.secureAggregation) || "
            "has(self.privacy.secureAggregation.knownMembers) || "
            "(oldSelf.hasValue() && oldSelf.value() == self)",
            f"knownMembers {MISSING_KNOWN_MEMBERS}",
            ".privacy.secureAggregation",
            checks_new_objects=True,
        ),
    )

    name: Annotated[meta.DnsLabel, Doc("is the name of the rule, which appears in status messages.", _ANY)]
    effect: Annotated[Effect, Doc("specifies whether a matching training is allowed or denied.", _ANY)] = (
        Effect.ALLOW
    )
    serve: Annotated[
        Effect | None,
        Doc(
            "specifies whether the models of matching trainings may be served at this edge. Deny takes "
            "precedence over other rules. If unset, the rule does not allow serving.",
            _ANY,
        ),
    ] = None
    serve_tls: Annotated[
        ServingTls | None,
        Doc(
            "makes model servers use mutual TLS (mTLS), so that callers need a client certificate. If "
            "unset, they use HTTP. If several rules with it select a training, the first by the names of "
            "policy and rule applies.",
            _ANY,
        ),
    ] = None
    trainings: Annotated[
        Annotated[tuple[TrainingPattern, ...], Field(max_length=64)] | None,
        meta.atomic("are the trainings that match. Defaults to all trainings.", _ANY),
    ] = None
    # These two are not in TrainingPattern, where the admission policy hanse-keep-rules would not see them.
    creators: Annotated[
        Annotated[tuple[Glob, ...], Field(max_length=64)] | None,
        meta.a_set(
            "are patterns of the hub's users who created a training, which the edge cannot verify. Defaults "
            "to all users. A training without a recorded creator matches only a rule that denies.",
            _ANY,
        ),
    ] = None
    purposes: Annotated[
        Annotated[tuple[Glob, ...], Field(max_length=64)] | None,
        meta.a_set(
            "are patterns of a training's spec.purpose. Defaults to all purposes. A training without a "
            "purpose matches only a rule that denies.",
            _ANY,
        ),
    ] = None
    datasets: Annotated[
        Annotated[tuple[meta.DnsLabel, ...], Field(max_length=256)] | None,
        meta.a_set("are the datasets that match, by spec.name. Defaults to all datasets.", _ANY),
    ] = None
    apps: Annotated[AppsRule | None, Doc("specifies which apps match. Defaults to all apps.", _ANY)] = None
    images: Annotated[
        Annotated[tuple[Annotated[str, Field(min_length=1, max_length=1024)], ...], Field(max_length=64)]
        | None,
        meta.a_set(
            "are patterns of client images in which * matches any string, for example *@sha256:* for images "
            "pinned by digest. If unset, all images match, but in a rule with apps.digests or apps.signedBy "
            "only the edge's own client image.",
            _ANY,
        ),
    ] = None
    packages: Annotated[
        PackagesRule | None,
        Doc(
            "limits the packages and files that an app may bring. If unset, an app may bring any, unless "
            "the rule has images or apps.signedBy and no apps.digests: then it may bring none.",
            _ANY,
        ),
    ] = None
    run_config: Annotated[
        RunConfigRule | None,
        Doc(
            "fixes or limits the app's settings. If unset, the hub chooses them, even for an app that the "
            "rule trusts by digest or signature.",
            _ANY,
        ),
    ] = None
    strategies: Annotated[
        Annotated[tuple[Annotated[str, Field(min_length=1, max_length=128)], ...], Field(max_length=64)]
        | None,
        meta.a_set(
            "are the strategies that match, by name. Defaults to all strategies, including an app's own "
            "ServerApp.",
            _ANY,
        ),
    ] = None
    privacy: Annotated[
        PolicyPrivacy | None,
        Doc(
            "specifies the privacy protections that a training must promise. If unset, none are required.",
            _ANY,
        ),
    ] = None
    limits: Annotated[
        Limits | None,
        Doc("specifies the maximum resources that a training may use. If unset, there is no limit.", _ANY),
    ] = None
    queue: Annotated[
        Queue | None,
        Doc(
            "lets Kueue decide when clients run. Without Kueue they run immediately, and the policy's status "
            "says QueueIgnored. A standalone edge refuses the training. If several rules with a queue allow "
            "a training, the first by the names of policy and rule applies. A change moves clients when they "
            "wait. With sample-and-aggregate, one Job holds the quota of all copies of the app with pods "
            "that are never scheduled. That does not work alongside a LocalQueue named default.",
            _ANY,
        ),
    ] = None
    release: Annotated[
        Release | None,
        Doc(
            "is the egress policy, which specifies what may leave the edge. If unset, everything that the "
            "app sends leaves.",
            _ANY,
        ),
    ] = None
    app_output: Annotated[
        Effect | None,
        Doc(
            "specifies whether the hub receives what a ClientApp prints and logs, including after a crash. "
            "Every rule that selects the training must allow it. No output leaves under an egress policy "
            "(release), from a private dataset, or with spec.privacy or spec.confidential. Defaults to Deny.",
            _ANY,
        ),
    ] = None
    schedule: Annotated[
        Schedule | None, Doc("specifies when clients may run. If unset, they may run at any time.", _ANY)
    ] = None
    approval: Annotated[
        Approval,
        Doc(
            "specifies whether the owner must approve each training with `hanse approve`. A simulation "
            "treats an omitted value as Automatic.",
            _ANY,
        ),
    ] = Approval.MANUAL
    approved_with: Annotated[
        Annotated[str, Field(min_length=3, max_length=127)] | None,
        Doc(
            "is a training, as NAMESPACE/NAME, whose approval also covers its comparisons: the trainings "
            "that this rule lists without *. They must have the same dataset and creator, and either the "
            "same app and settings, or an app in apps.digests with the settings that runConfig allows. Each "
            "has its own allowance of replies. If unset, each training needs its own approval.",
            _ANY,
        ),
    ] = None

    @property
    def omits_approval(self) -> bool:
        """Whether the rule allows trainings, and requires an approval only because that is the default."""
        return self.effect is Effect.ALLOW and "approval" not in self.model_fields_set

    @property
    def omits_known_members(self) -> bool:
        """Whether the rule requires secure aggregation without knownMembers, as only a stored rule may."""
        masks = self.privacy and self.privacy.secure_aggregation
        return masks is not None and "known_members" not in masks.model_fields_set


class Publication(StrEnum):
    """What the hub learns about a policy's rules."""

    SUMMARY = "Summary"
    REQUIREMENTS = "Requirements"
    NOTHING = "Nothing"


class EdgePolicySpec(ApiModel):
    """The owner's rules."""

    publish: Annotated[
        Publication | None,
        Doc(
            "specifies what the hub shows of these rules. Summary shows what may leave and the kinds of "
            "conditions, but not the trainings, apps, keys, images and hours that they list. Requirements "
            "also shows the allowed images and packages, so that `hanse apply` can check them. Defaults to "
            "Summary.",
            _ANY,
        ),
    ] = None
    rules: Annotated[
        tuple[PolicyRule, ...],
        Field(max_length=64),
        meta.keyed(
            "are the owner's rules. A training runs if one allows it and none denies it.", _ANY, "name"
        ),
    ] = ()


HALT_ANNOTATION = f"{meta.GROUP}/halt"
"""An annotation of an EdgePolicy. With "true", what its rules deny is not refused, but waits."""

APPROVAL_ANNOTATION = f"{meta.GROUP}/approved-trainings"
"""An annotation of an EdgePolicy: the trainings that its owner has approved with any app, as NAMESPACE/NAME,
separated by commas. Only 0.2.0 and earlier have stored it; see `approvals` for today's kind.
"""

MOST_WAITING = 100


class AuditStatus(ApiModel):
    """The end of the edge's audit log. `hanse audit verify` finds cut-off lines by it."""

    sequence: Annotated[
        meta.BigCount, Doc("is the number of the last line in the audit log.", Change.BY_AGENT)
    ] = 0
    head: Annotated[meta.Digest | None, Doc("is the hash of that line.", Change.BY_AGENT)] = None
    public_key: Annotated[
        meta.ShortText, Doc("is the PEM-encoded key that verifies the lines.", Change.BY_AGENT)
    ] = ""
    storage: Annotated[
        meta.Message,
        Doc("reports whether the log outlives the agent's pod, and if not, why.", Change.BY_AGENT),
    ] = ""


class EdgePolicyStatus(ApiModel):
    """The state of the policy. Only the edge agent writes it."""

    observed_generation: Annotated[
        meta.ObservedGeneration | None,
        Doc(
            "is the metadata.generation that this status describes, or -1 before the first one is processed.",
            Change.BY_AGENT,
        ),
    ] = None
    awaiting_approval: Annotated[
        tuple[Annotated[str, Field(max_length=317)], ...],
        Field(max_length=MOST_WAITING),
        meta.a_set(
            "are the trainings that wait for the owner's approval, as NAMESPACE/NAME.", Change.BY_AGENT
        ),
    ] = ()
    requests: Annotated[
        Annotated[tuple[approvals.ApprovalRequest, ...], Field(max_length=approvals.MOST_REQUESTS)] | None,
        meta.atomic("describe what those trainings are requesting.", Change.BY_AGENT),
    ] = None
    allowances: Annotated[
        Annotated[tuple[approvals.Allowance, ...], Field(max_length=approvals.MOST_ALLOWANCES)] | None,
        meta.atomic("show what remains of each project's latest approval.", Change.BY_AGENT),
    ] = None
    audit: Annotated[
        AuditStatus | None,
        Doc("describes the end of the edge's audit log, which is read every 10 seconds.", Change.BY_AGENT),
    ] = None
    gate_key: Annotated[
        meta.Digest | None, Doc("is the fingerprint by which other owners know this gate.", Change.BY_AGENT)
    ] = None
    conditions: Annotated[meta.Conditions, meta.AGENT_CONDITIONS] = ()


class EdgePolicy(meta.Resource):
    """EdgePolicy specifies which trainings a data owner allows on an edge. Without one, nothing runs."""

    INFO = meta.ResourceInfo(
        kind="EdgePolicy",
        plural="edgepolicies",
        short_names=("epol",),
        namespaced=True,
        columns=(
            meta.Column("Enforced", '.status.conditions[?(@.type=="Enforced")].status'),
            meta.Column("Reason", '.status.conditions[?(@.type=="Enforced")].reason'),
            meta.Column("Awaiting-Approval", ".status.awaitingApproval"),
            meta.Column("Age", ".metadata.creationTimestamp", type="date"),
        ),
    )
    PROTECTIONS = ("publish", "rules")

    kind: Literal["EdgePolicy"] = "EdgePolicy"
    spec: Annotated[EdgePolicySpec, Doc("contains the owner's rules.", Change.ANY_TIME)] = EdgePolicySpec()
    status: Annotated[
        EdgePolicyStatus | None, Doc("is the most recently observed state of the policy.", Change.BY_AGENT)
    ] = None
