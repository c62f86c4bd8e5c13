"""The charts with a real Helm, on a real API server."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator

import pytest

from federation.kube import client
from federation.runtime import pod_defaults
from tests.fakes import controlplane, fast_yaml, helm, kubectl
from tests.unit.manifests import rendered_objects as by_hand

pytestmark = [pytest.mark.controlplane, pytest.mark.full]

CHARTS = pathlib.Path(__file__).parents[3] / "charts"
WHERE = {"hub": "hanse-system", "edge": "hanse"}


@pytest.mark.parametrize("side", WHERE)
def test_helm_renders_what_is_compared_with_the_manifests(side: str) -> None:
    """tests/unit/manifests/test_charts.py has no Helm and replaces the expressions itself."""
    newest = ("--api-versions", "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy")
    text = helm.run("template", "hanse", str(CHARTS / side), "--set", "namespace.create=true", *newest)
    rendered = by_hand.by_name([manifest for manifest in fast_yaml.load_all(text) if manifest])
    want = by_hand.by_name(list(filter(None, fast_yaml.load_all(by_hand.by_hand(CHARTS / side)))))
    assert rendered == want


@pytest.mark.parametrize(
    ("side", "value", "named"),
    [
        ("hub", "regestry=example.org", "regestry"),
        ("hub", "door.port=70000", "door.port"),
        ("hub", "door.type=Loadbalancer", "LoadBalancer"),
        ("hub", "resources.door.limit.memory=1Gi", "limit"),
        ("edge", "bandwidth.upload=2MB", "upload"),
        ("edge", "replicas=2", "replicas"),
        ("edge", r"podLabels.app\.kubernetes\.io/component=client", "component"),
    ],
)
def test_a_wrong_value_is_refused(side: str, value: str, named: str) -> None:
    with pytest.raises(AssertionError, match=named):
        helm.run("template", "hanse", str(CHARTS / side), "--set", value)


def rendered_with(side: str, values: str, flag: str = "--set") -> by_hand.Objects:
    text = helm.run("template", "hanse", str(CHARTS / side), flag, values)
    return by_hand.by_name(list(filter(None, fast_yaml.load_all(text))))


@pytest.mark.parametrize(("side", "container"), [("hub", "door"), ("edge", "gate")])
def test_labels_and_resources_are_added_to_the_defaults(side: str, container: str) -> None:
    objects = rendered_with(
        side,
        f"commonLabels.team=ml,podLabels.tier=a,podAnnotations.note=b,resources.{container}.limits.memory=3Gi",
    )
    assert {manifest["metadata"]["labels"]["team"] for manifest in objects.values()} == {"ml"}
    (spec,) = (manifest["spec"] for (kind, _), manifest in objects.items() if kind == "Deployment")
    about, selector = spec["template"]["metadata"], spec["selector"]["matchLabels"]
    assert "team" not in selector
    assert about["labels"].items() >= {**selector, "team": "ml", "tier": "a"}.items()
    assert about["annotations"]["note"] == "b"
    resources = spec["template"]["spec"]["containers"][1]["resources"]
    assert (resources["limits"], resources["requests"]["cpu"]) == ({"memory": "3Gi"}, "50m")


@pytest.mark.parametrize("side", ["hub", "edge"])
def test_pod_defaults_reach_their_config_map_and_the_labels_also_the_own_pods(side: str) -> None:
    values = "podDefaults.labels.cost-center=42,podDefaults.nodeSelector.pool=ml"
    values += ",podDefaults.seLinuxOptions.level=s0:c5"
    objects = rendered_with(side, values, flag="--set-string")
    text = objects["ConfigMap", pod_defaults.CONFIG_MAP]["data"][pod_defaults.KEY]
    defaults = pod_defaults.PodDefaults.model_validate_json(text)
    assert (defaults.labels, defaults.node_selector) == ({"cost-center": "42"}, {"pool": "ml"})
    (deployment,) = (manifest for (kind, _), manifest in objects.items() if kind == "Deployment")
    assert deployment["spec"]["template"]["metadata"]["labels"]["cost-center"] == "42"
    context = deployment["spec"]["template"]["spec"]["securityContext"]
    assert context["seLinuxOptions"] == {"level": defaults.se_linux_options.level} == {"level": "s0:c5"}


def test_a_bandwidth_limit_reaches_its_config_map_and_replaces_the_pod() -> None:
    first, second = (rendered_with("edge", f"bandwidth.upload={rate}") for rate in ("2Mbit", "1.5M"))
    assert first["ConfigMap", "hanse-bandwidth"]["data"] == {"upload": "2Mbit"}
    assert first["Deployment", "hanse-agent"] != second["Deployment", "hanse-agent"]


def test_the_door_has_the_operators_ports_and_annotations() -> None:
    values = "door.type=NodePort,door.port=8443,door.nodePort=31000,door.annotations.pool=public"
    door = rendered_with("hub", values)["Service", "hanse-door"]
    assert door["spec"]["ports"] == [{"name": "door", "port": 8443, "nodePort": 31000, "targetPort": "door"}]
    assert door["metadata"]["annotations"] == {"pool": "public"}


def test_one_replica_blocks_no_drain_and_new_settings_replace_it() -> None:
    before, after = (
        rendered_with("hub", f"replicas=1,config.log_level={level}") for level in ("INFO", "DEBUG")
    )
    old, new = (objects["Deployment", "hanse-coordinator"]["spec"] for objects in (before, after))
    assert ("PodDisruptionBudget", "hanse-coordinator") not in after
    assert new["replicas"] == 1
    assert new["template"] != old["template"]


async def test_values_reach_the_objects_and_uninstalling_keeps_the_trainings(
    control_plane: controlplane.ControlPlane, api: client.Client
) -> None:
    """Server-side, with the definitions that are there; the hub's own namespace is made by Helm."""
    where = ("hanse", "-n", "hanse-system")
    helm.run(
        "install", *where, str(CHARTS / "hub"),
        "--create-namespace", "--take-ownership", "--force-conflicts",
        "--set", "door.type=NodePort,config.log_level=DEBUG,pod.priorityClassName=low",
        kubeconfig=control_plane.kubeconfig,
    )  # fmt: skip
    door = await api.get("Service", "hanse-door", "hanse-system")
    settings = await api.get("ConfigMap", "hanse-coordinator", "hanse-system")
    coordinator = await api.get("Deployment", "hanse-coordinator", "hanse-system")
    read = fast_yaml.load(settings["data"]["config.json"])
    assert (door["spec"]["type"], read["log_level"]) == ("NodePort", "DEBUG")
    assert read["control_listen"]
    assert coordinator["spec"]["template"]["spec"]["priorityClassName"] == "low"
    helm.run("uninstall", *where, kubeconfig=control_plane.kubeconfig)
    assert await api.get("CustomResourceDefinition", "federatedtrainings.hanse.dev")


@pytest.fixture(scope="module")
def bare() -> Iterator[controlplane.ControlPlane]:
    """An API server without anything of Hanse."""
    plane = controlplane.start(crds=False)
    yield plane
    plane.stop()


@pytest.mark.parametrize(("side", "home"), WHERE.items())
def test_a_cluster_without_hanse_needs_no_options(
    bare: controlplane.ControlPlane, side: str, home: str
) -> None:
    """The namespace comes first, and Kubernetes makes a ServiceAccount in it that the manifests have, too."""
    namespace = CHARTS.parent / "manifests" / side / "setup" / "namespace.yaml"
    kubectl.run("apply", "--server-side", "-f", str(namespace), kubeconfig=bare.kubeconfig)
    account = ("get", "serviceaccount", "default", "-n", home)
    while kubectl.run(*account, kubeconfig=bare.kubeconfig).returncode:
        pass
    chart = ("hanse", str(CHARTS / side), "-n", home, "--set", "registry=example.org/hanse")
    for step in ("install", "upgrade"):
        helm.run(step, *chart, kubeconfig=bare.kubeconfig)
    deployments = ("get", "deployments", "-n", home, "-o", "name")
    assert "hanse" in kubectl.run(*deployments, kubeconfig=bare.kubeconfig).stdout
    helm.run("uninstall", "hanse", "-n", home, kubeconfig=bare.kubeconfig)
    plural = "federatedtrainings" if side == "hub" else "edgedatasets"
    assert kubectl.run("get", plural, "-A", kubeconfig=bare.kubeconfig).returncode == 0
