"""Builds the claim and the fetching pod for a dataset in an S3 bucket, and the messages about them. Pure.

A client can connect only to its hub, so it cannot read the bucket. A separate pod fetches the objects into a
claim. Only this pod has the owner's Secret and access to the storage. The claim's name is a hash of all
settings of the bucket and of the owner's latest reload: a change leads to a new claim, and a claim that is
marked as fetched always has the data that its dataset describes.
"""

from __future__ import annotations

import dataclasses
import hashlib
import ipaddress
import json
import pathlib
import re
import urllib.parse
from collections.abc import Mapping, Sequence
from typing import Any

from edge_agent.agent import kube_objects
from federation.api import dataset as api
from federation.api import meta, sentences
from federation.models import object_stores
from federation.runtime import interface
from federation.wire.network import addresses, cloud_metadata, proxies

FETCHED_ANNOTATION = "hanse.dev/fetched"
"""The annotation on a complete claim: the number of objects and bytes, as JSON."""

CLAIM_LABELS = kube_objects.labels("dataset")
"""Labels of all claims that the agent creates, and of no others."""

FETCH_LABELS: Mapping[str, str] = {**CLAIM_LABELS, "app.kubernetes.io/component": "dataset-fetch"}
"""Labels of fetching pods. The owner's NetworkPolicies can select them."""

DATASET_LABEL = "hanse.dev/edge-dataset"

CLAIM = pathlib.PurePosixPath("/hanse/claim")
SECRET = pathlib.PurePosixPath("/hanse/secret")
PROXY_LOGIN = pathlib.PurePosixPath("/hanse/proxy")

RESOURCES = interface.Resources(
    requests={"cpu": "100m", "memory": "128Mi"}, limits={"cpu": "1", "memory": "512Mi"}
)
"""Objects are written in pieces, so their size does not matter here."""

_ANY_CLASS = "volume.beta.kubernetes.io/storage-class"


class NotFetchable(Exception):
    """The objects cannot be fetched. The text is a sentence for users."""


@dataclasses.dataclass(frozen=True, slots=True)
class Fetch:
    """The bucket settings of one dataset. `name` is that of the claim and of the workload."""

    name: str
    dataset: str
    object_name: str
    object_uid: str
    volume: api.S3Volume

    @property
    def endpoint(self) -> str:
        """The storage's URL."""
        return (self.volume.endpoint or object_stores.amazon(self.volume.region)).rstrip("/")

    @property
    def host(self) -> str:
        """The storage's host name or IP address."""
        return urllib.parse.urlsplit(self.endpoint).hostname or ""

    @property
    def port(self) -> int:
        """The storage's port. Raises: NotFetchable."""
        parts = urllib.parse.urlsplit(self.endpoint)
        try:
            number = parts.port
        except ValueError:
            raise NotFetchable(
                f"dataset {self.dataset} is stored at {self.endpoint}, which has no valid port; correct "
                "spec.volume.s3.endpoint"
            ) from None
        return number or (443 if parts.scheme == "https" else 80)


def plan_fetch(dataset: api.EdgeDataset) -> Fetch | None:
    """Return the bucket settings of a dataset; None if it is not in a bucket."""
    volume = dataset.spec.volume.s3
    if volume is None:
        return None
    uid = dataset.metadata.uid or ""
    identity = json.dumps([uid, volume.manifest()], sort_keys=True) + api.read_reload(dataset)
    digest = hashlib.sha256(identity.encode()).hexdigest()[:10]
    readable = dataset.spec.name[:40].strip("-")
    return Fetch(f"dataset-{readable}-{digest}", dataset.spec.name, dataset.name, uid, volume)


def mount_source(fetch: Fetch) -> dict[str, Any]:
    """Return the volume that a client mounts."""
    return {"persistentVolumeClaim": {"claimName": fetch.name, "readOnly": True}}


def claim(fetch: Fetch, namespace: str) -> dict[str, Any]:
    """Return the claim. The cluster deletes it with its EdgeDataset."""
    metadata = {
        "name": fetch.name,
        "namespace": namespace,
        "labels": {**CLAIM_LABELS, DATASET_LABEL: fetch.object_name},
        "ownerReferences": [
            {
                "apiVersion": meta.API_VERSION,
                "kind": "EdgeDataset",
                "name": fetch.object_name,
                "uid": fetch.object_uid,
                "controller": True,
            }
        ],
    }
    return kube_objects.claim(metadata, fetch.volume.size_limit, fetch.volume.storage_class_name)


def workload(
    fetch: Fetch,
    namespace: str,
    image: str,
    ips: Sequence[str],
    node_selector: Mapping[str, str],
    tolerations: tuple[Mapping[str, Any], ...] = (),
    proxy: str = "",
) -> interface.Workload:
    """Return the workload that fetches the objects. It can connect only to `ips`, and needs no name server.

    ips: the addresses of the storage, or of the HTTP proxy to it if `proxy` is its URL.

    Raises: NotFetchable.
    """
    if not image:
        raise NotFetchable("the agent does not know its own image; set HANSE_AGENT_IMAGE in its Deployment")
    host, number = proxies.place(proxy) if proxy else (fetch.host, fetch.port)
    destinations = tuple(interface.Destination(ip, number) for ip in ips)
    if refusal := next(filter(None, map(_why_closed, destinations)), ""):
        raise NotFetchable(f"dataset {fetch.dataset} is stored at {fetch.endpoint}, and {refusal}")
    volume = fetch.volume
    secret = volume.secret_name
    claim = {"persistentVolumeClaim": {"claimName": fetch.name}}
    mounts = [interface.Mount(CLAIM, claim, read_only=False, one_node=True)]
    if secret is not None:
        mounts.append(interface.Mount(SECRET, {"secret": {"secretName": secret, "defaultMode": 0o440}}))
    login = {key: text.encode() for key, text in proxies.login_of(proxy).items()}
    return interface.Workload(
        name=fetch.name,
        # -P: import modules from the installation, not from the working directory
        argv=(
            *("python3", "-P", "-m", "edge_agent.fetch"),
            *("--url", volume.url, "--endpoint", fetch.endpoint, "--region", volume.region),
            *("--at-most-bytes", str(int(meta.quantity(volume.size_limit))), "--to", str(CLAIM)),
            *(("--secret", str(SECRET)) if secret is not None else ()),
            *(("--proxy", proxies.without_login(proxy)) if proxy else ()),
            *(("--proxy-login", str(PROXY_LOGIN)) if login else ()),
        ),
        directory=pathlib.PurePosixPath("/tmp"),  # noqa: S108  (a volume of this pod)
        environment={"PYTHONUNBUFFERED": "1"},
        resources=RESOURCES,
        image=image,
        pod=interface.Pod(
            namespace=namespace,
            labels={**FETCH_LABELS, DATASET_LABEL: fetch.object_name},
            mounts=tuple(mounts),
            secret_directories={PROXY_LOGIN: login} if login else {},
            egress=destinations,
            host_names={} if _is_address(host) else {host: ips[0]},
            # The pod uses the clients' nodes, because a volume may be tied to one node.
            node_selector=dict(node_selector),
            tolerations=tolerations,
        ),
    )


def is_ours(resource: Mapping[str, Any]) -> bool:
    """Whether the agent created this claim."""
    labels = resource["metadata"].get("labels") or {}
    return all(labels.get(key) == value for key, value in CLAIM_LABELS.items())


def fetched(resource: Mapping[str, Any]) -> str:
    """Return a sentence with the claim's number of objects and bytes; empty if the fetch is not complete."""
    text = (resource["metadata"].get("annotations") or {}).get(FETCHED_ANNOTATION)
    if text is None:
        return ""
    return f"{counted(text) or 'all objects'} fetched; clients mount them read-only"


def read_checksum(resource: Mapping[str, Any]) -> str:
    """Return the checksum of a claim's objects; empty if its fetch has reported none."""
    text = (resource["metadata"].get("annotations") or {}).get(FETCHED_ANNOTATION, "")
    return str(json.loads(mark(text)).get("checksum", ""))


def counted(words: str) -> str:
    """Return what was fetched as text, from the program's termination message or from the claim's
    annotation.
    """
    summary = json.loads(mark(words))
    if not summary:
        return ""
    objects, size = summary["objects"], summary["bytes"]
    return f"{objects} {'object' if objects == 1 else 'objects'} ({sentences.size(size, binary=True)})"


def mark(words: str) -> str:
    """Return the claim's annotation, from the program's termination message."""
    try:
        summary = json.loads(words)
        counts = {"objects": int(summary["objects"]), "bytes": int(summary["bytes"])}
        return json.dumps({**counts, "checksum": str(summary.get("checksum", ""))[:64]})
    except (ValueError, TypeError, KeyError, RecursionError):
        return "{}"


# --- messages for the dataset's owner


def being_fetched(fetch: Fetch) -> str:
    return f"dataset {fetch.dataset} is being fetched from {fetch.volume.url}; clients wait until all is here"


def waiting(fetch: Fetch, why: str) -> str:
    """Return the message while the fetch has to wait. `why` is a sentence of the runtime."""
    return f"dataset {fetch.dataset} waits to be fetched from {fetch.volume.url}: {why}"


def failed(fetch: Fetch, why: str) -> str:
    """Return the message after a failure. The fetch is retried."""
    return (
        f"dataset {fetch.dataset} cannot be fetched from {fetch.volume.url}: {why.rstrip('.')}; it is tried "
        "again every few minutes, and at once when the EdgeDataset changes"
    )


def why_ended(exited: interface.Exited) -> str:
    """Return why the fetching program ended without success."""
    if exited.message:
        return exited.message
    how = f"exit code {exited.exit_code}" if exited.signal is None else exited.signal
    return f"what fetches ended with {how}; the agent's log has its last lines"


def not_claimed(fetch: Fetch, why: str) -> str:
    """Return the message if the API server rejects the claim. `why` is its error."""
    return f"dataset {fetch.dataset} cannot be fetched: {why.rstrip('.')}; correct spec.volume.s3.sizeLimit"


def not_allowed(fetch: Fetch, why: str) -> str:
    """Return the message if the agent lacks a permission or exceeds a quota. `why` is the API
    server's error.
    """
    return (
        f"dataset {fetch.dataset} cannot be fetched: {why.rstrip('.')}; raise the namespace's quota, or "
        "apply the manifests of this version of the agent"
    )


def why_unusable(fetch: Fetch, resource: Mapping[str, Any]) -> str:
    """Return why a claim cannot be used; empty if it can."""
    metadata, status = resource["metadata"], resource.get("status") or {}
    title = _title(fetch)
    if not is_ours(resource):
        return f"{title}, and there is one of that name that the agent did not make; delete or rename it"
    if metadata.get("deletionTimestamp"):
        return f"{title}, which is being deleted; it is created again once no pod mounts it"
    if status.get("phase") == "Lost":
        return f"{title}, which has lost its volume; delete the PVC, and the objects are fetched again"
    if status.get("phase") == "Bound":
        return ""
    has_class = (resource.get("spec") or {}).get("storageClassName") is not None
    if not has_class and _ANY_CLASS not in (metadata.get("annotations") or {}):
        return (
            f"{title}, and this cluster has no default StorageClass; name one in "
            "spec.volume.s3.storageClassName"
        )
    return ""


def no_volume(fetch: Fetch, resource: Mapping[str, Any], warning: str) -> str:
    """Return why a claim has no volume, from the cluster's last warning about it; empty if it has one."""
    if not warning or (resource.get("status") or {}).get("phase") == "Bound":
        return ""
    short_warning = re.sub(r"\s+", " ", warning)[:300].rstrip(". ")
    return f"{_title(fetch)}, which gets no volume: {short_warning}; check spec.volume.s3.storageClassName"


def not_resolved(fetch: Fetch, proxy: str = "") -> str:
    """Return the message if the name of the storage, or of the proxy to it, does not resolve."""
    if proxy:
        return (
            f"dataset {fetch.dataset} is fetched through the HTTP proxy {proxies.place(proxy)[0]}, whose "
            "name cannot be resolved; write its IP address (`hanse join --proxy http://IP:PORT --apply`)"
        )
    return (
        f"dataset {fetch.dataset} is stored at {fetch.endpoint}, and the name {fetch.host} cannot be "
        "resolved; correct spec.volume.s3.endpoint, write an IP address there, or let NetworkPolicy "
        "hanse-agent reach the name server"
    )


def is_nearby(ips: Sequence[str]) -> bool:
    """Whether a storage is in the edge's own network, where no HTTP proxy is needed."""
    return bool(ips) and all(addresses.ip(ip).is_private for ip in ips)


def _title(fetch: Fetch) -> str:
    return f"dataset {fetch.dataset} is fetched into PVC {fetch.name}"


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _why_closed(destination: interface.Destination) -> str:
    ip = addresses.ip(destination.ip)
    if cloud_metadata.is_no_peer(ip) or ip.is_loopback:
        return f"no storage has the address {destination.ip}; correct spec.volume.s3.endpoint"
    return ""
