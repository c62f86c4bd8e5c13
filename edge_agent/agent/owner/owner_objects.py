"""Converts the owner's custom resources to offers and policies, and computes their statuses. Pure.

The same models validate files. An invalid resource never allows more: an invalid dataset is not offered, and
an invalid policy denies everything.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TypeVar

from edge_agent.agent.datasets import buckets, offers, volume_states, volumes
from edge_agent.agent.owner import owner_files
from edge_agent.policy import overlaps, rules, sources
from federation.api import dataset as datasets
from federation.api import errors, meta, sentences
from federation.api import policy as policies
from federation.api.owner_rules import approvals
from federation.api.schemas import validation
from federation.api.statuses import conditions, reasons

Reason = reasons.EdgeDatasetReason
Condition = reasons.EdgeDatasetCondition
Progress = conditions.Progress
Object = Mapping[str, Any]
Declared = datasets.EdgeDataset | policies.EdgePolicy
R = TypeVar("R", bound=meta.Resource)

_FAULT_CHARACTERS = 800


@dataclasses.dataclass(frozen=True, slots=True)
class Owned:
    """The owner's resources as read.

    shadowed: datasets, by object name, whose spec.name is already used by an older dataset; the value is
        the name of the older one.
    unreadable: what is wrong with each invalid resource, by "KIND NAME".
    invalid: those resources with their metadata and status, but without a spec.
    """

    datasets: tuple[datasets.EdgeDataset, ...] = ()
    policies: tuple[policies.EdgePolicy, ...] = ()
    shadowed: Mapping[str, str] = dataclasses.field(default_factory=dict)
    unreadable: Mapping[str, str] = dataclasses.field(default_factory=dict)
    invalid: tuple[Declared, ...] = ()


def read(found_datasets: Iterable[Object], found_policies: Iterable[Object]) -> Owned:
    """Read the resources from the API server. Resources that are being deleted are ignored."""
    unreadable: dict[str, str] = {}
    invalid: list[Declared] = []
    names: list[tuple[meta.Resource, str]] = []
    read_datasets: list[datasets.EdgeDataset] = []
    read_policies: list[policies.EdgePolicy] = []
    for resource in _present(found_datasets):
        try:
            read_datasets.append(_parsed(resource, datasets.EdgeDataset))
        except errors.ManifestError as error:
            unreadable[f"EdgeDataset {resource['metadata']['name']}"] = _fault(error)
            invalid.append(_without_spec(resource, datasets.EdgeDataset, datasets.EdgeDatasetStatus))
            # It keeps its name, because a younger dataset of that name may lack its protections.
            names.append((invalid[-1], str(resource.get("spec", {}).get("name"))))
    for resource in _present(found_policies):
        try:
            read_policies.append(_parsed(resource, policies.EdgePolicy))
        except errors.ManifestError as error:
            unreadable[f"EdgePolicy {resource['metadata']['name']}"] = _fault(error)
            invalid.append(_without_spec(resource, policies.EdgePolicy, policies.EdgePolicyStatus))
            read_policies.append(_denying(resource))
    read_datasets.sort(key=lambda dataset: (_age(dataset), dataset.name))
    names += [(dataset, dataset.spec.name) for dataset in read_datasets]
    first: dict[str, str] = {}
    shadowed = {}
    for dataset, name in sorted(names, key=lambda pair: (_age(pair[0]), pair[0].name)):
        if first.setdefault(name, dataset.name) != dataset.name:
            shadowed[dataset.name] = first[name]
    return Owned(tuple(read_datasets), tuple(read_policies), shadowed, unreadable, tuple(invalid))


def declared(owned: Owned, volumes_by_name: Mapping[str, volume_states.Volume]) -> owner_files.Resources:
    """Return the offers and policies. `volumes_by_name` has the state of volumes by object name."""
    offers_by_name = {
        dataset.spec.name: _offer(dataset, owned, volumes_by_name.get(dataset.name, volume_states.Volume()))
        for dataset in owned.datasets
        if dataset.name not in owned.shadowed
    }
    return owner_files.Resources(
        tuple(offers_by_name[name] for name in sorted(offers_by_name)), owned.policies
    )


def dataset_status(
    dataset: datasets.EdgeDataset,
    owned: Owned,
    volume_state: volume_states.Volume,
    used_by: Sequence[str],
    now: dt.datetime,
    *,
    connection_error: str | None = None,
) -> datasets.EdgeDatasetStatus:
    """Return the status of a dataset.

    used_by: trainings as NAMESPACE/NAME.
    connection_error: why the agent is not connected to the hub; empty if it is, None if not known yet.
    """
    shadow = owned.shadowed.get(dataset.name)
    in_use = bool(used_by) and shadow is None
    status, reason, message = _availability(dataset, shadow, volume_state)
    message = "; ".join(filter(None, (message, *offers.list_ignored(dataset.spec))))
    use = (
        (Reason.TRAINING_RUNS, f"in use by {sentences.listed(sorted(used_by))}")
        if in_use
        else (Reason.NO_TRAINING, "no client has it mounted")
    )
    connected = _connected(dataset, connection_error)
    if status is False:
        progress = Progress.STALLED if reason in _NOT_BY_ITSELF else Progress.RECONCILING
        common = conditions.common(progress, reason, message)
    elif connected is None or connected["status"] != "True":
        cause = "the agent has not connected to the hub yet" if connected is None else connected["message"]
        common = conditions.common(Progress.RECONCILING, Reason.NO_SESSION, cause)
    else:
        common = conditions.common(Progress.READY, reason, message)
    current = [
        conditions.condition(Condition.AVAILABLE, status, reason, message),
        conditions.condition(Condition.IN_USE, in_use, *use),
        *([] if connected is None else [connected]),
        *overlaps.build_conditions(dataset.spec, (peer.spec for peer in owned.datasets)),
        *common,
    ]
    trainings = sorted({name[:317] for name in used_by})[: datasets.MOST_LISTED_TRAININGS] if in_use else None
    return datasets.EdgeDatasetStatus.model_validate(
        _status(dataset, current, now) | {"trainings": trainings}
    )


def policy_status(
    policy: policies.EdgePolicy,
    now: dt.datetime,
    waiting: Sequence[approvals.ApprovalRequest] = (),
    *,
    lacks_kueue: bool = False,
) -> policies.EdgePolicyStatus:
    """Return the status of a policy. `waiting` are trainings that need its approval."""
    broken = next((rule for rule in rules.read(policy) if rule.unusable), None)
    if broken is None:
        progress, reason = Progress.READY, reasons.EdgePolicyReason.VALID
        message = f"the agent decides by its {len(policy.spec.rules)} rules"
        if lacks_kueue and (queued := [rule.name for rule in policy.spec.rules if rule.queue]):
            reason = reasons.EdgePolicyReason.QUEUE_IGNORED
            message = (
                f"this cluster has no Kueue, so the clients of {sentences.listed(queued, 5)} wait for no "
                "quota; install Kueue, or remove `queue` from these rules"
            )
    else:
        progress, reason = Progress.STALLED, reasons.EdgePolicyReason.INVALID_RULE
        message = (
            f"rule {broken.name} cannot be enforced: {broken.unusable}; correct it, until then this policy "
            "allows nothing"
        )
    enforced = conditions.condition(reasons.EdgePolicyCondition.ENFORCED, broken is None, reason, message)
    status = _status(policy, [enforced, *conditions.common(progress, reason, message)], now)
    names = sorted({request.terms.training[:317] for request in waiting})
    status["awaitingApproval"] = names[: policies.MOST_WAITING]
    status["requests"] = requests = list(waiting[: approvals.MOST_REQUESTS])
    long_places = [place for place, request in enumerate(requests) if request.whole_run_config]
    for place in long_places[approvals.MOST_WHOLE_RUN_CONFIGS :]:
        requests[place] = requests[place].model_copy(update={"whole_run_config": None})
    return policies.EdgePolicyStatus.model_validate(status)


def invalid_status(
    resource: Declared, owned: Owned, now: dt.datetime
) -> datasets.EdgeDatasetStatus | policies.EdgePolicyStatus:
    """Return the status of one of `owned.invalid`."""
    fault = owned.unreadable[f"{resource.kind} {resource.name}"]
    if isinstance(resource, policies.EdgePolicy):
        cause = reasons.EdgePolicyReason.INVALID_RULE
        message = f"{fault}; until then, nothing runs on this edge"
        enforced = conditions.condition(reasons.EdgePolicyCondition.ENFORCED, False, cause, message)
        status = _status(resource, [enforced, *conditions.common(Progress.STALLED, cause, message)], now)
        return policies.EdgePolicyStatus.model_validate(status)
    reason, message = Reason.INVALID_SPEC, f"{fault}; until then, the dataset is not offered"
    available = conditions.condition(Condition.AVAILABLE, False, reason, message)
    status = _status(resource, [available, *conditions.common(Progress.STALLED, reason, message)], now)
    status["privacy"] = resource.status.privacy if resource.status else None
    return datasets.EdgeDatasetStatus.model_validate(status)


def status_after_leaving(
    resource: Declared, now: dt.datetime
) -> datasets.EdgeDatasetStatus | policies.EdgePolicyStatus:
    """Return the status of a dataset or policy after its agent has left the federation."""
    previous = resource.status.conditions if resource.status else ()
    message = "this edge has left the federation and has no agent; `hanse join` installs one"
    is_policy = isinstance(resource, policies.EdgePolicy)
    reason = reasons.EdgePolicyReason.AGENT_LEFT if is_policy else Reason.AGENT_LEFT
    unknown = [
        conditions.condition(condition.type, None, reason, message)
        for condition in previous
        if condition.type not in conditions.TYPES
    ]
    status = _status(resource, [*unknown, *conditions.common(Progress.STALLED, reason, message)], now)
    if isinstance(resource, datasets.EdgeDataset) and resource.status:
        status["privacy"] = resource.status.privacy
    return (policies.EdgePolicyStatus if is_policy else datasets.EdgeDatasetStatus).model_validate(status)


def _status(resource: Declared, current: Sequence[Object], now: dt.datetime) -> dict[str, Any]:
    """Return a status with these conditions, as in a manifest."""
    generation = resource.metadata.generation
    previous = resource.status.manifest().get("conditions", ()) if resource.status else ()
    merged = conditions.merge(previous, current, generation, now.timestamp())
    return {"observedGeneration": generation, "conditions": merged}


def _connected(dataset: datasets.EdgeDataset, error: str | None) -> Object | None:
    if error is None:  # a restarted agent keeps the condition until it has tried to connect
        return conditions.find(dataset.status.manifest() if dataset.status else {}, Condition.CONNECTED)
    reason = Reason.NO_SESSION if error else Reason.SESSION_OPEN
    message = error or "the agent is connected to the hub"
    return conditions.condition(Condition.CONNECTED, not error, reason, message)


def _offer(dataset: datasets.EdgeDataset, owned: Owned, volume_state: volume_states.Volume) -> offers.Offer:
    spec = dataset.spec
    offer = dataclasses.replace(offers.declared(spec), reload=datasets.read_reload(dataset))
    volume_state = _checked(dataset, volume_state)
    if volume_state.exists is False:
        return dataclasses.replace(
            offer, unavailable=volume_state.message, pending=volume_state.reason is Reason.FETCHING
        )
    return dataclasses.replace(
        offer,
        mount=dataclasses.replace(volumes.mount(dataset), one_node=volume_state.one_node),
        mounted_bytes=volume_state.size_bytes,
        content=volume_state.content,
        checksum=volume_state.checksum,
        results_mount=volumes.results_mount(dataset),
        folder=sources.describe(spec.volume).sub_path,
        warnings=offers.warn_of_overlaps(dataset, owned.datasets),
    )


def _checked(dataset: datasets.EdgeDataset, volume_state: volume_states.Volume) -> volume_states.Volume:
    """Return the volume's state, unless no pod can mount it, or it is of earlier settings of the bucket."""
    try:
        volumes.mount(dataset)
    except volumes.NotMountable as error:
        return volume_states.Volume(exists=False, message=str(error), reason=Reason.VOLUME_NOT_SUPPORTED)
    fetch = buckets.plan_fetch(dataset)
    if fetch is None or volume_state.fetch == fetch.name:
        return volume_state
    return volume_states.fetching(buckets.being_fetched(fetch))


def _availability(
    dataset: datasets.EdgeDataset, shadow: str | None, volume_state: volume_states.Volume
) -> tuple[bool | None, Reason, str]:
    if shadow is not None:
        message = (
            f"EdgeDataset {shadow} is older and has the name {dataset.spec.name}; choose another spec.name"
        )
        return False, Reason.NAME_TAKEN, message
    volume_state = _checked(dataset, volume_state)
    if volume_state.exists is None:
        return None, Reason.VOLUME_NOT_LOOKED_AT, "its first client will show it"
    if not volume_state.exists:
        return False, volume_state.reason, volume_state.message
    usage = "clients mount it read-only"
    if dataset.spec.volume.persistent_volume_claim_folder is not None:
        usage = (
            "clients mount only its folder, read-only; the agent cannot see whether that has files, but "
            "`hanse doctor --cluster` and each client check it"
        )
    message = "; ".join((volume_state.message or usage, *_about_results(dataset.spec.results)))
    return True, Reason.VOLUME_FOUND, message


def _about_results(place: datasets.Results | None) -> list[str]:
    """Return where the owner finds the results of trainings."""
    if place is None:
        return []
    where = (
        f"PVC {place.persistent_volume_claim.claim_name}"
        if place.persistent_volume_claim is not None
        else place.host_path.path
        if place.host_path is not None
        else ""
    )
    return [f"results of each training are in {where}, below NAMESPACE/NAME"]


_NOT_BY_ITSELF = frozenset({Reason.NAME_TAKEN, Reason.VOLUME_NOT_SUPPORTED})
"""Why a dataset is not available until its spec changes. For a missing volume, the agent waits."""


def _present(resources: Iterable[Object]) -> list[Object]:
    return [resource for resource in resources if not resource["metadata"].get("deletionTimestamp")]


def _parsed(document: Object, kind: type[R]) -> R:
    try:
        resource = validation.parse(document, "the cluster")
    except errors.ManifestError:
        # A status that another version has written must not make the spec unreadable.
        without = {key: value for key, value in document.items() if key != "status"}
        resource = validation.parse(without, "the cluster")
    assert isinstance(resource, kind)
    return resource


def _fault(error: errors.ManifestError) -> str:
    return sentences.bounded(errors.sentence("", "", "", error.path, error.message), _FAULT_CHARACTERS)


def _without_spec(document: Object, kind: type[Declared], status_type: type[meta.ApiModel]) -> Declared:
    fields: dict[str, Any] = {"metadata": meta.ObjectMeta.model_validate(document["metadata"])}
    with contextlib.suppress(ValueError):  # that of another version is overwritten
        fields["status"] = status_type.model_validate(document.get("status"))
    return kind.model_construct(**fields)


def _denying(document: Object) -> policies.EdgePolicy:
    name = str(document["metadata"]["name"])
    deny = policies.PolicyRule(name="not-readable", effect=policies.Effect.DENY)
    metadata = meta.ObjectMeta.model_validate(document["metadata"])
    return policies.EdgePolicy(
        metadata=metadata.model_copy(update={"name": name}), spec=policies.EdgePolicySpec(rules=(deny,))
    )


def _age(resource: meta.Resource) -> dt.datetime:
    return resource.metadata.creation_timestamp or dt.datetime.max.replace(tzinfo=dt.UTC)
