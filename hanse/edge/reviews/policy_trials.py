"""What an edge would decide about a training, and what could leave it.

The hub's planner builds the assignment, and the agent's code decides.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from coordinator.operator.planning import desired, snapshot
from edge_agent.agent.datasets import offers
from edge_agent.policy import answers, combining, decision, overlaps, private_data, projects, reviews, rules
from edge_agent.policy.privacy import accountant, budget
from federation.api import manifests, meta, policy, sentences
from federation.api.dataset import EdgeDataset
from federation.api.fields import client_settings
from federation.api.owner_rules import release_words
from federation.api.schemas import validation
from federation.api.statuses import reasons
from federation.api.training import (
    CREATOR_ANNOTATION,
    FederatedTraining,
    FederatedTrainingSpec,
    FederatedTrainingStatus,
)
from federation.apps import bundle, lock_summary
from federation.apps import config as app_config
from federation.apps import lock as locks
from federation.kube import client
from federation.policy import rule_losses
from federation.system import scratch
from hanse.apps import packing
from hanse.apps.packages import blobs, cache, resolver
from hanse.apps.signatures import signature_files
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.edge.membership import installed
from hanse.edge.reviews import app_reviews, approvals, known_templates, package_lists, rule_words
from hanse.installation import edge_manifests

_Resources = Sequence[meta.Resource | manifests.ConfigMap]


@dataclasses.dataclass(frozen=True)
class _Edge:
    resources: _Resources
    cluster: str = "this edge"
    client_image: str = ""


@dataclasses.dataclass(frozen=True)
class _Trial:
    """Holds a training as an edge would get it.

    directory, app: if the app is on this machine.
    """

    training: snapshot.Training
    lock: locks.Lock | None
    directory: Path | None
    app: app_reviews.App | None


def _available(edge: _Edge, name: str, protection: budget.Protection | None) -> float:
    """Return what is left of a dataset's budget; all of it if no status says."""
    if protection is None:
        return 0.0
    status = next(
        item.status for item in edge.resources if isinstance(item, EdgeDataset) and item.spec.name == name
    )
    if status is None or status.privacy is None:
        return protection.limit - protection.spent_before
    return accountant.compute_cost(float(status.privacy.left_epsilon), protection.delta)


def _trial(session: Session, place: Path, settings: Sequence[str], signature_paths: Sequence[Path]) -> _Trial:
    resources = packing.read_manifest(place, settings)
    training, *other_trainings = (
        resource for resource in resources if isinstance(resource, FederatedTraining)
    )
    if other_trainings:
        raise Refused(f"{place} has {len(other_trainings) + 1} trainings; test them in separate files")
    source, digest = training.spec.app.source, training.spec.app.digest or ""
    packed: bytes | None = None
    app: Path | None = None
    if source.path:
        directory = (place if place.is_dir() else place.parent) / source.path
        if directory.exists() or not digest:  # an owner may have been sent only the manifest
            packed, app = bundle.pack(directory).data, directory
            signature_paths = [*signature_files.of_app(directory), *signature_paths]
    for resource in resources:
        is_app = source.config_map and resource.name == source.config_map.name
        if is_app and source.config_map and isinstance(resource, manifests.ConfigMap):
            packed = resource.content(source.config_map.key) or b""
    digest = digest if packed is None else bundle.digest(packed)
    if not digest and source.image is None:
        raise Refused(f"{place} has neither the app nor its digest; add --set spec.app.digest=sha256:…")
    lock = locks.of_bundle(packed) if packed else None
    if not packed and training.spec.app.packages:
        raise Refused(
            f"the app in {place} brings packages, and its lock is not there; add the app's ConfigMap"
        )
    spec = training.spec.manifest(defaults=False)
    for note in signature_files.attach(spec, signature_paths, digest):
        session.note(note)
    planned = snapshot.Training(
        namespace=training.namespace or "default",
        name=training.name,
        uid="",
        generation=1,
        spec=FederatedTrainingSpec.model_validate(spec),
        status=FederatedTrainingStatus(),
        creator=training.metadata.annotations.get(CREATOR_ANNOTATION, ""),
        app=snapshot.App(
            digest,
            source.image.client_app if source.image else "",
            run_config=_defaults(packed),
            packages=lock_summary.summarize(lock),
        ),
    )
    files = app_reviews.of_archive(packed, digest) if packed else None
    return _Trial(planned, lock, app, files)


def _from_files(session: Session, paths: Sequence[Path], namespace: str) -> _Edge:
    """A later file replaces an object of the same name, as `kubectl apply` would."""
    entries = [
        entry
        for path in paths
        for entry in (
            manifests.survey_directory(path) if path.is_dir() else manifests.survey_file(path, is_local=True)
        )
    ]
    loaded = [entry for entry in entries if isinstance(entry, manifests.Loaded)]
    for entry in entries:  # a mistyped Deny rule must not be skipped
        if isinstance(entry, manifests.Foreign) and entry.api_version.lower().startswith("hanse"):
            raise entry.refusal
    if skipped := [entry.refusal for entry in entries if isinstance(entry, manifests.Foreign)]:
        titles = sentences.listed([f"{refusal.kind} {refusal.name}".strip() for refusal in skipped])
        session.note(
            f"this test skips {titles}, because the agent decides only by Hanse's own resources; "
            "a standalone edge refuses a folder with other objects"
        )
    for entry in loaded:  # neither a cluster nor a standalone edge would accept it
        for rule in entry.resource.spec.rules if isinstance(entry.resource, policy.EdgePolicy) else ():
            if rule.omits_known_members:
                raise Refused(
                    f'in rule "{rule.name}" of EdgePolicy {entry.resource.name}, '
                    f"privacy.secureAggregation.knownMembers {policy.MISSING_KNOWN_MEMBERS}"
                )
    for directory in filter(Path.is_dir, paths):
        for note in manifests.about_unlisted(directory, loaded):
            session.note(note)
    resources = {(entry.resource.kind, entry.resource.name): entry.resource for entry in loaded}
    for resource in resources.values():
        if resource.namespace not in (None, namespace):
            session.note(
                f"{resource.kind} {resource.name} is in the namespace {resource.namespace}; it counts here, "
                f"but on a cluster only in the agent's namespace, {namespace}"
            )
    return _Edge(list(resources.values()))


async def _from_edge(api: client.Client, namespace: str) -> _Edge:
    deployment = await kube_api.absent_is_none(api.get("Deployment", edge_manifests.AGENT, namespace))
    if deployment is None:
        raise Refused(
            f"namespace {namespace} has no agent; choose an edge with --context, or pass files with --policy"
        )
    resources: list[meta.Resource | manifests.ConfigMap] = []
    for kind in (policy.EdgePolicy.INFO.kind, EdgeDataset.INFO.kind):
        items = (await api.list(kind, namespace)).items
        # Of two datasets with one name, the agent offers the older one.
        for item in sorted(items, key=lambda item: str(item["metadata"]["creationTimestamp"])):
            if spent := (item.pop("status", None) or {}).get("privacy"):
                item["status"] = {"privacy": spent}
            if "deletionTimestamp" not in item["metadata"]:
                resources.append(validation.parse(item, "the cluster"))
    for name in policy.CONFIG_MAPS:
        stored = await kube_api.absent_is_none(api.get("ConfigMap", name, namespace)) or {}
        resources.append(
            manifests.ConfigMap(metadata=meta.ObjectMeta(name=name), data=stored.get("data") or {})
        )
    agent = await installed.find(api, namespace)
    variables = deployment["spec"]["template"]["spec"]["containers"][0].get("env") or ()
    image = (agent.settings.get("kubernetes") or {}).get("client_image") or next(
        (variable.get("value", "") for variable in variables if variable["name"] == "HANSE_CLIENT_IMAGE"), ""
    )
    return _Edge(resources, agent.cluster or "this edge", image)


def _document(
    request: decision.Request, decided: decision.Decision, eventual: decision.Decision
) -> dict[str, Any]:
    """Return a decision as JSON.

    eventual: the decision after all waiting.
    """
    if isinstance(eventual, decision.Refused):
        decided = eventual
    document: dict[str, Any] = {
        "training": f"{request.namespace}/{request.training}",
        "dataset": request.dataset,
        "appDigest": request.app_digest,
        "terms": request.terms.manifest(),
        "decision": type(decided).__name__,
        "rule": eventual.rule,
    }
    if not isinstance(decided, decision.Allowed):
        document |= {"reason": decided.reason, "message": decided.message}
    if not isinstance(eventual, decision.Allowed):
        return document
    leaves = reviews.describe_replies(eventual, states_rounds=request.rounds > 0)
    release = eventual.owners_release
    return document | {
        "policy": eventual.policy,
        "otherRules": eventual.other_rules,
        "queue": eventual.queue and eventual.queue.manifest(),
        "signatures": [signature.description for signature in eventual.signed_by],
        "release": release and release.manifest(),
        "bytesPerRound": release and release_words.bytes_per_round(release),
        "egressBytesPerDay": eventual.egress_bytes_per_day,
        "attested": eventual.attestation is not None,
        "reviewedTrainer": eventual.trusts_trainer,
        "answer": answers.summarise(eventual, dataset_bytes=None, examples=request.declared_examples),
        "leaves": leaves,
    }


def _try_overrides(
    resolver: client_settings.Resolver,
    tried: client_settings.Settings,
    request: decision.Request,
    policies: Sequence[policy.EdgePolicy],
    now: dt.datetime,
) -> Iterator[str]:
    """Yield what the rules say to the training's other settings. Only the hub knows this edge's labels."""
    if len(resolver.choices) > 1:
        yield f"the decision is for {tried.field}; this edge's labels at the hub may select other settings"
    for settings in resolver.choices:
        if settings is tried:
            continue
        resources = settings.resources
        changed = dataclasses.replace(
            request, requests=resources.requests, limits=resources.limits, processes=settings.processes
        )
        decided = combining.decide(changed, policies, now)
        outcome = "the rules allow it" if isinstance(decided, decision.Allowed) else decided.message
        yield f"with {settings.field}: {outcome}"


def run(
    session: Session,
    filename: Path,
    *,
    policy_paths: Sequence[Path] = (),
    hub: str = "",
    examples: int | None = None,
    settings: Sequence[str] = (),
    signature_paths: Sequence[Path] = (),
    namespace: str = edge_manifests.NAMESPACE,
    fetches_licences: bool = False,
) -> dict[str, Any]:
    """Return the decision about the training in a manifest, as `hanse policy test -o json` prints it.

    policy_paths: the owner's manifests (default: those on the edge).
    fetches_licences: download the wheels that this machine lacks, to read their licences.

    Raises: Refused, Failed.
    """
    trial = _trial(session, filename, settings, signature_paths)
    machine = None if policy_paths else machines.find(session)
    if machine is not None:
        edge = _Edge(machine_access.OnMachine(session, machine).resources(), machine.config.cluster)
    elif policy_paths:
        edge = _from_files(session, policy_paths, namespace)
    else:
        edge = session.run(lambda connected: _from_edge(connected.api, namespace))
    resolver = trial.training.client_resolver
    tried = resolver.match({meta.CLUSTER_LABEL: edge.cluster})
    assignment = desired.build_assignment(trial.training, tried)
    policies = [resource for resource in edge.resources if isinstance(resource, policy.EdgePolicy)]
    patterns = (match for owners in policies for rule in owners.spec.rules for match in rule.trainings or ())
    if not hub and (pattern := next((match.hub for match in patterns if match.hub != "*"), "")):
        raise Refused(f"a rule depends on the hub's name ({pattern}); pass that name with --hub")
    datasets = [resource.spec for resource in edge.resources if isinstance(resource, EdgeDataset)]
    dataset = next((spec for spec in datasets if spec.name == assignment.dataset), None)
    request = decision.read_request(
        assignment,
        hub=hub or "the hub",
        cluster=edge.cluster,
        own_image=edge.client_image,
        declared_examples=dataset.declare.examples if dataset and examples is None else examples,
        config_maps={
            item.name: item.data for item in edge.resources if isinstance(item, manifests.ConfigMap)
        },
    )
    now = dt.datetime.now(dt.UTC)
    request = dataclasses.replace(request, is_private=bool(dataset and dataset.privacy))
    request = projects.add_project(request, [rule for owners in policies for rule in rules.read(owners)], now)
    decided = combining.decide(request, policies, now)
    for note in _try_overrides(resolver, tried, request, policies, now):
        session.note(note)
    is_offered = dataset is not None or bool(policy_paths and not datasets)
    if not is_offered:
        message = f"{edge.cluster} offers no dataset {assignment.dataset}; declare it in an EdgeDataset"
        decided = decision.Refused(reasons.ClusterReason.DATASET_UNAVAILABLE, "", message)
    elif dataset is None and examples is None:
        session.note("the files have no EdgeDataset; add it with another --policy, or give --examples")
    eventual = decided
    if isinstance(decided, decision.Waiting):
        eventual = combining.decide_after_waiting(request, policies, now)
    protection = private_data.read_protection(dataset) if dataset else None
    if dataset is not None and (about_unit := private_data.warn_of_row_unit(dataset)):
        session.note(about_unit)
    available = _available(edge, assignment.dataset, protection)
    if isinstance(eventual, decision.Allowed) and dataset is not None:
        eventual = private_data.restrict(request, eventual, protection, available)
    if machine is not None:
        eventual = machine.read_status().capabilities.restrict(assignment, eventual, eventual)
    document = _document(request, decided, eventual) | _brought(session, trial, fetches_licences)
    with_keys, lacks_keys = reviews.decide_with_keys(request, policies, now)
    if lacks_keys and is_offered:
        eventual = with_keys
    if isinstance(eventual, decision.Allowed):
        document["settings"] = _describe_settings(eventual, policies)
        needs = rule_losses.read_needs(assignment)
        withheld = eventual.list_withheld_metrics(needs)
        document["losses"] = rule_losses.describe(eventual.list_losses(needs), needs, withheld)
        node_config = offers.declared(dataset).node_config if dataset else {}
        approval_request = reviews.build_approval_request(
            request,
            eventual.rule,
            policies,
            now,
            protection=protection,
            available=available,
            node_config=node_config,
            dataset_warnings=[overlap.warning for overlap in overlaps.find(dataset, datasets)]
            if dataset
            else (),
        )
        review = approvals.Review(
            document["training"],
            eventual.policy,
            approval_request,
            trial.app,
            template=known_templates.closest(trial.app) if trial.app else None,
        )
        document |= review.answer().document()
    return document


def _describe_settings(allowed: decision.Allowed, policies: Sequence[policy.EdgePolicy]) -> list[str]:
    """Ask each rule that selects the training, because the hub needs only one of them."""
    return [
        f"Rule {rule.name}: {sentence}"
        for owners in policies
        for rule in owners.spec.rules
        if rule.effect is policy.Effect.ALLOW and rule.name in (allowed.rule, *allowed.other_rules)
        for sentence in rule_words.describe_settings(rule)
    ]


def _brought(session: Session, trial: _Trial, fetches_licences: bool) -> dict[str, Any]:
    if trial.lock is None or not trial.lock.blobs:
        return {}
    if fetches_licences:
        if trial.directory is None:
            raise Refused("licences are fetched only for an app's directory; set spec.app.source.path")
        wheels = [package.wheels[0] for package in trial.lock.every_package]
        # To build a wheel runs code, which the owner has not approved yet.
        blobs.fetch(session, trial.directory, [wheel for wheel in wheels if not resolver.is_built(wheel)])
    return package_lists.of_lock(trial.lock, cache.root() / "blobs")


def _defaults(packed: bytes | None) -> app_config.RunConfig:
    """Return the run config in an app's pyproject.toml, which may state the rounds."""
    if not packed:
        return {}
    with scratch.directory("app") as directory:
        bundle.unpack(packed, directory)
        return app_config.load(directory, needs_component=False).defaults
