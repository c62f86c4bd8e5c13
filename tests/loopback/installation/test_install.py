"""`hanse install` on a real API server. There is no kubelet, so the test reports that the hub's pods run."""

from __future__ import annotations

import base64
import json
import os
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer import testing

from federation.system.version import VERSION
from hanse.edge.membership import installed, joining
from hanse.hub.administration import hub_manifests
from hanse.installation import image_tags
from tests.fakes import controlplane, earlier_releases, kubectl, terminal
from tests.fakes.waiting import until
from tools import container_images

pytestmark = pytest.mark.controlplane

HUB = Path(__file__).parents[3] / "manifests" / "hub"
NAMESPACE = "hanse-system"
DOOR, COORDINATOR = ("hanse-door", NAMESPACE), ("hanse-coordinator", NAMESPACE)
PUBLIC = "service.beta.kubernetes.io/aws-load-balancer-scheme"


@pytest.fixture
def cluster() -> Iterator[terminal.Terminal]:
    """An API server of its own, because a hub has fixed names."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start(controllers=False, crds=False)
    yield terminal.Terminal(plane.kubeconfig)
    plane.stop()


def install(cluster: terminal.Terminal, *options: str, typed: str = "") -> testing.Result:
    """Run the command, which gives up after a second if the pods do not run."""
    words = ("install", "--timeout", "1s", *options, "--kubeconfig", cluster.kubeconfig)
    return terminal.hanse(*words, input=typed)


def let_pods_run(cluster: terminal.Terminal) -> None:
    deployment = cluster.get("Deployment", *COORDINATOR)
    counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 2)
    status = {"observedGeneration": deployment["metadata"]["generation"], **counts}
    cluster.do(lambda api: api.replace_status("Deployment", *COORDINATOR, status))
    template = deployment["spec"]["template"]
    labels = {**template["metadata"]["labels"], "hanse.dev/leader": "true"}
    metadata = {"name": "leader", "namespace": NAMESPACE, "labels": labels}
    cluster.put({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})


def test_without_options_it_installs_what_kustomize_builds() -> None:
    def by_name(manifests: list[dict]) -> dict:
        named = {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in manifests}
        settings = named["ConfigMap", "hanse-coordinator"]["data"]
        settings["config.json"] = json.loads(settings["config.json"])
        pod = named["Deployment", "hanse-coordinator"]["spec"]["template"]["metadata"]
        pod["annotations"].pop(hub_manifests.SETTINGS_ANNOTATION, None)
        return json.loads(json.dumps(sorted(named.items())))

    options = hub_manifests.Options("registry.example/hanse")
    ours = [*hub_manifests.setup(), *hub_manifests.programs(options, hub_manifests.Installed())]
    assert by_name(ours) == by_name(
        [*kubectl.rendered(HUB / "setup"), *kubectl.rendered(HUB / "loadbalancer")]
    )


@pytest.mark.promise("The options of a hub's installation are given once, and survive an upgrade")
def test_a_second_call_needs_no_option_and_keeps_the_settings(cluster: terminal.Terminal) -> None:
    refused = install(cluster, "--registry", "own.example/hanse", "--pull-secret", "login")
    assert refused.exit_code == 2 and "add --registry-user" in refused.stderr
    assert cluster.get("Namespace", NAMESPACE) is None

    options = (
        "--registry",
        "own.example/hanse",
        "--registry-user",
        "robot",
        "--trust-domain",
        "clinics.example",
    )
    reach = (
        "--node-port",
        "30443",
        "--address",
        "hub.example",
        "--service-annotation",
        f"{PUBLIC}=internet-facing",
    )
    waiting = install(cluster, *options, *reach, typed="pass:word\n")
    assert (
        waiting.exit_code == 1
        and "is not running after" in waiting.stderr
        and "pass:word" not in waiting.output
    )
    login = json.loads(
        base64.b64decode(cluster.get("Secret", "registry", NAMESPACE)["data"][".dockerconfigjson"])
    )
    assert base64.b64decode(login["auths"]["own.example"]["auth"]) == b"robot:pass:word"
    assert "has a copy of the registry's Secret" in cluster.hanse("teams", "create", "cardiology").stderr

    let_pods_run(cluster)
    again = cluster.hanse("install", "-o", "json")
    assert json.loads(again.stdout) == {
        "version": VERSION,
        "registry": "own.example/hanse",
        "hub": "hub.example:30443",
    }
    assert cluster.get("Service", *DOOR)["metadata"]["annotations"][PUBLIC] == "internet-facing"

    settings = json.loads(cluster.get("ConfigMap", *COORDINATOR)["data"]["config.json"])
    assert (settings["trust_domain"], settings["kubernetes"]) == (
        "clinics.example",
        {"image_pull_secrets": ["registry"]},
    )
    edited = {"data": {"config.json": json.dumps(settings | {"finished_trainings_kept": 5})}}
    cluster.do(lambda api: api.patch("ConfigMap", *COORDINATOR, edited))
    before = cluster.get("Deployment", *COORDINATOR)["spec"]["template"]
    install(cluster, "--registry-user", "robot", "--node-port", "0", typed="another")
    assert (
        json.loads(cluster.get("ConfigMap", *COORDINATOR)["data"]["config.json"])["finished_trainings_kept"]
        == 5
    )
    after = cluster.get("Deployment", *COORDINATOR)["spec"]["template"]
    assert after["spec"]["imagePullSecrets"] == [{"name": "registry"}]
    assert after["metadata"] != before["metadata"], "the pods start again with the new settings"
    copy, original = (
        cluster.get("Secret", "registry", namespace)["data"] for namespace in ("cardiology", NAMESPACE)
    )
    assert copy == original and b"another" in base64.b64decode(copy[".dockerconfigjson"])
    assert cluster.get("Service", *DOOR)["spec"]["type"] == "LoadBalancer"

    cluster.put(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hanse-ca", "namespace": NAMESPACE}}
    )
    assert (
        "already has a CA for clinics.example" in install(cluster, "--trust-domain", "other.example").stderr
    )
    by_helm = {"metadata": {"annotations": {"meta.helm.sh/release-name": "hanse"}}}
    cluster.do(lambda api: api.patch("Deployment", *COORDINATOR, by_helm))
    assert "helm upgrade" in install(cluster).stderr


def test_it_takes_over_a_hub_from_the_file_with_its_patched_node_port(cluster: terminal.Terminal) -> None:
    node_port = {
        "type": "NodePort",
        "externalTrafficPolicy": "Cluster",
        "ports": [{"port": 443, "nodePort": 30999}],
    }
    for command in (
        ("apply", "--server-side", "-k", str(HUB / "setup")),
        ("apply", "--server-side", "-k", str(HUB / "loadbalancer")),
        ("-n", NAMESPACE, "patch", "service", "hanse-door", "-p", json.dumps({"spec": node_port})),
        (
            "-n",
            NAMESPACE,
            "set",
            "resources",
            "deployment/hanse-coordinator",
            "-c=door",
            "--limits=memory=3Gi",
        ),
    ):
        assert kubectl.run(*command, kubeconfig=cluster.kubeconfig).returncode == 0
    assert "is not running after" in install(cluster, "--registry", "own.example/hanse").stderr
    door = cluster.get("Service", *DOOR)["spec"]
    assert (door["type"], door["externalTrafficPolicy"], door["ports"][0]["nodePort"]) == (
        "NodePort",
        "Cluster",
        30999,
    )
    router = cluster.get("Deployment", *COORDINATOR)["spec"]["template"]["spec"]["containers"][1]
    assert (router["image"], router["resources"]["limits"]) == (
        f"own.example/hanse/coordinator:{VERSION}",
        {"memory": "3Gi"},
    )


def test_it_refuses_to_drop_the_settings_of_an_overlay(cluster: terminal.Terminal) -> None:
    for directory in ("setup", "lab"):
        applied = kubectl.run(
            "apply", "--server-side", "-k", str(HUB / directory), kubeconfig=cluster.kubeconfig
        )
        assert applied.returncode == 0
    before = cluster.get("Deployment", *COORDINATOR)
    refused = install(cluster)
    assert (
        refused.exit_code == 2 and "containers[coordinator].env[HANSE_AGGREGATOR_IMAGES])" in refused.stderr
    )
    assert cluster.get("Deployment", *COORDINATOR) == before


@pytest.mark.parametrize(("index", "value"), [(3, "coordinator.own"), (4, "/own")])
def test_it_refuses_to_drop_a_changed_argument(cluster: terminal.Terminal, index: int, value: str) -> None:
    path = f"/spec/template/spec/initContainers/0/command/{index}"
    argument = {"op": "replace", "path": path, "value": value}
    patch = ("deployment/hanse-coordinator", "-n", NAMESPACE, "--type=json", "-p", json.dumps([argument]))
    for words in (
        ("apply", "--server-side", "-k", str(HUB / "setup")),
        ("apply", "--server-side", "-k", str(HUB / "loadbalancer")),
        ("patch", *patch),
    ):
        assert kubectl.run(*words, kubeconfig=cluster.kubeconfig).returncode == 0
    refused = install(cluster, "--registry", "own.example/hanse")
    assert refused.exit_code == 2 and f"initContainers[door-configuration].command[{index}]" in refused.stderr


def test_it_upgrades_the_plain_manifests_of_the_version_before(
    cluster: terminal.Terminal, tmp_path: Path
) -> None:
    previous = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path, "manifests", "crds")
    for directory in ("setup", "loadbalancer"):
        source = previous / "manifests" / "hub" / directory
        applied = kubectl.run("apply", "--server-side", "-k", str(source), kubeconfig=cluster.kubeconfig)
        assert applied.returncode == 0, applied.stderr

    upgraded = install(cluster, "--registry", "own.example/hanse")

    pod = cluster.get("Deployment", *COORDINATOR)["spec"]["template"]["spec"]
    assert pod["initContainers"][0]["image"] == f"own.example/hanse/coordinator:{VERSION}", upgraded.stderr


def test_images_for_another_architecture_are_refused_and_corrected_ones_arrive(
    cluster: terminal.Terminal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "docker").write_text(f'#!/bin/sh\necho "$*" >> {tmp_path}/calls\necho linux/arm64\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(image_tags, "RECORDS", tmp_path / "records")
    node = {"name": "one", "labels": {"kubernetes.io/arch": "amd64"}}
    cluster.put({"apiVersion": "v1", "kind": "Node", "metadata": node})
    registry = ("--registry", "own.example/hanse")

    def read_image() -> str:
        return cluster.get("Deployment", *COORDINATOR)["spec"]["template"]["spec"]["containers"][0]["image"]

    container_images.main(registry)
    assert "--platform linux/amd64" in install(cluster, *registry).stderr
    assert cluster.get("Namespace", NAMESPACE) is None
    for spelling in ("amd64", "linux/x86_64", "linux/amd64"):
        container_images.main([*registry, "--platform", spelling])
        assert image_tags.load_pushed(registry[1]).endswith("-amd64")
    install(cluster, *registry)
    image = read_image()
    assert image.endswith("-amd64") and f"push {image}" in (tmp_path / "calls").read_text()

    monkeypatch.setattr(image_tags, "RECORDS", tmp_path / "another machine")
    install(cluster)
    assert read_image() == image

    def roll_out() -> None:
        until(lambda: read_image().endswith(NEXT_BUILD))
        let_pods_run(cluster)

    kubelet = threading.Thread(target=roll_out, daemon=True)
    kubelet.start()
    upgrade = cluster.hanse("install", "--image-tag", NEXT_BUILD)
    assert f"hanse join --image-tag {NEXT_BUILD} --apply" in upgrade.stderr
    kubelet.join()


BUILD, NEXT_BUILD = (f"{VERSION}-{digit * 12}-amd64" for digit in "12")


@pytest.mark.parametrize(
    ("before", "option", "after"),
    [(BUILD, "", BUILD), (BUILD, NEXT_BUILD, NEXT_BUILD), (f"0.1.0-{'1' * 12}-amd64", "", VERSION)],
)
def test_an_edge_keeps_its_build_until_it_gets_another(before: str, option: str, after: str) -> None:
    settings = {"enrollment_address": "hub.example:443", "ca_pin": f"sha256:{'5c' * 32}", "cluster": "kiel"}
    agent = installed.Installed(settings, "own.example/hanse", has_joined=True, version=before)
    text = json.dumps(joining.plan(joining.Request(image_tag=option), agent).manifests)
    assert all(f'"own.example/hanse/{name}:{after}"' in text for name in ("edge-agent", "client"))
