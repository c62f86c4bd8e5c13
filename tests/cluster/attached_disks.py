"""A StorageClass whose volumes attach to one node at a time, as the disks of a cloud do.

Kubernetes' own controller decides when a disk is attached and detached, and refuses a second node. This
module is only the vendor's part: a CSI driver with its provisioner and its attacher. It runs in threads of
the test, and a disk is a directory that both nodes of a bare lab have.

The protocol: https://github.com/container-storage-interface/spec/blob/master/spec.md
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
from google.protobuf import empty_pb2, unknown_fields

from federation.kube import client, errors, kinds
from hanse.simulation.lab.bare import files, node, objects, provider
from tests.cluster import labs

DRIVER = "disks.tests.hanse.dev"
STORAGE_CLASS = "disks"
POLL_SECONDS = 0.5

_SOCKET = f"/var/lib/kubelet/plugins_registry/{DRIVER}.sock"
_DEFAULT = "storageclass.kubernetes.io/is-default-class"
_STORAGE = "storage.k8s.io/v1"
_ATTACHMENT = kinds.Kind("storage.k8s.io", "v1", "VolumeAttachment", "volumeattachments", namespaced=False)


@contextlib.contextmanager
def as_default(lab: provider.Bare, cluster: labs.Cluster) -> Iterator[None]:
    """Give a cluster a second node, and these disks as its default StorageClass."""
    first = lab.node(cluster.name)
    lab.start_second_node(cluster.name, lambda *_: None)
    cluster.kubectl("annotate", "storageclass", objects.STORAGE_CLASS, f"{_DEFAULT}-")
    cluster.apply(
        {
            "apiVersion": _STORAGE,
            "kind": "CSIDriver",
            "metadata": {"name": DRIVER},
            "spec": {"attachRequired": True, "fsGroupPolicy": "File"},
        },
        {
            "apiVersion": _STORAGE,
            "kind": "StorageClass",
            "metadata": {"name": STORAGE_CLASS, "annotations": {_DEFAULT: "true"}},
            "provisioner": DRIVER,
            "volumeBindingMode": "WaitForFirstConsumer",
        },
    )
    servers = [_node_service(first), _node_service(node.Node(first.lab, first.cluster.second_node))]
    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        controller = thread.submit(asyncio.run, _control(first, is_over))
        try:
            yield
        finally:
            is_over.set()
            for server in servers:
                server.stop(None)
            controller.result()


def attached_claims(cluster: labs.Cluster) -> set[str]:
    """Return the names of the claims whose disk a node has."""
    volumes = {
        attachment["spec"]["source"]["persistentVolumeName"]
        for attachment in cluster.get("volumeattachments").get("items", ())
    }
    claims = cluster.get("pvc", "--all-namespaces").get("items", ())
    return {claim["metadata"]["name"] for claim in claims if claim["spec"].get("volumeName") in volumes}


async def _control(first: node.Node, is_over: threading.Event) -> None:
    """Make a disk for each claim that has a pod, and confirm each attachment that Kubernetes asks for."""
    async with await client.Client.connect(first.cluster.kubeconfig) as api:
        while not is_over.is_set():
            with contextlib.suppress(errors.AlreadyExists, errors.NotFound):
                for claim in (await api.list("PersistentVolumeClaim")).items:
                    annotations = claim["metadata"].get("annotations") or {}
                    has_pod = "volume.kubernetes.io/selected-node" in annotations
                    if has_pod and not claim["spec"].get("volumeName"):
                        await api.create(_new_disk(first, claim))
            with contextlib.suppress(errors.NotFound):
                for attachment in (await api.list(_ATTACHMENT)).items:
                    if not attachment["status"].get("attached"):
                        name, attached = attachment["metadata"]["name"], {"status": {"attached": True}}
                        await api.patch(_ATTACHMENT, name, "", attached, subresource="status")
            await asyncio.sleep(POLL_SECONDS)


def _new_disk(first: node.Node, claim: client.Object) -> client.Object:
    metadata = claim["metadata"]
    name = f"disk-{metadata['uid']}"
    Path(f"{first.cluster.node}{files.VOLUMES}", name, "lost+found").mkdir(0o700, parents=True, exist_ok=True)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": claim["spec"]["resources"]["requests"],
        "claimRef": {key: metadata[key] for key in ("name", "namespace", "uid")},
        "csi": {"driver": DRIVER, "volumeHandle": name, "fsType": "ext4"},
        "storageClassName": STORAGE_CLASS,
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def _node_service(host: node.Node) -> grpc.Server:
    """Start the service with which a node's kubelet finds the driver, and mounts its disks."""

    def publish(request: dict[int, bytes | int]) -> bytes:
        disk, target, is_read_only = request[1].decode(), request[4].decode(), request.get(6)
        host.run("mkdir", "-p", target)
        host.run("mount", "-o", "bind,ro" if is_read_only else "bind", f"{files.VOLUMES}/{disk}", target)
        return b""

    def unpublish(request: dict[int, bytes | int]) -> bytes:
        script = 'while mountpoint -q "$0"; do umount "$0" || exit; done; [ ! -d "$0" ] || rmdir "$0"'
        host.run("sh", "-c", script, request[2].decode())
        return b""

    services = {
        "pluginregistration.Registration": {
            "GetInfo": lambda _: _texts("CSIPlugin", DRIVER, _SOCKET, "1.0.0"),
            "NotifyRegistrationStatus": lambda _: b"",
        },
        "csi.v1.Node": {
            "NodeGetInfo": lambda _: _texts(host.cluster.name),
            "NodeGetCapabilities": lambda _: b"",
            "NodePublishVolume": publish,
            "NodeUnpublishVolume": unpublish,
        },
    }
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
    for service, methods in services.items():
        handlers = {name: _handler(method) for name, method in methods.items()}
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service, handlers)])
    server.add_insecure_port(f"unix:/proc/{host.first_process()}/root{_SOCKET}")
    server.start()
    return server


def _handler(method: Callable[[dict[int, bytes | int]], bytes]) -> grpc.RpcMethodHandler:
    """Give a method its request's fields by their numbers, so that no generated code is needed."""

    def call(request: bytes, _: grpc.ServicerContext) -> bytes:
        fields = unknown_fields.UnknownFieldSet(empty_pb2.Empty.FromString(request))
        return method({field.field_number: field.data for field in fields})

    return grpc.unary_unary_rpc_method_handler(call)


def _texts(*values: str) -> bytes:
    """Return a protobuf message with these short texts as its fields 1, 2 and so on."""
    return b"".join(
        bytes([number << 3 | 2, len(value)]) + value.encode() for number, value in enumerate(values, 1)
    )
