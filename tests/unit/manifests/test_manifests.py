"""What the manifests promise, read as files; a real API server's word on them is in tests/loopback."""

from __future__ import annotations

import datetime as dt
import re
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec

from coordinator.operator import config
from coordinator.operator.enrollment import certificate_authority
from coordinator.operator.sni_router import envoy
from federation.api import resources, training
from federation.system import version
from hanse.common.api_server import kube_api
from tests.fakes import fast_yaml, permissions
from tests.unit.manifests.pod_templates import FILES, ROOT, objects, pod_specs


@pytest.mark.parametrize("spec", pod_specs())
def test_pods_are_restricted(spec: dict[str, Any]) -> None:
    """Every container meets Pod Security `restricted`, has a read-only root, and bounds on its memory."""
    assert spec["securityContext"]["runAsNonRoot"] is True
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    for container in [*spec.get("initContainers", []), *spec["containers"]]:
        context = container["securityContext"]
        assert context["allowPrivilegeEscalation"] is False
        assert context["readOnlyRootFilesystem"] is True
        assert context["capabilities"] == {"drop": ["ALL"]}
        assert container["resources"]["limits"]["memory"]
        assert container["resources"]["requests"].keys() == {"cpu", "memory"}


@pytest.mark.parametrize("side, namespace", [("hub", "hanse-system"), ("edge", "hanse")])
def test_a_namespace_is_restricted_and_closed(side: str, namespace: str) -> None:
    """Its pods must be restricted, and its default is that nothing comes in and nothing goes out."""
    by_key = permissions.by_kind_and_name(
        manifest
        for part in ("setup", "base")
        for file in sorted((ROOT / "manifests" / side / part).glob("*.yaml"))
        for manifest in objects(file)
    )
    labels = by_key["Namespace", namespace]["metadata"]["labels"]
    assert labels["pod-security.kubernetes.io/enforce"] == "restricted"
    deny = by_key["NetworkPolicy", "hanse-default-deny"]
    assert deny["metadata"]["namespace"] == namespace
    assert deny["spec"] == {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}


def test_crashing_coordinators_do_not_block_a_drain() -> None:
    _, budget = objects(ROOT / "manifests/hub/base/deployment.yaml")
    assert budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow"


OWNED_BY_ALL = {"Namespace", "CustomResourceDefinition", "PersistentVolumeClaim"}
"""Deleting one deletes what others keep: their trainings, datasets and policies, data and models."""


def test_what_others_depend_on_is_in_no_manifest_that_people_delete() -> None:
    """`kubectl delete` of an installation or an example leaves it; the two setups alone have it."""
    files = [*FILES, *(ROOT / "simulations").glob("**/*.yaml")]
    holding = {
        str(file.relative_to(ROOT))
        for file in files
        for manifest in objects(file)
        if manifest["kind"] in OWNED_BY_ALL
    }
    namespaces = {f"manifests/{place}/namespace.yaml" for place in ("hub/setup", "edge/setup", "team")}
    assert holding == {*namespaces, "manifests/team/claim.yaml"}
    for file in (ROOT / "manifests").glob("**/kustomization.yaml"):
        included = fast_yaml.load(file.read_text()).get("resources", [])
        is_setup = file.parent.name == "setup"
        assert is_setup or not any(name.endswith(("crds", "setup")) for name in included), file


def test_every_object_has_a_home() -> None:
    """Every namespaced object has a namespace, so the user's current namespace does not matter."""
    cluster_wide = {
        "Namespace", "ClusterRole", "ClusterRoleBinding", "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding", "MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding",
    }  # fmt: skip
    for file in FILES:
        for manifest in objects(file):
            assert ("namespace" in manifest["metadata"]) is (manifest["kind"] not in cluster_wide), file


def test_one_version() -> None:
    component = fast_yaml.load((ROOT / "manifests/release/kustomization.yaml").read_text())
    assert {image["newTag"] for image in component["images"]} == {version.VERSION}
    named = {image["name"] for image in component["images"]}
    for file in FILES:
        for manifest in objects(file):
            if manifest["kind"] == "Deployment":
                spec = manifest["spec"]["template"]["spec"]
                for container in [*spec.get("initContainers", []), *spec["containers"]]:
                    assert container["image"] in named
    assert (ROOT / "manifests/release/image-fields.yaml").read_text() == (
        ROOT / "manifests/release/local/image-fields.yaml"
    ).read_text()


@pytest.mark.parametrize(
    ("file", "kind"),
    [("edge/base/rbac.yaml", "Role"), ("hub/base/rbac.yaml", "ClusterRole"), ("hub/base/rbac.yaml", "Role")],
)
def test_no_permission_is_a_wildcard(file: str, kind: str) -> None:
    """Each permission is listed by name."""
    assert not any("*" in part for grant in permissions.of_role(file, kind) for part in grant)


@pytest.mark.parametrize(
    "side, kinds",
    [("hub", {"federatedtrainings", "modelservices"}), ("edge", {"edgedatasets", "edgepolicies"})],
)
def test_people_may_what_their_role_in_a_namespace_says(side: str, kinds: set[str]) -> None:
    """Users with the role `view` can read the objects, and users with `edit` can also change them. These
    roles do not allow changes of status and members.
    """
    view, edit, *_ = objects(ROOT / "manifests" / side / "setup" / "people.yaml")
    read, writable = permissions.granted(view), permissions.granted(edit)
    assert {resource for _, resource, _ in read} == {resource for _, resource, _ in writable} == kinds
    assert {verb for *_, verb in read} == {"get", "list", "watch"}
    assert {verb for *_, verb in writable} == {"create", "update", "patch", "delete", "deletecollection"}
    prefix = "rbac.authorization.k8s.io/aggregate-to-"
    for role, want in ((view, {"view", "edit", "admin"}), (edit, {"edit", "admin"})):
        labels = role["metadata"]["labels"]
        assert {key.removeprefix(prefix) for key in labels if key.startswith(prefix)} == want


@pytest.mark.parametrize("part, makes_the_ca", [("base", True), ("cert-manager", False)])
def test_the_coordinator_reads_its_configuration(part: str, makes_the_ca: bool) -> None:
    """The JSON is a coordinator's, and its ports are those of the Deployment and the Services."""
    (config_map,) = objects(ROOT / "manifests/hub" / part / "configuration.yaml")
    read = config.CoordinatorConfig.model_validate_json(config_map["data"]["config.json"])
    assert read.kubernetes is not None
    assert read.kubernetes.create_ca is makes_the_ca
    (deployment, _) = objects(ROOT / "manifests/hub/base/deployment.yaml")
    ports = {
        port["name"]: port["containerPort"]
        for container in deployment["spec"]["template"]["spec"]["containers"]
        for port in container["ports"]
    }
    listens = {
        "control": read.control_listen,
        "door": read.kubernetes.door_listen,
        "health": read.kubernetes.health_listen,
    }
    assert ports == {name: int(listen.rpartition(":")[2]) for name, listen in listens.items()}
    assert read.enrollment_listen.startswith("127.0.0.1:")  # the door alone leads there


def test_the_door_has_memory_for_all_whom_it_lets_in() -> None:
    """Envoy takes 62 MiB by itself and, measured, 40 KiB beside the buffer of each slow connection."""
    (deployment, _) = objects(ROOT / "manifests/hub/base/deployment.yaml")
    containers = deployment["spec"]["template"]["spec"]["containers"]
    (limit,) = (
        container["resources"]["limits"]["memory"] for container in containers if container["name"] == "door"
    )
    needed = 62 * 2**20 + envoy.MAXIMUM_CONNECTIONS * (envoy.BUFFER_BYTES + 40 * 2**10)
    assert int(limit.removesuffix("Mi")) * 2**20 > needed


def test_metrics_are_read_as_the_page_says() -> None:
    """The PodMonitor finds the coordinator's port for health, which only a namespace with its label reaches;
    and no Service leads there.
    """
    page = (ROOT / "docs/operate/monitoring.md").read_text()
    (monitor,) = objects(ROOT / "manifests/monitoring/podmonitor.yaml")
    (deployment, _) = objects(ROOT / "manifests/hub/base/deployment.yaml")
    pod = deployment["spec"]["template"]
    labels = pod["metadata"]["labels"].items()
    assert monitor["metadata"]["namespace"] == deployment["metadata"]["namespace"]
    assert monitor["spec"]["selector"]["matchLabels"].items() <= labels
    ports = {
        port["name"]: port["containerPort"]
        for container in pod["spec"]["containers"]
        for port in container["ports"]
    }
    (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
    letting_in = [
        rule["from"]
        for policy in objects(ROOT / "manifests/hub/base/networkpolicies.yaml")
        for rule in policy["spec"].get("ingress", ())
        if ports[endpoint["port"]] in {port["port"] for port in rule["ports"]}
    ]
    (label,) = re.findall(r"kubectl label namespace \S+ (\S+)=(\S+)", page)
    assert letting_in == [[{"namespaceSelector": {"matchLabels": dict([label])}}]]
    for service in objects(ROOT / "manifests/hub/base/services.yaml"):
        assert endpoint["port"] not in {port["targetPort"] for port in service["spec"]["ports"]}


@pytest.mark.parametrize("side", ["hub", "edge"])
def test_an_api_server_is_reached_on_the_ports_that_clusters_use(side: str) -> None:
    """Some networks look at the port behind the Service: 6443 with kubeadm and k3s, 16443 with MicroK8s."""
    policies = objects(ROOT / f"manifests/{side}/base/networkpolicies.yaml")
    ways = [rule for policy in policies for rule in policy["spec"].get("egress", ())]
    ports = [{port["port"] for port in way["ports"]} for way in ways if "to" not in way]
    assert {443, 6443, 16443} in ports


def test_who_is_bounded_is_the_coordinator() -> None:
    """The admission policies name the account and the namespace that the coordinator has and checks."""
    text = (ROOT / "manifests/hub/base/admission.yaml").read_text()
    (account,) = (m for m in objects(ROOT / "manifests/hub/base/rbac.yaml") if m["kind"] == "ServiceAccount")
    namespace, name = account["metadata"]["namespace"], account["metadata"]["name"]
    assert config.GUARDED_NAMESPACE == kube_api.HUB_NAMESPACE == namespace
    assert text.count(f'request.userInfo.username == "system:serviceaccount:{namespace}:{name}"') == 1
    assert text.count(f'request.userInfo.username != "system:serviceaccount:{namespace}:{name}"') == 1
    assert text.count(f'request.namespace != "{namespace}"') == 1
    (deployment, _) = objects(ROOT / "manifests/hub/base/deployment.yaml")
    spec = deployment["spec"]["template"]["spec"]
    assert (deployment["metadata"]["namespace"], spec["serviceAccountName"]) == (namespace, name)


def test_a_policy_holds_what_a_crd_cannot() -> None:
    """It has the very rules of the API's model, in an admission policy's words."""
    (policy,) = (
        manifest["spec"]
        for manifest in objects(ROOT / "manifests/hub/base/admission.yaml")
        if (manifest["kind"], manifest["metadata"]["name"])
        == ("ValidatingAdmissionPolicy", "hanse-trainings")
    )
    info = training.FederatedTraining.INFO
    assert policy["matchConstraints"]["resourceRules"][0]["resources"] == [info.plural]
    expected = [
        (re.sub(r"\boldSelf\b", "oldObject", re.sub(r"\bself\b", "object", rule.rule)), rule.message)
        for rule in training.FederatedTraining.ADMISSION
    ]
    assert [
        (" ".join(validation["expression"].split()), validation["message"])
        for validation in policy["validations"]
    ] == expected
    other_kinds = [kind for kind in resources.KINDS.values() if kind is not training.FederatedTraining]
    assert not any(kind.ADMISSION for kind in other_kinds)


def test_the_ca_of_cert_manager_is_one_that_the_hub_takes() -> None:
    """A CA made as cert-manager/certificate.yaml asks is loaded for the trust domain of the configuration."""
    (certificate_spec,) = (
        manifest["spec"]
        for manifest in objects(ROOT / "manifests/hub/cert-manager/certificate.yaml")
        if manifest["kind"] == "Certificate"
    )
    key = ec.generate_private_key(ec.SECP256R1())
    assert (certificate_spec["privateKey"]["algorithm"], certificate_spec["privateKey"]["size"]) == (
        "ECDSA",
        256,
    )
    assert certificate_spec["secretName"] == "hanse-ca"
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, certificate_spec["commonName"])])
    now = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now)
        .not_valid_after(now + dt.timedelta(hours=int(certificate_spec["duration"].removesuffix("h"))))
        .add_extension(x509.BasicConstraints(ca=certificate_spec["isCA"], path_length=None), critical=True)
        .add_extension(
            x509.SubjectAlternativeName(
                [x509.UniformResourceIdentifier(uri) for uri in certificate_spec["uris"]]
            ),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    configuration = (ROOT / "manifests/hub/base/configuration.yaml").read_text()
    trust_domain = fast_yaml.load(fast_yaml.load(configuration)["data"]["config.json"])["trust_domain"]
    assert certificate_authority.load(certificate, key, trust_domain).trust_domain == "hanse.local"
