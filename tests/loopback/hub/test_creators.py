"""The hub records who creates a training with kubectl, on an API server with mutating admission policies."""

from __future__ import annotations

import asyncio
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

from coordinator.operator.model_services import version_registry
from coordinator.operator.storage import cluster_objects
from federation.kube import client, errors, stores
from tests.fakes import controlplane, fast_yaml, resources
from tests.fakes.terminal import Terminal

pytestmark = pytest.mark.controlplane

HUB = pathlib.Path(__file__).parents[3] / "manifests/hub"
TEAM, KIND, CREATOR = "harbour", "FederatedTraining", "hanse.dev/creator"
COORDINATOR = "system:serviceaccount:hanse-system:hanse-coordinator"
RBAC, ADMISSION = "rbac.authorization.k8s.io", "admissionregistration.k8s.io"
GUARDS = ("hanse-creators", "hanse-model-versions")
SPEC = {"app": {"source": {"image": {"clientApp": "a:b", "serverApp": "a:c"}}}, "dataset": "tides"}


@pytest.fixture
def plane() -> Iterator[controlplane.ControlPlane]:
    """Kubernetes 1.34 and 1.35 have the same kinds as v1beta1, behind a feature gate."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    is_beta = controlplane.minor() < 36
    flags = ("--feature-gates=MutatingAdmissionPolicy=true", f"--runtime-config={ADMISSION}/v1beta1=true")
    users = dict.fromkeys(("ada", "bob", COORDINATOR), ("team",))
    started = controlplane.start(controllers=False, users=users, flags=flags if is_beta else ())
    try:
        rule = {
            "apiGroups": ["hanse.dev", ""],
            "resources": ["federatedtrainings", "configmaps"],
            "verbs": ["*"],
        }
        named = {"apiVersion": f"{RBAC}/v1", "metadata": {"name": "team"}}
        binding = {
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "team"},
            "subjects": [{"apiGroup": RBAC, "kind": "Group", "name": "team"}],
        }
        Terminal(started.kubeconfig).put(
            resources.namespace(TEAM),
            named | {"kind": "ClusterRole", "rules": [rule]},
            named | {"kind": "ClusterRoleBinding", **binding},
            *(policy for policy in policies("base") if policy["metadata"]["name"] in GUARDS),
            resources.resource(KIND, "earlier", TEAM, SPEC, {}),
            *(
                policy | ({"apiVersion": f"{ADMISSION}/v1beta1"} if is_beta else {})
                for policy in policies("creators")
            ),
        )
        yield started
    finally:
        started.stop()


def policies(directory: str) -> list[dict[str, Any]]:
    return list(fast_yaml.load_all((HUB / directory / "admission.yaml").read_text()))


def training(name: str, creator: str | None = None, **spec: Any) -> dict[str, Any]:
    annotations = {} if creator is None else {"annotations": {CREATOR: creator}}
    metadata = {"name": name, "namespace": TEAM, **annotations}
    return {"apiVersion": "hanse.dev/v1alpha1", "kind": KIND, "metadata": metadata, "spec": SPEC | spec}


def creator_of(resource: client.Object) -> str:
    return str((resource["metadata"].get("annotations") or {}).get(CREATOR, ""))


async def is_policy_active(user: client.Client) -> bool:
    try:
        return bool(creator_of(await user.create(training("tides"), dry_run=True)))
    except errors.Unreachable:  # The admission plugin does not know the new kind yet.
        return False


@pytest.mark.promise("The hub records the user who creates a training with kubectl, and no user can forge it")
async def test_the_creator_is_who_has_last_changed_what_runs(plane: controlplane.ControlPlane) -> None:
    async with (
        await client.Client.connect(plane.kubeconfig_for("ada")) as ada,
        await client.Client.connect(plane.kubeconfig_for("bob")) as bob,
        await client.Client.connect(plane.kubeconfig_for(COORDINATOR)) as coordinator,
    ):
        # The API server follows a new policy a moment later.
        while not await is_policy_active(ada):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        assert creator_of(await ada.apply(training("tides"))) == "ada"
        assert creator_of(await ada.apply(training("tides"))) == "ada"
        suspended = await bob.patch(KIND, "tides", TEAM, {"spec": {"suspend": True}})
        assert creator_of(suspended) == "ada"
        del suspended["metadata"]["annotations"]
        assert creator_of(await bob.replace(suspended)) == "ada"
        assert creator_of(await bob.apply(training("tides", purpose="Another"))) == "bob"
        changed_app = {"spec": {"app": {"runConfig": {"a": 1}}}}
        assert creator_of(await ada.patch(KIND, "tides", TEAM, changed_app)) == "ada"

        with pytest.raises(errors.Forbidden, match="can name only you"):
            await bob.create(training("forged", "ada"))
        with pytest.raises(errors.Invalid, match="spec"):
            await bob.replace({**await bob.get(KIND, "tides", TEAM), "spec": {}})
        assert creator_of(await bob.patch(KIND, "earlier", TEAM, {"spec": {"suspend": True}})) == ""
        assert creator_of(await bob.create(training("imported", ""))) == ""
        assert creator_of(await coordinator.create(training("evaluation"))) == ""

        # The record of a served version names a creator too.
        record = cluster_objects.manifest(stores.Key("ConfigMap", "record", TEAM), version_registry.COMPONENT)
        with pytest.raises(errors.Forbidden, match="only the hub writes"):
            await bob.create(record)
        await bob.create(cluster_objects.manifest(stores.key_of(record)))
        with pytest.raises(errors.Forbidden, match="only the hub writes"):
            await bob.patch(*stores.key_of(record), {"metadata": record["metadata"]})
