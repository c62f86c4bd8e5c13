"""Sets up a team of a hub: its namespace, the roles of its members, and the claim for its models."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Sequence

from coordinator.operator import config
from coordinator.operator.storage import cluster_objects
from federation.api import meta
from federation.kube import client, errors, stores
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.hub.administration import pull_secrets
from hanse.installation import edge_manifests

TEAM_LABEL = f"{meta.GROUP}/team"
"""With the value `true`, the admission policy hanse-keep-teams refuses to delete the namespace."""

ENFORCE_LABEL = "pod-security.kubernetes.io/enforce"
RESTRICTED = "restricted"
"""Members may create pods. Below this level of Pod Security, a pod could read the node's volumes."""

MEMBER_ROLE = "hanse-data-scientist"
CLUSTER_ROLE = "hanse-clusters-view"

_OF_AN_EDGE = "{} is the namespace of an edge, whose data and keys members could read; choose another name"

_RBAC = "rbac.authorization.k8s.io"
_KEPT_BY_GITOPS = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}


@dataclasses.dataclass(frozen=True)
class Team:
    """What an operator says about a team. An empty size or class means that of the hub's settings."""

    name: str
    users: Sequence[str] = ()
    groups: Sequence[str] = ()
    size: str = ""
    storage_class: str = ""


def manifests(team: Team, settings: config.KubernetesConfig, hub_namespace: str) -> list[client.Object]:
    """Return the team's objects, the namespace first. Raises: Refused."""
    _check(team, hub_namespace)
    labels = {TEAM_LABEL: "true", ENFORCE_LABEL: RESTRICTED, "pod-security.kubernetes.io/warn": RESTRICTED}
    namespace = {"name": team.name, "labels": labels, "annotations": dict(_KEPT_BY_GITOPS)}
    claim = cluster_objects.claim(
        team.name,
        settings.models_claim,
        team.size or settings.models_size,
        team.storage_class or settings.models_class,
    )
    claim["metadata"]["annotations"] = dict(_KEPT_BY_GITOPS)
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": namespace},
        _binding(team, "RoleBinding", MEMBER_ROLE, {"name": MEMBER_ROLE, "namespace": team.name}),
        _binding(team, "ClusterRoleBinding", CLUSTER_ROLE, {"name": f"{CLUSTER_ROLE}-{team.name}"}),
        claim,
    ]


def _check(team: Team, hub_namespace: str) -> None:
    if not meta.is_dns_label(team.name):
        raise Refused(f"{team.name[:80]!r}: a team's name has up to 63 lower-case letters, digits and '-'")
    if team.name == hub_namespace or team.name.startswith("kube-"):
        raise Refused(
            f"members of {team.name} could read the keys of the hub or cluster; choose another name"
        )
    if team.name == edge_manifests.NAMESPACE:
        raise Refused(_OF_AN_EDGE.format(team.name))
    if not all(name.strip() for name in (*team.users, *team.groups)):
        raise Refused("--user and --group need a name, as `kubectl auth whoami` shows it")
    if team.size:
        try:
            meta.quantity(team.size)
        except ValueError as error:
            raise Refused(f"--size: {error}") from error


def _binding(team: Team, kind: str, role: str, metadata: dict[str, str]) -> client.Object:
    members = [*(("User", name) for name in team.users), *(("Group", name) for name in team.groups)]
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": kind,
        "metadata": metadata,
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [
            {"apiGroup": _RBAC, "kind": kind, "name": name} for kind, name in dict.fromkeys(members)
        ],
    }


async def create(session: Session, team: Team, hub_namespace: str) -> list[str]:
    """Create the team's objects, or complete them. Return the names of all members.

    Earlier members stay, and so does an existing claim. Raises: Refused, KubernetesError.
    """
    _check(team, hub_namespace)
    with contextlib.suppress(errors.Forbidden):  # whoever may bind roles there need not see its workloads
        if await stores.find(session.api, "Deployment", edge_manifests.AGENT, team.name):
            raise Refused(_OF_AN_EDGE.format(team.name))
    stored = await hub_settings.read(session.api, hub_namespace)
    names = ("models_claim", "models_size", "models_class")
    settings = config.KubernetesConfig(
        **{name: hub_settings.kubernetes_setting(stored, name) for name in names}
    )
    namespace, *bindings, claim = manifests(team, settings, hub_namespace)
    await session.api.apply(namespace)
    for binding in bindings:
        key = stores.key_of(binding)
        earlier = (await stores.find(session.api, *key) or {}).get("subjects") or []
        binding["subjects"] = [*earlier, *(entry for entry in binding["subjects"] if entry not in earlier)]
        await session.api.apply(binding)
    try:
        await session.api.create(claim)
    except errors.AlreadyExists:
        if team.size or team.storage_class:
            edit = session.kubectl("-n", team.name, "edit", "pvc", settings.models_claim)
            session.note(f"PVC {settings.models_claim} exists and is unchanged; enlarge it with `{edit}`")
    secrets = hub_settings.kubernetes_setting(stored, "image_pull_secrets")
    await pull_secrets.copy_to_team(session, secrets, hub_namespace, team.name)
    return [subject["name"] for subject in bindings[0]["subjects"]]


async def namespaces(api: client.Client) -> list[client.Object]:
    """Return the namespaces of teams: those that have the label, trainings, services or data scientists."""
    objects = [*(await api.list("FederatedTraining")).items, *(await api.list("ModelService")).items]
    with contextlib.suppress(errors.Forbidden):  # the hub's operator need not see them
        bindings = (await api.list("RoleBinding")).items
        objects += [binding for binding in bindings if binding["roleRef"]["name"] == MEMBER_ROLE]
    names = {resource["metadata"]["namespace"] for resource in objects}
    return [
        namespace
        for namespace in (await api.list("Namespace")).items
        if namespace["metadata"]["name"] in names or TEAM_LABEL in (namespace["metadata"].get("labels") or {})
    ]
