"""Holds the dataset and the rule that an owner is about to offer, and offers them on a cluster.

`hanse handout` writes them into a file. Its author is not the owner, so `read` trusts nothing in it:

    it refuses      a field that is not listed here, and a rule that does not wait for an approval
    it leaves out   whatever would protect less than no file, and says so
    it shows        the choices of a private dataset that are weaker than their defaults
"""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from edge_agent.policy import private_data
from federation.analytics.reader import notation
from federation.api import dataset, manifests, meta, policy, sentences
from federation.api.owner_rules import comparisons, dataset_privacy
from federation.api.schemas import validation
from federation.api.text import globs
from federation.apps import bundle, owner_settings
from federation.apps import comparison as comparison_app
from federation.kube import client
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge.datasets import updates, uploads
from hanse.installation import applying, edge_manifests

_DATA_FIELDS: Final = frozenset(
    {"name", "volume", "mountPath", "nodeConfig", "columns", "disclosure", "privacy", "declare", "labels"}
)
_RULE_FIELDS: Final = frozenset(
    {"name", "effect", "approval", "trainings", "creators", "purposes", "datasets", "apps", "packages"}
    | {"runConfig", "strategies", "privacy", "limits", "release", "schedule", "approvedWith"}
)
_LIMITS: Final = (
    ("minimumPersons", owner_settings.MINIMUM_PERSONS, owner_settings.DEFAULT_MINIMUM_PERSONS),
    ("personsPerTerm", owner_settings.PERSONS_PER_TERM, owner_settings.DEFAULT_PERSONS_PER_TERM),
)
"""The field of spec.disclosure, its earlier key in nodeConfig, and its default."""
_OF_SIMULATIONS: Final = ("pooled-nodes", owner_settings.RANDOM_PART)
"""With the first key, a table template takes its limits from a file. With the second, it skips its checks."""
_CLAIM_SPARE: Final = 1.2
"""A file system needs room beyond the bytes of its files."""


@dataclasses.dataclass(frozen=True)
class Proposal:
    """Holds what an owner is about to offer.

    data: the spec of the EdgeDataset, without name and volume. rule: that of the EdgePolicy.
    person: the column that a file proposes for spec.columns.person. `data` lacks it.
    warnings: what a file would have lowered, and what it lowers.
    compares_datasets: the policy also has the rule of `derive_comparison_rule`.
    record: what a file has proposed, for its next version; see `updates`.
    """

    name: str
    data: Mapping[str, Any]
    rule: Mapping[str, Any]
    person: str = ""
    warnings: tuple[str, ...] = ()
    compares_datasets: bool = False
    record: str = ""

    @property
    def claim(self) -> str:
        """The claim in which a cluster keeps the files."""
        return f"{self.name}-data"

    @property
    def demands_masks(self) -> bool:
        return "secureAggregation" in self.rule.get("privacy", {})

    @property
    def privacy(self) -> dataset_privacy.DatasetPrivacy | None:
        fields = self.data.get("privacy")
        return None if fields is None else dataset_privacy.DatasetPrivacy.model_validate(fields)

    def describe_shared_noise(self) -> str:
        """Return the price of shared noise; empty if this dataset and rule cannot share any."""
        if (privacy := self.privacy) is None or not self.demands_masks:
            return ""
        masks = policy.PolicySecureAggregation.model_validate(self.rule["privacy"]["secureAggregation"])
        return private_data.describe_shared_noise(float(privacy.epsilon), privacy, masks.known_members)

    def with_shared_noise(self) -> Proposal:
        """Return it with the owner's consent to shared noise, or raise Refused."""
        if not (price := self.describe_shared_noise()):
            raise Refused(
                "--share-noise needs a file with a private dataset and secure aggregation; omit it, or ask "
                "for a file from `hanse handout --masks`"
            )
        warning = f"you trust the other members to add their shares of the noise: {price}"
        agreed = self.extend(privacy={"noise": dataset_privacy.Noise.SHARED.value})
        return dataclasses.replace(agreed, warnings=(*self.warnings, warning))

    def with_person(self, column: str) -> Proposal:
        """Return it with this column as the person. That is also the unit of a private dataset."""
        named = self.extend(columns={"person": column})
        if (privacy := self.privacy) is None:
            return named
        named = named.extend(privacy={"unit": dataset_privacy.Unit.PERSON.value, "recordKey": column})
        outdated = set(_describe_unit(privacy))
        warnings = [warning for warning in self.warnings if warning not in outdated]
        warnings += _describe_unit(privacy.model_copy(update={"record_key": column}))
        if not privacy.has_persons:
            warnings.append(
                "the unit of privacy is now the person, so spec.declare.examples must count people"
            )
        return dataclasses.replace(named, warnings=tuple(warnings))

    def extend(self, **fields: Mapping[str, Any]) -> Proposal:
        """Return it with further entries in these fields of the dataset."""
        merged = {key: {**self.data.get(key, {}), **entries} for key, entries in fields.items() if entries}
        return dataclasses.replace(self, data={**self.data, **merged})

    def without_weakening(self) -> Proposal:
        """Return it without the entries by which a file would protect less than no file."""
        data = copy.deepcopy(dict(self.data))
        warnings = [*_remove_reserved_keys(data), *_remove_lowered_limits(data)]
        if data.get("privacy", {}).pop("noise", None):
            warnings.append("privacy.noise is left out; each owner chooses it, with --share-noise")
        columns = data.get("columns", {})
        person = columns.pop("person", "")
        if person and "allow" in columns:  # the training still groups its rows by that column
            columns["allow"] = sorted({*columns["allow"], person})
        data = {field: value for field, value in data.items() if value != {} or field == "privacy"}
        return dataclasses.replace(
            self, data=data, person=person or self.person, warnings=(*self.warnings, *warnings)
        )

    def to_manifests(
        self, directory: Path | None = None, namespace: str = edge_manifests.NAMESPACE
    ) -> list[dict[str, Any]]:
        """Return the EdgeDataset and the EdgePolicy, or raise Refused. directory: None for the claim."""
        in_claim = {"persistentVolumeClaim": {"claimName": self.claim}}
        volume = {"hostPath": {"path": str(directory)}} if directory else in_claim
        rules = [dict(self.rule)]
        if self.compares_datasets:
            rules.append(derive_comparison_rule(self.name, self.rule["approvedWith"]))
        specs = {
            "EdgeDataset": {"name": self.name, "volume": volume, **self.data},
            "EdgePolicy": {"rules": rules},
        }
        head, names = {"apiVersion": meta.API_VERSION}, {"name": self.name, "namespace": namespace}
        documents: list[dict[str, Any]] = [
            {**head, "kind": kind, "metadata": {**names}, "spec": specs[kind]} for kind in specs
        ]
        if self.record:
            documents[0]["metadata"] = {**names, "annotations": {updates.ANNOTATION: self.record}}
        for document in documents:
            validation.parse(document, "the options")
        return documents


def derive_comparison_rule(name: str, training: str) -> dict[str, Any]:
    """Return the rule that lets the approval of a training cover `hanse datasets compare` on its dataset.

    No `release` can carry histograms, so the rule pins the app. It also fixes the settings, because counts in
    bins that the hub can move would show single values.
    """
    comparison = comparisons.name_dataset_comparison(name)
    return {
        "name": comparison,
        "trainings": [{"namespace": training.partition("/")[0], "name": comparison}],
        "datasets": [name],
        "apps": {"digests": [bundle.pack(comparison_app.DIRECTORY).digest]},
        "runConfig": {"fixed": dict(comparisons.DATASET_SETTINGS)},
        "approval": "Manual",
        "approvedWith": training,
    }


def read(file: Path, name: str) -> Proposal:
    """Return a file's proposal, or raise Refused or ManifestError.

    It drops the metadata, because an annotation can be an approval.
    """
    match manifests.load_file(file):
        case [
            dataset.EdgeDataset(spec=data),
            policy.EdgePolicy(spec=policy.EdgePolicySpec(rules=[rule, *further_rules])),
        ]:
            fault = _find_fault(name, data, rule) or _check_comparisons(data, rule, further_rules)
        case _:
            fault = "is not an EdgeDataset with one rule"
    if fault:
        raise Refused(f"{file} {fault}, so nothing was offered; check the name, or ask the file's author")
    fields = {key: value for key, value in data.manifest(defaults=False).items() if key != "volume"}
    warnings = tuple(_describe_weak_choices(data.privacy, rule))
    proposal = Proposal(
        name, fields, rule.manifest(defaults=False), warnings=warnings, compares_datasets=bool(further_rules)
    ).without_weakening()
    return dataclasses.replace(proposal, record=updates.record(proposal.to_manifests()))


def _check_comparisons(
    data: dataset.EdgeDatasetSpec, rule: policy.PolicyRule, further_rules: Sequence[policy.PolicyRule]
) -> str:
    """Return the fault of a file that lets one approval cover more than `hanse handout --compare` does."""
    if rule.approved_with is None:
        return "is not an EdgeDataset with one rule" if further_rules else ""
    if rule.run_config is not None:  # with a pinned digest, the approval would cover code that nobody reviews
        return "sets both approvedWith and runConfig"
    if rule.privacy is not None or data.privacy is not None:
        return "allows comparisons, which would show what its privacy settings hide"
    expected = policy.PolicyRule.model_validate(derive_comparison_rule(data.name, rule.approved_with))
    if list(further_rules) not in ([], [expected]):
        return "has a second rule that does not pin this version's comparison of datasets"
    return ""


def _find_fault(name: str, data: dataset.EdgeDatasetSpec, rule: policy.PolicyRule) -> str:
    if data.name != name:
        return f"is about the dataset {data.name}, not {name}"
    if rule.datasets != (name,):
        return "concerns other datasets"
    if rule.approval is not policy.Approval.MANUAL:
        return "does not wait for your approval"
    if rule.omits_known_members:
        return "requires secure aggregation without knownMembers"
    if rule.serve is not None:
        return "decides about services"
    if data.results is not None:
        return "lets clients write to your edge"
    unlisted = data.manifest(defaults=False).keys() - _DATA_FIELDS
    unlisted |= rule.manifest(defaults=False).keys() - _RULE_FIELDS
    return f"sets {sentences.listed(sorted(unlisted))}, which only you may set" if unlisted else ""


def _remove_reserved_keys(data: dict[str, Any]) -> list[str]:
    """Remove the keys of nodeConfig that would change a protection, and return a warning about them."""
    node_config = data.get("nodeConfig", {})
    keys = [
        key for key in node_config if key.startswith(owner_settings.RESERVED_PREFIX) or key in _OF_SIMULATIONS
    ]
    for key in keys:
        del node_config[key]
    return [f"nodeConfig cannot set {sentences.listed(keys)}, so that is left out"] if keys else []


def _remove_lowered_limits(data: dict[str, Any]) -> list[str]:
    """Remove each limit that is below its default, and return warnings about them."""
    warnings = []
    for field, key, default in _LIMITS:
        for entries, name in ((data.get("disclosure", {}), field), (data.get("nodeConfig", {}), key)):
            limit = notation.number(str(entries.get(name, default)))
            if limit is None or limit < default:
                proposed = str(entries.pop(name))[:20]
                warnings.append(
                    f"{name}: {proposed} would lower the default of {default}, so it is left "
                    f"out; only the owner can lower spec.disclosure.{field}, in the offered dataset"
                )
    return warnings


def _describe_weak_choices(
    privacy: dataset_privacy.DatasetPrivacy | None, rule: policy.PolicyRule
) -> Iterator[str]:
    """Yield what a file chooses that the owner must agree to."""
    if rule.approved_with is not None:
        yield (
            f"your approval of {rule.approved_with} will also cover its comparisons, in which other sites "
            "receive a model of your data alone, and the hub receives histograms of your columns"
        )
    if rule.release is not None and rule.release.limits_from is not None:
        yield "the rule leaves its limits to your approvals, so read in each review what can leave"
    if rule.packages is not None:
        yield "the rule lets the app bring packages, which are code that no review shows"
    if rule.privacy is not None and rule.privacy.trainer is not None:
        yield "the rule trusts the app to run DP-SGD; the noise protects only if its code is right"
    if privacy is None:
        return
    yield from _describe_unit(privacy)
    default = dataset_privacy.DatasetPrivacy.model_construct()
    for field in ("epsilon", "delta"):
        chosen, usual = getattr(privacy, field), getattr(default, field)
        if float(chosen) > float(usual):
            yield f"privacy.{field} is {chosen}, which protects less than {usual}"
    if privacy.keys is dataset_privacy.Keys.EXACT:
        yield "privacy.keys is Exact, so a person with two spellings of a key counts as two; check that"
    if privacy.reply_time is dataset_privacy.ReplyTime.WHEN_READY:
        yield "privacy.replyTime is WhenReady, so an app can signal data by being slow"
    if privacy.shared_files:
        yield f"privacy.sharedFiles leaves {sentences.listed(privacy.shared_files)} without protection"
    if privacy.header_lines:
        yield f"privacy.headerLines leaves {privacy.header_lines} lines of each table without protection"


def _describe_unit(privacy: dataset_privacy.DatasetPrivacy) -> Iterator[str]:
    yield (
        f"the dataset is private, so noise with epsilon {privacy.epsilon} per {privacy.unit_name} replaces "
        "the minimum number of people"
    )
    if not privacy.has_persons:
        yield "privacy.unit is Record, which protects single rows, and no person with several"
    elif privacy.record_key is not None:
        yield f"privacy.recordKey says that {privacy.record_key} identifies people; check that"


async def offer_on_cluster(session: Session, namespace: str, proposal: Proposal, directory: Path) -> None:
    """Copy the files into a claim, and apply the manifests. Raises: Refused, Failed, OSError."""
    api, name, documents = session.api, proposal.name, proposal.to_manifests(namespace=namespace)
    policies = (await api.list("EdgePolicy", namespace)).items
    for declared in (*(await api.list("EdgeDataset", namespace)).items, *policies):
        if name in (declared["metadata"]["name"], declared["spec"].get("name")):
            raise Refused(f"namespace {namespace} declares {name} already; edit or delete it with kubectl")
    note_automatic_rules(session, policies, name)
    for document in documents:  # before any file is copied
        await api.apply(document, dry_run=True, field_manager=applying.FIELD_MANAGER)
    await _create_claim(api, namespace, proposal, await asyncio.to_thread(uploads.measure_bytes, directory))
    await uploads.upload(session, namespace, directory, proposal.claim)
    for document in reversed(documents):  # the data never lack their rule
        await applying.apply(api, document)


async def _create_claim(api: client.Client, namespace: str, proposal: Proposal, data_bytes: int) -> None:
    """Only the claim of an interrupted offer is used again, because apps read all its files."""
    labels = {f"{meta.GROUP}/offered-as": proposal.name}
    existing = await kube_api.absent_is_none(api.get("PersistentVolumeClaim", proposal.claim, namespace))
    if existing is None:
        requests = {"storage": f"{math.floor(_CLAIM_SPARE * data_bytes / 2**30) + 1}Gi"}
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": requests}}
        metadata = {"name": proposal.claim, "namespace": namespace, "labels": labels}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
        await api.create(claim)
    elif not labels.items() <= (existing["metadata"].get("labels") or {}).items():
        raise Refused(
            f"PVC {proposal.claim} exists, and apps would read all its files; to offer them, set "
            "spec.declare.examples in the file, and apply it with kubectl"
        )


def note_automatic_rules(session: Session, policies: Iterable[client.Object], name: str) -> None:
    """Name each rule that allows trainings on a dataset without a question."""
    for item in policies:
        for rule in item["spec"].get("rules", ()):
            is_automatic = rule.get("effect") != "Deny" and rule.get("approval") == "Automatic"
            if is_automatic and any(globs.matches(pattern, name) for pattern in rule.get("datasets", ["*"])):
                title = f"rule {rule['name']} of EdgePolicy {item['metadata']['name']}"
                session.note(f"{title} allows trainings on it without asking you")
