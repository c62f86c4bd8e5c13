"""Builds the manifests of an edge agent from the base in manifests/edge and the invitation of one hub.

The owner of an edge joins with one command, without a checkout of Hanse and without kustomize. The base is
read from the package `manifests`, so its text exists only once.
"""

from __future__ import annotations

import dataclasses
import enum
import hashlib
import ipaddress
import json
import re
import secrets
from collections.abc import Mapping, Sequence
from typing import Any, Final

import yaml

from coordinator.operator.enrollment import tokens
from federation.api import dataset, meta, policy
from federation.api.schemas import crds
from federation.api.text import yaml_text
from federation.runtime import pods
from federation.trust import bundle
from federation.wire.network import addresses, proxies
from hanse.common.api_server import kube_api
from hanse.common.installed import manifest_files
from hanse.common.session.errors import Refused

Manifest = dict[str, Any]

NAMESPACE: Final = kube_api.EDGE_NAMESPACE
AGENT: Final = "hanse-agent"
DOOR_POLICY: Final = "hanse-agent-door"
"""The NetworkPolicy that allows the agent to connect to its hub."""
DENY_POLICY: Final = "hanse-default-deny"
GATE: Final = "hanse-gate"
"""The gate's Service and NetworkPolicy, and the claim with its audit log."""
GUARD: Final = "hanse-keep-edge"
"""The admission policy that refuses to delete the namespace, the CRDs, the gate's claim and decisions."""
PROTECTIONS: Final = ("hanse-keep-rules", "hanse-keep-privacy", "hanse-keep-agent")
"""The admission policies that refuse CRDs which would drop an owner's fields, and an agent that is older than
its CRDs. All agents share them.
"""
GUARD_KINDS: Final = ("ValidatingAdmissionPolicyBinding", "ValidatingAdmissionPolicy")
INVITATION_SECRET: Final = "hanse-join"  # noqa: S105  # a name
"""The Secret with the join token, which is valid for one join."""
CONFIGURATION: Final = "hanse-agent"
BANDWIDTH: Final = "hanse-bandwidth"
"""The ConfigMap with the bandwidth limit, and the NetworkPolicy that lets package pods share that limit."""
IDENTITY_SECRET: Final = "hanse-agent-identity"  # noqa: S105  # a name
"""The Secret with the agent's key and certificate. The agent creates it when it has joined."""
INVITATION: Final = f"{meta.GROUP}/invitation"
"""An annotation of the agent's pods that identifies their invitation. A new invitation replaces the pods at
once.
"""
MANAGED: Final = {"app.kubernetes.io/managed-by": "hanse"}
"""The label of all objects that the agent itself creates, and of the proxy's Secret if Hanse made it."""

TOKEN_FILE: Final = "/etc/hanse/join/token"  # noqa: S105  # a path
STATE_DIRECTORY: Final = "/var/lib/hanse/state"

_AGENT_PODS: Final = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "agent"}
_LABELS: Final = {**_AGENT_PODS, "app.kubernetes.io/part-of": "hanse"}
_KINDS: Final = (dataset.EdgeDataset, policy.EdgePolicy)


class InvalidInvitation(Refused, ValueError):
    """The owner's arguments do not describe a hub, a cluster or a CA. The text says what is wrong."""


class ClientState(enum.StrEnum):
    """Where clients save their app's state and finished work."""

    CLAIM = "claim"
    POD = "pod"


@dataclasses.dataclass(frozen=True, slots=True)
class Invitation:
    """What an edge needs to join: the hub's address, the edge's name, a token, and the CA to trust.

    hub: the hub's address as HOST:PORT.
    ca_hash: sha256:HEX of the hub's CA key.
    storage_class: for the claims with clients' state; empty for the cluster's default.
    proxy: the URL of the HTTP proxy to the hub, with or without a login; empty for none.
    pull_secret: the name of the Secret with the registry's credentials; empty for none.
    settings: the config.json of an installed agent. Settings that are not given here are kept.
    is_member: whether that agent has joined, so that the token may be empty.
    bandwidth: the rates to store, by direction; see `bandwidth_limits`.
    salt: see `mark`.

    Raises: InvalidInvitation.
    """

    hub: str
    token: str = dataclasses.field(repr=False)
    ca_hash: str
    cluster: str
    labels: Mapping[str, str] | None = None
    client_state: ClientState | None = None
    storage_class: str = ""
    proxy: str = dataclasses.field(default="", repr=False)
    pull_secret: str = ""
    settings: Mapping[str, Any] = dataclasses.field(default_factory=dict, repr=False)
    is_member: bool = False
    bandwidth: Mapping[str, str] = dataclasses.field(default_factory=dict)
    salt: str = dataclasses.field(default_factory=secrets.token_hex, repr=False, compare=False)

    @property
    def proxy_address(self) -> str:
        """The proxy's HOST:PORT; empty for none."""
        return addresses.join(*proxies.place(proxies.checked(self.proxy))) if self.proxy else ""

    @property
    def proxy_login(self) -> dict[str, str]:
        """The data of the proxy's Secret; empty if this invitation has no such Secret."""
        return proxies.login_of(self.proxy)

    def __post_init__(self) -> None:
        """Check everything that can be checked without the hub."""
        address(self.hub)
        try:
            bundle.check_pin(self.ca_hash)
        except bundle.InvalidPin as error:
            raise InvalidInvitation(f"--ca-hash: {error}") from error
        is_needed = bool(self.token) or not self.is_member
        if is_needed and not isinstance(tokens.parse(self.token), tokens.Token):
            raise InvalidInvitation(  # omit the text, which may contain most of a secret
                "--token: not a join token, or not all of it; want hanse_ID.SECRET, as `hanse token create` "
                "printed it"
            )
        check_cluster_name(self.cluster, "--name")
        if self.storage_class and self.client_state is ClientState.POD:
            raise InvalidInvitation(
                f"--storage-class {self.storage_class[:80]}: with --client-state pod there are no PVCs; omit "
                "one of the two"
            )
        if self.proxy:
            try:
                proxies.checked(self.proxy)
            except proxies.ProxyUnusable as error:
                raise InvalidInvitation(f"--proxy: {error}") from error
        if self.pull_secret and not re.fullmatch(meta.LABEL_PATTERN, self.pull_secret):
            raise InvalidInvitation(f"--pull-secret {self.pull_secret[:80]!r}: want the name of a Secret")
        for key, value in (self.labels or {}).items():
            if not re.fullmatch(meta.LABEL_KEY_PATTERN, key) or not re.fullmatch(
                meta.LABEL_VALUE_PATTERN, value
            ):
                raise InvalidInvitation(f"--label {key}={value}: not a label as Kubernetes has them")


def check_cluster_name(name: str, option: str) -> None:
    """Raise InvalidInvitation unless a cluster can have this name. option: where the user has typed it."""
    if not meta.is_dns_label(name):
        raise InvalidInvitation(
            f"{option} {name[:80]!r}: want 1 to 63 of a-z, 0-9 and -, beginning and ending with a letter or "
            "digit"
        )


def address(hub: str) -> tuple[str, int]:
    """Return host and port of HOST:PORT, or of [IPv6]:PORT. Raises: InvalidInvitation."""
    host, colon, port = hub.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not host or not port.isdecimal() or not 0 < int(port) < 65_536:
        raise InvalidInvitation(f"HUB {hub[:80]!r}: want HOST:PORT, such as hub.example.org:443")
    return host, int(port)


def setup(*, namespace: str = NAMESPACE) -> list[Manifest]:
    """Return what must exist before the agent, in order: the namespace, the CRDs, and the roles for users.

    It stays when the agent is deleted, because the owner's claims, datasets and policies depend on it.
    """
    objects = [*_manifests("setup", namespace), *(crds.definition(kind) for kind in _KINDS)]
    for manifest in objects:
        manifest["metadata"].setdefault("annotations", {}).update(
            manifest_files.kustomization("edge", "setup")["commonAnnotations"]
        )
    return manifest_files.ordered(objects)


def agent(
    invitation: Invitation, *, namespace: str = NAMESPACE, registry: str | None = None, tag: str = ""
) -> list[Manifest]:
    """Return all objects of an agent, in an order in which they can be applied after `setup`.

    registry: the registry and path of the images (localhost/hanse); None for the release's own.
    tag: of the images; empty for the version's.
    """
    base = [
        manifest_files.with_images(manifest, manifest_files.release_images(registry, tag))
        for manifest in _manifests("base", namespace)
    ]
    for manifest in base:
        if manifest["kind"] == "Deployment":
            pod = manifest["spec"]["template"]
            image = pod["spec"]["containers"][0]["image"]
            pod["metadata"].setdefault("annotations", {})[INVITATION] = mark(invitation, image)
            if invitation.pull_secret:
                pod["spec"]["imagePullSecrets"] = [{"name": invitation.pull_secret}]
    # The pod cannot start before the objects that it mounts exist, so the invitation comes first.
    return manifest_files.ordered(
        [*base, *invitation_manifests(invitation, namespace=namespace), *_guard(namespace)]
    )


def guard_name(namespace: str) -> str:
    """Return the name of an agent's guard. It has no namespace, so each agent of a cluster has its own."""
    return GUARD if namespace == NAMESPACE else f"{GUARD}-{namespace}"


def _guard(namespace: str) -> list[Manifest]:
    rules, binding = manifest_files.documents("edge", "keep", "admission.yaml")
    name = guard_name(namespace)
    rules["metadata"]["name"] = binding["metadata"]["name"] = binding["spec"]["policyName"] = name
    constraints = rules["spec"]["matchConstraints"]
    constraints["namespaceSelector"]["matchLabels"] = {"kubernetes.io/metadata.name": namespace}
    for rule in constraints["resourceRules"]:
        if rule["resources"] == ["namespaces"]:
            rule["resourceNames"] = [namespace]
    return [rules, binding]


def invitation_manifests(invitation: Invitation, *, namespace: str = NAMESPACE) -> list[Manifest]:
    """Return the objects that manifests/edge/base lacks: the hub's settings, the NetworkPolicy, and Secrets
    for the token and the proxy's login if there are any.
    """
    manifests: list[Manifest] = [
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": DOOR_POLICY, "namespace": namespace, "labels": dict(_LABELS)},
            "spec": {
                "podSelector": {"matchLabels": dict(_AGENT_PODS)},
                "policyTypes": ["Egress"],
                "egress": _egress(invitation),
            },
        },
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": CONFIGURATION, "namespace": namespace, "labels": dict(_LABELS)},
            "data": {"config.json": _configuration(invitation)},
        },
    ]
    if invitation.bandwidth:
        manifests.append(
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": BANDWIDTH, "namespace": namespace, "labels": dict(_LABELS)},
                "data": dict(invitation.bandwidth),
            }
        )
    if invitation.token:
        manifests.append(_secret(INVITATION_SECRET, namespace, {"token": invitation.token}, _LABELS))
    if login := invitation.proxy_login:
        manifests.append(_secret(proxies.LOGIN_SECRET, namespace, login, _LABELS | MANAGED))
    return manifests


def _secret(name: str, namespace: str, texts: Mapping[str, str], labels: Mapping[str, str]) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace, "labels": dict(labels)},
        "type": "Opaque",
        "stringData": dict(texts),
    }


def find_pod_template(manifests: Sequence[Manifest]) -> Manifest:
    """Return the template of the agent's pod, whose Deployment must be among the manifests."""
    deployment = next(manifest for manifest in manifests if manifest["kind"] == "Deployment")
    return dict(deployment["spec"]["template"])


def read_mark(manifests: list[Manifest]) -> str:
    """Return the `mark` of the agent's pods; empty if these manifests have no Deployment."""
    for manifest in manifests:
        if manifest["kind"] == "Deployment":
            return str(manifest["spec"]["template"]["metadata"]["annotations"][INVITATION])
    return ""


def mark(invitation: Invitation, image: str) -> str:
    """Return a digest that tells the pods of one join from earlier ones. It covers the agent's image and
    everything that the agent reads at its start, including the token and the proxy's login.

    Neither can be guessed from it: the token has 256 random bits, and so has the salt that replaces it.
    """
    confidential = invitation.token
    if invitation.proxy_login:
        confidential = f"{invitation.token or invitation.salt}{json.dumps(invitation.proxy_login)}"
    settings = _configuration(invitation)
    if invitation.bandwidth:
        settings += json.dumps(invitation.bandwidth, sort_keys=True)
    return hashlib.sha256(f"{image}{settings}{confidential}".encode()).hexdigest()


def _configuration(invitation: Invitation) -> str:
    installed_settings = invitation.settings
    labels = installed_settings.get("labels") or {} if invitation.labels is None else invitation.labels
    configuration = {
        **installed_settings,
        "cluster": invitation.cluster,
        "enrollment_address": invitation.hub,
        "ca_pin": bundle.check_pin(invitation.ca_hash),
        "token_file": TOKEN_FILE,
        "state_directory": STATE_DIRECTORY,
        "labels": dict(sorted(labels.items())),
        "kubernetes": build_settings(invitation),
    }
    if invitation.proxy:
        proxy = proxies.checked(invitation.proxy)
        configuration["proxy"] = proxies.without_login(proxy)
    return json.dumps(configuration, indent=2) + "\n"


def build_settings(invitation: Invitation) -> Manifest:
    """Return the `kubernetes` section of the agent's settings."""
    settings: Manifest = dict(invitation.settings.get("kubernetes") or {})
    if invitation.client_state is ClientState.CLAIM or invitation.storage_class:
        settings.pop("client_state", None)
    elif invitation.client_state is ClientState.POD:
        settings["client_state"] = str(ClientState.POD)
        settings.pop("client_state_class", None)
    if invitation.storage_class:
        settings["client_state_class"] = invitation.storage_class
    if invitation.pull_secret:
        settings["image_pull_secrets"] = [invitation.pull_secret]
    return settings


def to_yaml(manifests: list[Manifest]) -> str:
    return "---\n".join(
        yaml.dump(manifest, Dumper=yaml_text.Dumper, sort_keys=False, width=110, allow_unicode=True)
        for manifest in manifests
    )


def _manifests(part: str, namespace: str) -> list[Manifest]:
    objects = manifest_files.read("edge", part)
    return objects if namespace == NAMESPACE else [_moved(manifest, namespace) for manifest in objects]


def _moved(manifest: Manifest, namespace: str) -> Manifest:
    moved = json.loads(json.dumps(manifest))
    if moved["kind"] == "Namespace":
        moved["metadata"]["name"] = namespace
    if "namespace" in moved["metadata"]:
        moved["metadata"]["namespace"] = namespace
    for subject in moved.get("subjects", ()):
        subject["namespace"] = namespace
    if "namespace" in (parameters := moved.get("spec", {}).get("paramRef", {})):
        parameters["namespace"] = namespace
        moved["metadata"]["name"] += f"-{namespace}"  # a binding has no namespace, and each agent needs one
    return dict(moved)


def _egress(invitation: Invitation) -> list[Manifest]:
    """Return the agent's egress rules for the hub, or for the proxy to it."""
    host, port = address(invitation.proxy_address or invitation.hub)
    door: Manifest = {"ports": [{"protocol": "TCP", "port": port}]}
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return [door, *pods.name_server_rules(), *_egress_to_hub_pods(host)]
    door = {"to": [{"ipBlock": {"cidr": f"{ip}/{ip.max_prefixlen}"}}], **door}
    # Behind a proxy, an agent of a release without a gate resolves its own Service.
    return [door, *pods.name_server_rules()] if invitation.proxy else [door]


def _egress_to_hub_pods(host: str) -> list[Manifest]:
    """Return the rule for a hub in the same cluster, if the host is the name of a Service."""
    namespace = addresses.service_namespace(host)
    if not namespace:
        return []
    hub_pods = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "podSelector": {"matchLabels": dict(addresses.HUB_PODS)},
    }
    return [{"to": [hub_pods], "ports": [{"protocol": "TCP", "port": addresses.HUB_POD_PORT}]}]


def as_one_word(hub: str, token: str, ca_hash: str, cluster: str) -> str:
    """Return all that an edge needs to join, as the argument of `hanse join`."""
    return f"{token}@{hub}/{cluster}/{ca_hash}"
