"""Builds the manifests of a hub from manifests/hub, the operator's options, and what the cluster has. Pure.

No file remembers the options. The installed objects do, so an upgrade from another machine keeps them too.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
from collections.abc import Mapping
from typing import Any

from federation.api import cluster, meta, service, training
from federation.api.schemas import crds
from federation.trust import identity
from federation.wire.network import addresses
from hanse.common.api_server import kube_api
from hanse.common.installed import manifest_files
from hanse.common.session.errors import Refused
from hanse.hub.administration import invitations
from hanse.installation import image_tags

Manifest = manifest_files.Manifest

SETTINGS_ANNOTATION = f"{meta.GROUP}/settings-digest"
"""On the coordinator's pods, which read their settings only when they start."""

LOAD_BALANCER = 0
"""As a node port: return to a load balancer."""

_KINDS: tuple[type[meta.Resource], ...] = (
    cluster.EdgeCluster,
    training.FederatedTraining,
    service.ModelService,
)
_REGISTRY = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:\d{1,5})?(/[a-z0-9][a-z0-9._-]*)*")
_HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*")
_OF_A_LOAD_BALANCER = ("loadBalancerClass", "loadBalancerIP", "loadBalancerSourceRanges")


@dataclasses.dataclass(frozen=True)
class Options:
    """What an operator says about a hub. An empty value keeps what is installed. Raises: Refused.

    address: the host at which edges reach the node port.
    """

    registry: str = ""
    node_port: int | None = None
    address: str = ""
    service_annotations: Mapping[str, str] = dataclasses.field(default_factory=dict)
    pull_secret: str = ""
    trust_domain: str = ""
    image_tag: str = ""

    def __post_init__(self) -> None:
        image_tags.check(self.image_tag)
        if self.registry and not _REGISTRY.fullmatch(self.registry):
            raise Refused(
                f"--registry {self.registry[:80]!r}: want a host and path, such as ghcr.io/you/hanse"
            )
        if self.address and not _HOST.fullmatch(self.address):
            raise Refused(
                f"--address {self.address[:80]!r}: want a host name or an IP address, without a port"
            )
        if self.pull_secret and not meta.is_dns_label(self.pull_secret):
            raise Refused(f"--pull-secret {self.pull_secret[:80]!r}: want the name of a Secret")
        for key in self.service_annotations:
            if not meta.is_label(key, ""):
                raise Refused(f"--service-annotation {key[:80]!r}: want KEY=VALUE with a key of Kubernetes")
        if self.trust_domain:
            try:
                identity.check_trust_domain(self.trust_domain)
            except ValueError as error:
                raise Refused(f"--trust-domain: {error}") from error


@dataclasses.dataclass(frozen=True)
class Installed:
    """What the cluster has of a hub. settings: its config.json."""

    deployment: Manifest | None = None
    service: Manifest | None = None
    settings: Mapping[str, Any] | None = None

    @property
    def image(self) -> str:
        return invitations.read_image(self.deployment) if self.deployment else ""


def setup() -> list[Manifest]:
    """Return what stays when the hub's programs are deleted: namespace, CRDs and the roles of people."""
    objects = [*manifest_files.read("hub", "setup"), *map(crds.definition, _KINDS)]
    kept_by_tools = manifest_files.kustomization("hub", "setup")["commonAnnotations"]
    for manifest in objects:
        manifest["metadata"].setdefault("annotations", {}).update(kept_by_tools)
    return manifest_files.ordered(objects)


def registry_of(options: Options, installed: Installed) -> str:
    """Return where the images are. Raises: Refused."""
    registry = options.registry or (
        invitations.registry_of(installed.deployment) if installed.deployment else ""
    )
    if not registry:
        raise Refused(
            "no images of Hanse are published; push them with `make images REGISTRY=HOST/PATH`, and name "
            "that place with --registry"
        )
    return registry


def settings_of(options: Options, installed: Installed) -> dict[str, Any]:
    """Return the hub's config.json."""
    (default,) = manifest_files.documents("hub", "base", "configuration.yaml")
    settings = dict(
        json.loads(default["data"]["config.json"]) if installed.settings is None else installed.settings
    )
    if options.trust_domain:
        settings["trust_domain"] = options.trust_domain
    kubernetes = settings.get("kubernetes") or {}
    if options.pull_secret and options.pull_secret not in (kubernetes.get("image_pull_secrets") or ()):
        settings["kubernetes"] = {**kubernetes, "image_pull_secrets": [options.pull_secret]}
    return settings


def programs(options: Options, installed: Installed) -> list[Manifest]:
    """Return the objects that follow `setup`, in the order in which they are applied. Raises: Refused."""
    images = manifest_files.release_images(registry_of(options, installed), options.image_tag)
    objects = [
        manifest_files.with_images(manifest, images) for manifest in manifest_files.read("hub", "base")
    ]
    by_name = {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in objects}
    settings = settings_of(options, installed)
    by_name["ConfigMap", kube_api.COORDINATOR]["data"]["config.json"] = json.dumps(settings, indent=2) + "\n"
    _complete_deployment(by_name["Deployment", kube_api.COORDINATOR], settings, installed.deployment)
    _complete_service(by_name["Service", invitations.DOOR], options, installed.service)
    # The coordinator's roles are safe only with the admission policies that restrict them.
    policies = [manifest for manifest in objects if "AdmissionPolicy" in manifest["kind"]]
    return [
        *policies,
        *manifest_files.ordered([manifest for manifest in objects if manifest not in policies]),
    ]


def _complete_deployment(deployment: Manifest, settings: Mapping[str, Any], live: Manifest | None) -> None:
    template = deployment["spec"]["template"]
    digest = hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()[:16]
    template["metadata"]["annotations"][SETTINGS_ANNOTATION] = digest
    if secrets := (settings.get("kubernetes") or {}).get("image_pull_secrets"):
        template["spec"]["imagePullSecrets"] = [{"name": name} for name in secrets]
    if live is not None and live["spec"].get("replicas"):
        deployment["spec"]["replicas"] = live["spec"]["replicas"]


def _complete_service(door: Manifest, options: Options, live: Manifest | None) -> None:
    """Edges have stored the address of this Service, so only an option changes how they reach it."""
    spec, (port,) = door["spec"], door["spec"]["ports"]
    live_spec = {} if live is None else live["spec"]
    annotations = dict(({} if live is None else live["metadata"]).get("annotations") or {})
    if live is not None:
        port["port"] = live_spec["ports"][0]["port"]
    if options.node_port:
        spec |= {"type": "NodePort", "externalTrafficPolicy": "Cluster"}  # every node forwards the port
        port["nodePort"] = options.node_port
    elif live is None or options.node_port == LOAD_BALANCER:
        spec |= {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
    else:
        spec |= {name: live_spec[name] for name in ("type", "externalTrafficPolicy") if name in live_spec}
        if spec["type"] == "NodePort":
            port["nodePort"] = live_spec["ports"][0]["nodePort"]
    if spec["type"] == "LoadBalancer":
        spec |= {name: live_spec[name] for name in _OF_A_LOAD_BALANCER if name in live_spec}
    if options.address:
        if spec["type"] != "NodePort":
            raise Refused(
                "--address is for a node port; add --node-port, or pass a load balancer's host with `hanse "
                "token create --hub HOST:PORT`"
            )
        annotations[addresses.EXTERNAL_ANNOTATION] = options.address
    if annotations := {**annotations, **options.service_annotations}:
        door["metadata"]["annotations"] = annotations
