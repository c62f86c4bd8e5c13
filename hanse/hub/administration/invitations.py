"""Creates, lists and revokes join tokens, and finds the address at which edges reach the hub."""

from __future__ import annotations

import asyncio
import dataclasses
import ipaddress
import secrets
import shlex
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

from coordinator.operator.enrollment import token_secrets, tokens
from federation.api import cluster as cluster_api
from federation.api import meta
from federation.api.owner_rules import images
from federation.kube import client, errors
from federation.wire.network import addresses, name_resolution
from hanse.common.api_server import kube_api, lab_addresses
from hanse.common.installed import manifest_files
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.administration import ca_state
from hanse.installation import edge_manifests, image_tags

CA_SECRET = kube_api.CA_SECRET

DOOR = kube_api.DOOR
STEPS_TO_AN_ADDRESS = (
    "wait for its load balancer, or run `hanse install --node-port 30443`, or pass the address with --hub "
    "HOST:PORT"
)

DEFAULT_LIFETIME = "24h"
LOOKUP_SECONDS = 5.0

_PRIVATE_NETWORKS = tuple(
    map(ipaddress.ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"))
)
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


class UntrustedAddress(Refused):
    """A node that may not choose the hub's address has the annotation for it."""

    CAUSE = f"a node has the annotation {addresses.EXTERNAL_ANNOTATION}, which it can set itself"
    NEXT_STEP = f"put the annotation on Service {DOOR}, or pass the address with --hub HOST:PORT"

    def __init__(self) -> None:
        super().__init__(f"{self.CAUSE}; {self.NEXT_STEP}")


def command_line(hub: str, token: str, ca_hash: str, cluster: str, registry: str = "", tag: str = "") -> str:
    """Return the command with which an edge joins. It contains `registry` only if that differs from the
    release's.
    """
    place = f" --registry {registry}" if registry else ""
    if tag:
        place += f" --image-tag {tag}"
    return f"hanse join {hub} --token {token} --ca-hash {ca_hash} --name {cluster or 'NAME'}{place} --apply"


def read_image(deployment: client.Object) -> str:
    containers = deployment["spec"]["template"]["spec"]["containers"]
    return next((container["image"] for container in containers if container["name"] == "coordinator"), "")


def registry_of(deployment: client.Object) -> str:
    """Return the registry of the hub's own images; empty for the release's registry, or if the image has
    another name.
    """
    place, _, name = read_image(deployment).partition("@")[0].rpartition("/")
    released = manifest_files.release_images()["hanse/coordinator"].rpartition("/")[0]
    return place if name.partition(":")[0] == "coordinator" and place != released else ""


def state(record: tokens.TokenRecord, now: datetime) -> str:
    """Return Used, Expired or Fresh."""
    if record.used_at is not None:
        return "Used"
    return "Expired" if now >= record.expires_at else "Fresh"


def document(record: tokens.TokenRecord, now: datetime) -> dict[str, Any]:
    return {
        "id": record.token_id,
        "cluster": record.cluster,
        "approves": record.approves,
        "state": state(record, now),
        "usedBy": record.used_by,
        "expiresAt": record.expires_at.isoformat(),
    }


async def external_address(
    api: client.Client, namespace: str, note: Callable[[str], None] | None = None
) -> str:
    """Return the hub's external address from its Service. Raises: Refused."""
    service = await kube_api.absent_is_none(api.get("Service", DOOR, namespace))
    if service is None:
        raise Refused(
            f"there is no hub in namespace {namespace} of this cluster (Service {DOOR}); choose it with "
            "--context, or install one with `hanse install`"
        )
    nodes: tuple[client.Object, ...] = ()
    if service["spec"].get("type") == "NodePort":
        try:
            nodes = (await api.list("Node")).items
        except errors.Forbidden:
            nodes = ()
    address = door_address(service, nodes, note)
    if address is None:
        raise Refused(
            f"Service {DOOR} has no address that edges can reach; {STEPS_TO_AN_ADDRESS}. For an edge on this "
            f"cluster, add --hub {kube_api.door_inside(namespace)}"
        )
    is_chosen = any(addresses.EXTERNAL_ANNOTATION in _annotations(holder) for holder in (service, *nodes))
    if note and not is_chosen and not lab_addresses.is_hub(address) and (doubt := await find_doubt(address)):
        note(doubt)
    return address


async def find_doubt(address: str) -> str:
    """Return why edges on the internet may not reach host:port, with the next step; empty if they can."""
    host, port = addresses.split(address)
    try:
        async with asyncio.timeout(LOOKUP_SECONDS):
            ips = await name_resolution.ips(host, port)
    except (OSError, UnicodeError):
        return f"this machine cannot resolve {host}; the name of a new load balancer may need some minutes"
    if not all(any(addresses.ip(ip) in network for network in _PRIVATE_NETWORKS) for ip in ips):
        return ""
    subject = f"{host} is" if host in ips else f"{host} leads to {', '.join(ips)}, which is"
    step = "pass a public address with --hub HOST:PORT"
    if ".elb." in host:
        step = (
            f"give Service {DOOR} the annotation service.beta.kubernetes.io/aws-load-balancer-scheme="
            "internet-facing, and create another token when it has its new address"
        )
    return f"{subject} a private address, so only edges in its network reach the hub; for others, {step}"


def firewall_rule(address: str) -> str:
    """Return what the firewall of an edge must allow, in sentences for its owner."""
    host, _ = addresses.split(address)
    rule = f"The edge's firewall must allow outgoing TCP to {address}, without TLS inspection."
    try:
        addresses.ip(host)
    except ValueError:
        return f"{rule} If it filters by server name, {host} is the only name that it needs."
    return f"{rule} If it filters by server name, the hub needs a host name."


def _annotations(resource: client.Object) -> dict[str, str]:
    return dict(resource.get("metadata", {}).get("annotations") or {})


def door_address(
    service: client.Object, nodes: tuple[client.Object, ...], note: Callable[[str], None] | None = None
) -> str | None:
    """Return HOST:PORT of a Service of type LoadBalancer or NodePort; None if it has no address.

    note: gets a sentence if only workers have addresses, as on a managed cluster. That is no refusal, because
    an edge checks the hub's CA before it sends its token.
    Raises: UntrustedAddress.
    """
    port = service["spec"]["ports"][0]
    balanced = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    for entry in balanced:
        host = entry.get("hostname") or entry.get("ip")
        if host:
            return addresses.join(host, port["port"])
    if service["spec"].get("type") != "NodePort":
        return None
    # A kubelet writes its own node's annotations and addresses, but cannot give it the control plane's label.
    control_plane = [node for node in nodes if _CONTROL_PLANE in node.get("metadata", {}).get("labels", ())]
    trusted = control_plane or (nodes if len(nodes) == 1 else ())
    for holder in (service, *trusted):
        if host := _annotations(holder).get(addresses.EXTERNAL_ANNOTATION):
            return addresses.join(host, port["nodePort"])
    if any(addresses.EXTERNAL_ANNOTATION in _annotations(node) for node in nodes):
        raise UntrustedAddress
    for kind in ("ExternalIP", "InternalIP"):
        for node in control_plane or nodes:
            for address in node["status"].get("addresses", ()):
                if address["type"] == kind:
                    if note and not trusted:
                        note(
                            f"the hub's address is the one that node {node['metadata']['name']} states; to "
                            f"choose another, annotate Service {DOOR} with {addresses.EXTERNAL_ANNOTATION}"
                        )
                    return addresses.join(address["address"], port["nodePort"])
    return None


@dataclasses.dataclass(frozen=True)
class Invitation:
    """A new token with all that an edge needs. command: the line with which its owner joins."""

    record: tokens.TokenRecord
    token: str = dataclasses.field(repr=False)
    hub: str
    ca_hash: str
    command: str = dataclasses.field(repr=False)

    def for_machine(self) -> Invitation:
        word = shlex.quote(
            edge_manifests.as_one_word(self.hub, self.token, self.ca_hash, self.record.cluster)
        )
        name = "" if self.record.cluster else " --name NAME"
        return dataclasses.replace(self, command=f"sudo hanse join --machine {word}{name}")

    def document(self) -> dict[str, Any]:
        """Return the fields of `-o json`."""
        secret_fields = {
            "token": self.token,
            "hub": self.hub,
            "caHash": self.ca_hash,
            "command": self.command,
            "firewall": firewall_rule(self.hub),
        }
        return document(self.record, datetime.now(UTC)) | secret_fields


async def create(
    session: Session, namespace: str, *, cluster: str, lifetime: timedelta, approves: bool, hub: str
) -> Invitation:
    """Create a token for one join. Raises: Refused.

    cluster: the only name that may use it; empty for any. hub: its address; empty for that of its Service.
    """
    api, expires_at = session.api, datetime.now(UTC).replace(microsecond=0) + lifetime
    random_bytes = secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES)
    token, record = tokens.create(random_bytes, expires_at=expires_at, cluster=cluster, approves=approves)
    address = hub or await external_address(api, namespace, session.note)
    ca_hash = (await ca_state.keyring(api, namespace)).pin
    # Report errors here that the edge would report later.
    if cluster:
        edge_manifests.check_cluster_name(cluster, "--cluster")
    edge_manifests.Invitation(address, token.text, ca_hash, cluster or "any")
    deployment = await kube_api.absent_is_none(api.get("Deployment", kube_api.COORDINATOR, namespace))
    await api.create(token_secrets.secret_of(record, namespace, ca_hash))
    if cluster and await _is_connected(api, cluster):
        session.note(f"{cluster} is connected; another cluster that joins with this token replaces it")
    registry = registry_of(deployment) if deployment else ""
    tag = images.tag_of(read_image(deployment)) if deployment else ""
    build_tag = tag if image_tags.read_architectures(tag) else ""
    command = command_line(address, token.text, ca_hash, cluster, registry, build_tag)
    return Invitation(record, token.text, address, ca_hash, command)


async def _is_connected(api: client.Client, cluster: str) -> bool:
    try:
        return cluster_api.read_status(await api.get("EdgeCluster", cluster)).is_connected
    except (errors.NotFound, errors.Forbidden):
        return False


async def listed(
    session: Session, namespace: str, selector: meta.LabelSelector | None = None
) -> list[tokens.TokenRecord]:
    """Return what the hub knows of its tokens. A note names each Secret that cannot be read."""
    records = []
    for secret in (await session.api.list("Secret", namespace, labels=token_secrets.LABEL)).items:
        if selector is not None and not selector.matches(secret["metadata"].get("labels") or {}):
            continue
        try:
            records.append(token_secrets.record_of(secret))
        except token_secrets.InvalidTokenSecret as error:
            session.note(f"{error}; it is skipped")
    return records


def read_id(token_or_id: str) -> str:
    """Return a token's ID, so that a message never repeats its secret."""
    return token_or_id.removeprefix(tokens.PREFIX).partition(".")[0]


async def revoke(session: Session, namespace: str, token_or_id: str) -> str:
    """Delete a token, and return its ID. Raises: Refused."""
    token_id = read_id(token_or_id)
    if not await kube_api.existed(session.api.delete("Secret", token_secrets.name_of(token_id), namespace)):
        raise Refused(f"there is no token {token_id}; `hanse token list` shows all tokens")
    return token_id
