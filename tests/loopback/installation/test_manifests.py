"""The manifests on a real API server: it takes each of them, and grants what the roles say and no more."""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
import yaml

from coordinator.operator.kube import round_history as stored
from coordinator.operator.storage import cluster_objects, round_histories
from federation.kube import client, errors
from federation.models import round_history
from federation.runtime import interface, pods, queued_jobs
from hanse.installation import edge_manifests
from tests.fakes import controlplane, kubectl, permissions
from tests.fakes import foreign_kinds as foreign

pytestmark = pytest.mark.controlplane

MANIFESTS = pathlib.Path(__file__).parents[3] / "manifests"
SETUPS = ("hub/setup", "edge/setup")
INSTALLATIONS = ("hub/base", "hub/lab", "hub/loadbalancer", "edge/base", "edge/lab")
May = Callable[[str, str], Awaitable[permissions.Grants]]
WITHOUT_BINDINGS = "no-such-namespace"  # only cluster-wide rights apply there
AGENT = "system:serviceaccount:hanse:hanse-agent"
COORDINATOR = "system:serviceaccount:hanse-system:hanse-coordinator"


@pytest.fixture(scope="module")
def rendered(control_plane: controlplane.ControlPlane) -> dict[str, list[dict[str, Any]]]:
    """Every installation as kustomize renders it; namespaces and permissions of both sides are applied."""
    by_name = {name: kubectl.rendered(MANIFESTS / name) for name in (*SETUPS, *INSTALLATIONS)}

    async def apply() -> None:
        kinds = ("Namespace", "ServiceAccount", "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding",
                 "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding")  # fmt: skip
        async with await client.Client.connect(control_plane.kubeconfig) as api:
            for kind in kinds:
                for name in (*SETUPS, "hub/base", "edge/base"):
                    for manifest in by_name[name]:
                        if manifest["kind"] == kind:
                            await api.apply(manifest)

    asyncio.run(apply())
    return by_name


@pytest.mark.parametrize("installation", (*SETUPS, *INSTALLATIONS))
async def test_the_server_takes_every_object(
    api: client.Client, rendered: dict[str, list[dict[str, Any]]], installation: str
) -> None:
    """Server-side dry run with strict field validation accepts all that `kubectl apply -k` would send."""
    assert rendered[installation]
    for manifest in rendered[installation]:
        await api.apply(manifest, dry_run=True)


KEPT = (
    ("Namespace", "hanse-system"),
    ("Namespace", "hanse"),
    ("CustomResourceDefinition", "federatedtrainings.hanse.dev"),
    ("CustomResourceDefinition", "edgedatasets.hanse.dev"),
)


@pytest.mark.promise("Deleting or upgrading an installation deletes no trainings and no data")
@pytest.mark.usefixtures("rendered")
@pytest.mark.parametrize(("kind", "name"), KEPT)
async def test_what_all_others_depend_on_is_not_deleted_before_the_programs(
    api: client.Client, kind: str, name: str
) -> None:
    """A GitOps tool does so when an overlay has the object no longer."""
    resource_type = await api.kind(kind, "apiextensions.k8s.io/v1" if "Custom" in kind else "")
    body = {"kind": "DeleteOptions", "apiVersion": "v1", "dryRun": ["All"]}

    async def refused() -> bool:
        try:
            path = resource_type.path("", name)
            async with api.http.answer("DELETE", path, body=body, action=f"delete {name}", verb="delete"):
                return False
        except errors.Forbidden as error:
            return "first remove the" in str(error)

    while not await refused():  # noqa: ASYNC110  (a policy that was applied just now takes effect soon)
        await asyncio.sleep(0.1)


@pytest.fixture(scope="module")
def foreign_kinds(control_plane: controlplane.ControlPlane, rendered: object) -> None:
    """The API server has Gateway API's TLSRoute and cert-manager's Issuer and Certificate, too."""
    try:
        foreign.apply(control_plane)
    except foreign.Unavailable as error:
        pytest.skip(str(error))


@pytest.mark.usefixtures("foreign_kinds")
async def test_the_server_takes_a_hub_behind_a_gateway(api: client.Client) -> None:
    """It knows TLSRoute as Gateway API defines it, and would refuse a field that is none."""
    objects = permissions.by_kind_and_name(kubectl.rendered(MANIFESTS / "hub/gateway-api"))
    for manifest in objects.values():
        await api.apply(manifest, dry_run=True)
    route = objects["TLSRoute", "hanse-door"]
    with pytest.raises(errors.Invalid, match=r"spec\.sni"):
        await api.apply({**route, "spec": {**route["spec"], "sni": "hub"}}, dry_run=True)


@pytest.mark.usefixtures("foreign_kinds")
async def test_the_server_takes_a_hub_whose_ca_is_cert_manager_s(api: client.Client) -> None:
    """`kubectl apply -k` is all: a door behind a load balancer, and a CA that the coordinator waits for."""
    objects = permissions.by_kind_and_name(kubectl.rendered(MANIFESTS / "hub/loadbalancer-cert-manager"))
    assert objects["Service", "hanse-door"]["spec"]["type"] == "LoadBalancer"
    assert objects["Certificate", "hanse-ca"]["spec"]["secretName"] == "hanse-ca"
    assert '"create_ca": false' in objects["ConfigMap", "hanse-coordinator"]["data"]["config.json"]
    for manifest in objects.values():
        await api.apply(manifest, dry_run=True)


@pytest.mark.usefixtures("foreign_kinds")
async def test_an_overlay_of_a_hub_of_ones_own(api: client.Client, tmp_path: pathlib.Path) -> None:
    """The documented overlay: cert-manager owns the CA, images come from one's own registry."""
    _write_overlay_of_the_page(tmp_path, "hub/loadbalancer")
    objects = permissions.by_kind_and_name(kubectl.rendered(tmp_path))
    assert '"create_ca": false' in objects["ConfigMap", "hanse-coordinator"]["data"]["config.json"]
    assert objects["Certificate", "hanse-ca"]["spec"]["secretName"] == "hanse-ca"
    assert objects["Service", "hanse-door"]["spec"]["type"] == "LoadBalancer"
    pod = objects["Deployment", "hanse-coordinator"]["spec"]["template"]["spec"]
    images = {container["image"] for container in (*pod["initContainers"], *pod["containers"])}
    images |= {entry["value"] for entry in pod["containers"][0]["env"] if "IMAGE" in entry["name"]}
    assert {image.partition(":")[0] for image in images} == {"registry.local/hanse/coordinator"}
    for manifest in objects.values():
        await api.apply(manifest, dry_run=True)
    certificate = objects["Certificate", "hanse-ca"]
    with pytest.raises(errors.Invalid, match=r"spec\.rotation"):
        await api.apply({**certificate, "spec": {**certificate["spec"], "rotation": "Never"}}, dry_run=True)


def test_an_overlay_of_an_edge_of_ones_own(tmp_path: pathlib.Path) -> None:
    """Its images come from one's own registry, that of clients, too."""
    _write_overlay_of_the_page(tmp_path, "edge/base")
    text = json.dumps(kubectl.rendered(tmp_path))
    assert "registry.example" not in text
    assert {"registry.local/hanse/edge-agent", "registry.local/hanse/client"} <= set(
        re.findall(r"registry\.local/hanse/[a-z-]+", text)
    )


async def test_what_join_applies_is_what_kustomize_makes(
    api: client.Client, rendered: dict[str, list[dict[str, Any]]]
) -> None:
    """`hanse join` has the objects of manifests/edge, and the invitation; so the two ways to join are one."""
    setup = permissions.by_kind_and_name(edge_manifests.setup())
    assert setup == permissions.by_kind_and_name(rendered["edge/setup"])
    for installation, registry, hub in (
        ("edge/base", None, "hub.example.org:443"),
        ("edge/lab", "localhost/hanse", "172.30.0.10:30443"),
    ):
        invitation = edge_manifests.Invitation(
            hub, "hanse_abcdefgh." + "x" * 43, "sha256:" + "ab" * 32, "zurich"
        )
        joined = permissions.by_kind_and_name(edge_manifests.agent(invitation, registry=registry))
        kustomized = permissions.by_kind_and_name(rendered[installation])
        template = kustomized["Deployment", "hanse-agent"]["spec"]["template"]
        mark = edge_manifests.mark(invitation, template["spec"]["containers"][0]["image"])
        template["metadata"]["annotations"][edge_manifests.INVITATION] = mark
        invited = permissions.by_kind_and_name(edge_manifests.invitation_manifests(invitation))
        assert joined == {**kustomized, **invited}
        assert invited.keys() == {
            ("ConfigMap", "hanse-agent"), ("Secret", "hanse-join"), ("NetworkPolicy", "hanse-agent-door"),
        }  # fmt: skip
        assert not invited.keys() & kustomized.keys()
        for manifest in joined.values():
            await api.apply(manifest, dry_run=True)


@pytest.mark.promise("Agent and coordinator have the documented permissions and no others")
async def test_the_agent_may_do_what_its_role_says(may: May) -> None:
    """Every verb on every resource of the server, in the agent's namespace, elsewhere and cluster-wide."""
    assert await may(AGENT, "hanse") == permissions.of_role("edge/base/rbac.yaml", "Role")
    assert await may(AGENT, "default") == frozenset()
    assert await may(AGENT, WITHOUT_BINDINGS) == frozenset()


@pytest.mark.promise("Agent and coordinator have the documented permissions and no others")
async def test_the_coordinator_may_do_what_its_roles_say(may: May) -> None:
    """The same for the coordinator, in its own namespace and in others."""
    everywhere = permissions.of_role("hub/base/rbac.yaml", "ClusterRole")
    assert await may(COORDINATOR, "default") == everywhere
    own = permissions.of_role("hub/base/rbac.yaml", "Role")
    assert await may(COORDINATOR, "hanse-system") == everywhere | own


async def test_a_pod_without_a_token_may_do_nothing(api: client.Client, may: May) -> None:
    """The account of clients has no permission at all, nor has that of aggregators where one trains."""
    for namespace in ("hanse", "hanse-system", "default"):
        assert await may(f"system:serviceaccount:{namespace}:default", namespace) == frozenset()
    await cluster_objects.ensure_account(api, "default")
    account = await api.get("ServiceAccount", cluster_objects.AGGREGATOR_ACCOUNT, "default")
    assert account["automountServiceAccountToken"] is False
    aggregator = f"system:serviceaccount:default:{cluster_objects.AGGREGATOR_ACCOUNT}"
    for namespace in ("default", "hanse-system", WITHOUT_BINDINGS):
        assert await may(aggregator, namespace) == frozenset()


@pytest.mark.parametrize("kind", ["federatedtrainings", "edgedatasets", "edgepolicies"])
async def test_who_may_edit_a_namespace_may_have_trainings_and_data_sets_in_it(
    api: client.Client, rendered: object, kind: str
) -> None:
    """The cluster's own roles `view` and `edit` reach what Hanse adds, in their namespace and not beyond."""
    for role in ("edit", "view"):
        await api.apply(
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "RoleBinding",
                "metadata": {"name": role, "namespace": "hanse"},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
                "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": role}],
            }
        )

    async def may(user: str, verb: str, *, subresource: str = "", namespace: str = "hanse") -> bool:
        attributes = {
            "group": "hanse.dev", "resource": kind, "subresource": subresource, "verb": verb,
            "namespace": namespace,
        }  # fmt: skip
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "metadata": {},
            "spec": {"user": user, "resourceAttributes": attributes},
        }
        return bool((await api.create(review))["status"]["allowed"])

    # a controller puts the roles together
    while not (await may("edit", "create") and await may("view", "list")):  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    assert await may("edit", "delete") and not await may("view", "create")
    assert not await may("edit", "patch", subresource="status")
    assert not await may("edit", "create", namespace="default")


@pytest.mark.promise("Outside its namespace the coordinator changes only its own objects")
async def test_the_coordinator_touches_only_its_own(
    api: client.Client, control_plane: controlplane.ControlPlane, rendered: object
) -> None:
    """In a training's namespace others' Secrets are closed to it, also to a patch that would show them."""
    name = "cardiology-guarded"
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    await api.create(_secret(name, "theirs", {}))

    def as_coordinator(
        *arguments: str, manifest: client.Object | None = None
    ) -> subprocess.CompletedProcess[str]:
        if manifest is not None:
            path = control_plane.directory / "guarded.json"
            path.write_text(json.dumps(manifest))
            arguments = (*arguments, "-f", str(path))
        return kubectl.run(
            f"--as={COORDINATOR}", f"--namespace={name}", *arguments, kubeconfig=control_plane.kubeconfig
        )

    # Server-side apply is one patch, and its answer is the whole object.
    peek = ("apply", "--server-side", "-ojson")
    nothing = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "theirs", "namespace": name}}
    # a policy holds a moment after it was written
    while (refused := await asyncio.to_thread(as_coordinator, *peek, manifest=nothing)).returncode == 0:
        continue
    assert "writes only objects labelled app.kubernetes.io/managed-by=hanse" in refused.stderr
    assert "value" not in refused.stdout
    ours = {"app.kubernetes.io/managed-by": "hanse"}
    stolen = as_coordinator(*peek, manifest=_secret(name, "theirs", ours))
    assert stolen.returncode != 0 and "labelled" in stolen.stderr
    for refusal in (
        as_coordinator("delete", "secret", "theirs", "--wait=false"),
        as_coordinator("get", "secret", "theirs"),
        as_coordinator("create", "secret", "generic", "unlabelled"),
    ):
        assert refusal.returncode != 0 and "forbidden" in refusal.stderr, refusal
    assert (await api.get("Secret", "theirs", name))["metadata"].get("labels") is None

    token = _secret(name, "token", ours) | {"type": "kubernetes.io/service-account-token"}
    token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "default"}
    refused = as_coordinator("create", manifest=token)
    assert refused.returncode != 0 and "Secrets of the type Opaque only" in refused.stderr
    template = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "i"}]}
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "as-default", "namespace": name, "labels": ours},
        "spec": {"suspend": True, "template": {"spec": template}},
    }
    refused = as_coordinator("create", manifest=job)
    assert refused.returncode != 0 and "run as hanse-aggregator" in refused.stderr

    created = as_coordinator("create", manifest=_secret(name, "ours", ours))
    assert created.returncode == 0, created.stderr
    deleted = as_coordinator("delete", "secret", "ours", "--wait=false")
    assert deleted.returncode == 0, deleted.stderr
    with pytest.raises(errors.NotFound):
        await api.get("Secret", "ours", name)


async def test_the_history_of_rounds_is_the_coordinators_and_goes_with_its_training(
    api: client.Client, control_plane: controlplane.ControlPlane, rendered: object
) -> None:
    """It is written with the coordinator's own permissions, although its policy limits what it may change."""
    namespace = "cardiology-rounds"
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    training = yaml.safe_load((MANIFESTS.parent / "simulations/hospitals/training.yaml").read_text())
    training["metadata"]["namespace"] = namespace
    training["spec"]["app"]["source"] = {"configMap": {"name": "app"}}
    created = await api.create(training)
    place = round_histories.TrainingIdentity(
        namespace, created["metadata"]["name"], created["metadata"]["uid"]
    )
    settings = yaml.safe_load(control_plane.kubeconfig.read_text())
    settings["users"][0]["user"]["as"] = COORDINATOR
    file = control_plane.directory / "as-coordinator.yaml"
    file.write_text(yaml.safe_dump(settings))
    records = [round_history.Round(number) for number in range(1, 4)]
    async with await client.Client.connect(file) as own:
        histories = round_histories.ConfigMaps(own)
        for record in records:
            await histories.add(place, [record])
            await histories.complete(place)
    assert await stored.read(api, namespace, place.name) == records

    await api.delete("FederatedTraining", place.name, namespace)
    while await stored.read_part(api, namespace, place.uid, 0) is not None:  # noqa: ASYNC110
        await asyncio.sleep(0.1)


def _aggregator_job(namespace: str) -> client.Object:
    """Return a Job as the coordinator makes them."""
    workload = interface.Workload(
        name="guarded",
        argv=("true",),
        directory=pathlib.PurePosixPath("/hanse"),
        files={"settings": b""},
        image="hanse/coordinator",
        pod=interface.Pod(
            namespace=namespace,
            blobs={pathlib.PurePosixPath("/app"): b"app"},
            mounts=(
                interface.Mount(
                    pathlib.PurePosixPath("/models"), {"persistentVolumeClaim": {"claimName": "m"}}
                ),
            ),
            service_account=cluster_objects.AGGREGATOR_ACCOUNT,
        ),
    )
    return pods.job(pods.owned(workload, "coordinator"))


async def test_the_coordinator_cannot_take_over_a_node(
    api: client.Client, control_plane: controlplane.ControlPlane, rendered: object
) -> None:
    """In a namespace without Pod Security its Jobs are admitted as it makes them, not with more rights."""
    name = "cardiology-nodes"
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    path = control_plane.directory / "job.json"

    def refusal(
        pod: dict[str, Any] | None = None,
        container: dict[str, Any] | None = None,
        security: dict[str, Any] | None = None,
    ) -> str:
        """Create a Job with these fields besides, without keeping it, and return what the server says."""
        job = _aggregator_job(name)
        spec = job["spec"]["template"]["spec"]
        main = spec["containers"][0]
        main["securityContext"] |= security or {}
        main |= container or {}
        spec |= pod or {}
        path.write_text(json.dumps(job))
        answer = kubectl.run(
            f"--as={COORDINATOR}", "create", "--dry-run=server", "-f", str(path),
            kubeconfig=control_plane.kubeconfig,
        )  # fmt: skip
        assert bool(answer.returncode) == bool(answer.stderr), answer
        return answer.stderr

    # a policy holds a moment after it was written
    while not await asyncio.to_thread(refusal, {"hostNetwork": True}):
        continue
    assert not refusal()
    assert not refusal(security={"runAsNonRoot": True})

    bare = {"name": "first", "image": "i"}
    root = {"name": "root", "hostPath": {"path": "/"}}
    port_of_node = [{"containerPort": 80, "hostPort": 80}]
    for want, refused in (
        ("empty directories only", refusal({"volumes": [root]}, {"volumeMounts": []})),
        ("share neither", refusal({"hostNetwork": True})),
        ("share neither", refusal({"hostPID": True})),
        ("share neither", refusal({"hostIPC": True})),
        ("share neither", refusal(container={"ports": port_of_node})),
        ("without privileges", refusal(security={"privileged": True, "allowPrivilegeEscalation": True})),
        ("without privileges", refusal(security={"allowPrivilegeEscalation": True})),
        ("without privileges", refusal(security={"capabilities": {"add": ["SYS_ADMIN"]}})),
        ("without privileges", refusal(security={"runAsNonRoot": False})),
        ("without privileges", refusal({"securityContext": {}})),
        ("without privileges", refusal(container={"securityContext": {}})),
        ("without privileges", refusal({"initContainers": [bare]})),
        ("ephemeral containers not allowed", refusal({"ephemeralContainers": [bare]})),
    ):
        assert want in refused, (want, refused)


async def test_nobody_passes_his_job_off_as_an_aggregator(
    api: client.Client, control_plane: controlplane.ControlPlane, rendered: object
) -> None:
    """Whoever may do everything in one namespace may not label his Jobs as the coordinator's."""
    name = "cardiology-forger"
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": "forger", "namespace": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "admin"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "forger"}],
    }
    await api.create(binding)

    def as_forger(labels: dict[str, str], *arguments: str) -> subprocess.CompletedProcess[str]:
        template = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "i"}]}
        manifest = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": "aggregator-of-others", "namespace": name, "labels": labels},
            "spec": {"suspend": True, "template": {"spec": template}},
        }
        path = control_plane.directory / "forged.json"
        path.write_text(json.dumps(manifest))
        return kubectl.run("--as=forger", *arguments, "-f", str(path), kubeconfig=control_plane.kubeconfig)

    forged = {"app.kubernetes.io/managed-by": "hanse", "hanse.dev/runtime": "coordinator"}
    # a policy, and a right, hold a moment after they were written
    while (
        "only the coordinator"
        not in (refused := await asyncio.to_thread(as_forger, forged, "create", "--dry-run=server")).stderr
    ):
        assert "ValidatingAdmissionPolicy" not in refused.stderr, refused.stderr
    plain = as_forger({}, "create")
    assert plain.returncode == 0, plain.stderr
    later = as_forger(forged, "apply", "--server-side", "--force-conflicts")
    assert later.returncode != 0 and "only the coordinator of Hanse labels Jobs" in later.stderr
    again = as_forger({"app": "x"}, "apply", "--server-side", "--force-conflicts")
    assert again.returncode == 0, again.stderr


async def test_parameters_of_a_strategy_stay(api: client.Client, rendered: object) -> None:
    """A raise of the rounds takes no other parameters along: a policy sees them, CEL in a CRD does not."""
    where, app = "raised", {"source": {"image": {"clientApp": "tiny:client"}}}
    strategy = {"name": "FedAdam", "rounds": 3, "parameters": {"eta": 1, "fraction-train": 0.5}}
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": where}})
    await api.create(
        {
            "apiVersion": "hanse.dev/v1alpha1",
            "kind": "FederatedTraining",
            "metadata": {"name": "hospitals", "namespace": where},
            "spec": {"app": app, "dataset": "heart", "strategy": strategy},
        }
    )

    async def change(**strategy: Any) -> str:
        try:
            await api.patch("FederatedTraining", "hospitals", where, {"spec": {"strategy": strategy}})
        except errors.Forbidden as error:
            return str(error)
        return ""

    # a policy holds a moment after it was written
    for number in itertools.count(4):
        if why := await change(rounds=number, parameters={"eta": number}):
            break
    want = "parameters cannot change after creation; create another FederatedTraining instead"
    assert want in why
    assert want in await change(parameters={"fraction-train": None})
    assert not await change(rounds=number)
    assert not await change(rounds=number + 1, parameters={"fraction-train": 0.5})
    await api.delete("FederatedTraining", "hospitals", where)  # no hub of another test is to run it


def _write_overlay_of_the_page(directory: pathlib.Path, base: str) -> None:
    """Write the overlay that the documentation shows for this base."""
    name = "reference/details/installation.md" if base.startswith("hub/") else "edge/networks.md"
    page = (MANIFESTS.parent / "docs" / name).read_text()
    (text,) = (
        text for text in re.findall(r"```yaml\n(.*?)```", page, re.DOTALL) if f"manifests/{base}\n" in text
    )
    where = os.path.relpath(MANIFESTS, directory)
    text = text.replace("github.com/YOUR/COPY/manifests", where).replace("YOUR.REGISTRY", "registry.local")
    (directory / "kustomization.yaml").write_text(text)
    shutil.copy(MANIFESTS / "release" / "image-fields.yaml", directory)


def _secret(namespace: str, name: str, labels: dict[str, str]) -> client.Object:
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "stringData": {"key": "value"},
    }


OF_EVERY_ACCOUNT = frozenset(
    ("certificates.k8s.io", "clustertrustbundles", verb) for verb in ("get", "list", "watch")
)
"""What Kubernetes itself lets each service account do since 1.37: read certificates of public authorities."""


@pytest.fixture
async def may(
    control_plane: controlplane.ControlPlane, api: client.Client, rendered: object, tmp_path: pathlib.Path
) -> May:
    """Ask the server what a user may do in a namespace, beyond everybody's rights."""
    of_kueue = {(kind.group, kind.plural) for kind in queued_jobs.WORKLOAD_KINDS}  # this server lacks it
    served = set(await _resources(api)) | of_kueue

    async def grants(user: str, namespace: str) -> permissions.Grants:
        kubeconfig = yaml.safe_load(control_plane.kubeconfig.read_text())
        kubeconfig["users"][0]["user"]["as"] = user
        (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "metadata": {}}
        async with await client.Client.connect(tmp_path / "kubeconfig") as as_user:
            status = (await as_user.create(review | {"spec": {"namespace": namespace}}))["status"]
        assert not status["incomplete"]
        return permissions.granted({"rules": status["resourceRules"]})

    async def own_grants(user: str, namespace: str) -> permissions.Grants:
        granted = await grants(user, namespace) - await grants("anybody", namespace) - OF_EVERY_ACCOUNT
        assert {(group, resource) for group, resource, _ in granted} <= served
        return granted

    return own_grants


async def _resources(api: client.Client) -> list[tuple[str, str]]:
    """Return every resource and subresource that the server has, with its group."""

    async def read(path: str) -> Any:
        async with api.http.answer("GET", path, action=f"discover {path}", verb="discover") as answer:
            return json.loads(await answer.read())

    groups = [group["preferredVersion"]["groupVersion"] for group in (await read("/apis"))["groups"]]
    resources = [("", entry["name"]) for entry in (await read("/api/v1"))["resources"]]
    for version in groups:
        listing = await read(f"/apis/{version}")
        resources += [(version.partition("/")[0], entry["name"]) for entry in listing["resources"]]
    # Asked for by some clusters of who names an owner; no path, so discovery does not know it.
    resources += [(group, f"{name}/finalizers") for group, name in resources if "/" not in name]
    assert len(resources) > 80
    return resources
