"""Copies files from this machine into a claim of the edge.

A claim can be written to only inside the cluster. So a pod mounts it during the upload, and the API server
forwards the files to this pod. Pod Security `restricted` admits it. It runs where clients run, because its
node may decide where the claim's volume is created.

A pod that mounts a volume for writing with an `fsGroup` makes the kubelet give every file on it that group,
and access for that group. So a first pod looks at the volume without an `fsGroup`, which changes nothing.
It mounts the volume for writing, because many drivers format no new disk for a pod that only reads.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import secrets
import stat
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

from federation.api import dataset, sentences
from federation.kube import containers, errors
from federation.runtime import interface
from federation.runtime import pods as workload_pods
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge.datasets import claim_receiver, gpu_zones
from hanse.edge.membership import installed
from hanse.installation import edge_manifests

IDLE_SECONDS = 600.0

START_SECONDS = 300.0
"""How long the pod may take to run. Its claim's volume may have to be created first."""

CLAIM = pathlib.PurePosixPath("/claim")

_PROGRAM = "HANSE_PROGRAM"

_RUN = f"import os; exec(os.environ['{_PROGRAM}'])"

_SHOWN = 5

_ADOPTED_MODE = stat.S_ISGID | stat.S_IRWXU | stat.S_IRWXG
"""With `OnRootMismatch`, the kubelet changes nothing if the root has the pod's group and all these bits."""

_CHANGE_GROUP = (
    "run `hanse datasets upload` with --change-group, which lets Kubernetes give every file in the PVC "
    "Hanse's group, with read and write access"
)
_WITHOUT_EFFECT = (
    "Kubernetes does not change the group on NFS, hostPath and most ReadWriteMany volumes, even with "
    f"--change-group, so give user {workload_pods.USER} write access on the storage itself"
)


class _Denied(Failed):
    """The receiver's user and groups may not use a file or a directory."""


@dataclasses.dataclass(frozen=True)
class Upload:
    """Describes a finished copy.

    copied: paths in the claim. unchanged: how many files were there already.
    """

    copied: Sequence[str]
    copied_bytes: int
    unchanged: int


async def upload(
    session: Session,
    namespace: str,
    source: pathlib.Path,
    claim: str,
    *,
    replace: bool = False,
    image: str = "",
    folder: str = "",
    change_group: bool = False,
) -> Upload:
    """Copy a file, or those below a directory, unless the claim has them. Raises: Refused, Failed, OSError.

    image: one that contains Python (default: the agent's).
    folder: the target within the claim, which is created if needed (default: its root).
    change_group: whether the kubelet may change the group and mode of the files that the claim has.
    """
    prefix = f"{_check_folder(folder)}/" if folder else ""
    files = {prefix + path: file for path, file in _files(source)}
    if not files:
        raise Refused(f"{source}: there are no files in it")
    with_fs_group = change_group or await _is_fs_group_harmless(session, namespace, claim, image)
    if not with_fs_group and await session.api.serves(workload_pods.OPENSHIFT):
        raise Refused(
            f"nothing was sent, because PVC {claim} has files of another group, and OpenShift gives every "
            f"pod an fsGroup, which may change them; to allow that, {_CHANGE_GROUP}"
        )
    try:
        async with claim_pod(session, namespace, claim, image, with_fs_group=with_fs_group) as pod:
            sent = await _send(session, namespace, pod, files, claim=claim, replace=replace)
    except _Denied as error:
        if with_fs_group:
            raise Failed(f"{error}; {_WITHOUT_EFFECT}") from error
        raise Refused(
            f"the upload has stopped, because user {workload_pods.USER} may not write to "
            f"{f'folder {folder} of ' if folder else ''}PVC {claim}, or read a file there; give that user "
            f"access, or {_CHANGE_GROUP}"
        ) from error
    return Upload(sent, sum(files[path].stat().st_size for path in sent), len(files) - len(sent))


async def _is_fs_group_harmless(session: Session, namespace: str, claim: str, image: str) -> bool:
    """Return whether the volume has no files that the pod's fsGroup would change."""
    is_openshift = await session.api.serves(workload_pods.OPENSHIFT)  # it gives every pod an fsGroup
    if is_openshift and await _gets_new_disk(session, namespace, claim):
        return True
    command = ("python3", "-c", _RUN, "describe", str(CLAIM))
    async with claim_pod(
        session, namespace, claim, image, read_only=is_openshift, with_fs_group=is_openshift, is_followed=True
    ) as pod:
        admitted = await session.api.get("Pod", pod, namespace)
        async with containers.conversation(session.api, namespace, pod, command) as receiver:
            root = await anext(_answers(receiver))
    return spares_files(root, admitted["spec"]["securityContext"].get("fsGroup", workload_pods.USER))


async def _gets_new_disk(session: Session, namespace: str, claim: str) -> bool:
    """Return whether the claim has neither a volume nor a data source, and its class provisions disks."""
    existing = await kube_api.absent_is_none(session.api.get("PersistentVolumeClaim", claim, namespace))
    spec = existing["spec"] if existing else {}
    if not spec.get("storageClassName") or any(map(spec.get, ("volumeName", "dataSource", "dataSourceRef"))):
        return False
    try:
        storage_class = await session.api.get("StorageClass", spec["storageClassName"])
    except (errors.NotFound, errors.Forbidden):
        return False
    return bool(storage_class["provisioner"] != "kubernetes.io/no-provisioner")


def spares_files(root: Mapping[str, Any], fs_group: int | None) -> bool:
    """Return whether this fsGroup changes no file of a volume. root: from `claim_receiver.describe_root`."""
    is_adopted = root["group"] == fs_group and root["mode"] & _ADOPTED_MODE == _ADOPTED_MODE
    return bool(root["is_empty"] or is_adopted)


def _check_folder(text: str) -> str:
    """Return a folder as a dataset's subPath spells it. Raises: Refused."""
    folder = text.removesuffix("/")
    if len(folder) > dataset.MAXIMUM_FOLDER_CHARACTERS:
        raise Refused(f"the folder has more than {dataset.MAXIMUM_FOLDER_CHARACTERS} characters; shorten it")
    if not re.fullmatch(dataset.FOLDER_PATTERN, folder):
        raise Refused(f"folder {text[:80]!r}: want {dataset.FOLDER_WORDS}")
    return folder


def measure_bytes(source: pathlib.Path) -> int:
    return sum(file.stat().st_size for _, file in _files(source))


def _files(source: pathlib.Path) -> Iterator[tuple[str, pathlib.Path]]:
    """Yield each file with its path below `source`. Raises: OSError."""
    if not source.is_dir():
        with source.open("rb"):
            yield source.name, source
        return

    def refuse(error: OSError) -> None:
        raise error

    for parent, directories, names in os.walk(source, onerror=refuse):
        directories.sort()
        for name in sorted(names):
            file = pathlib.Path(parent, name)
            if not file.is_file():
                raise OSError(0, "is neither a file nor a directory; remove it from there", str(file))
            yield file.relative_to(source).as_posix(), file
        for name in directories:
            if (link := pathlib.Path(parent, name)).is_symlink():
                raise OSError(0, "is a link to a directory; copy the directory in its place", str(link))


@contextlib.asynccontextmanager
async def claim_pod(
    session: Session,
    namespace: str,
    claim: str,
    image: str,
    *,
    read_only: bool = False,
    with_fs_group: bool = True,
    is_followed: bool = False,
) -> AsyncIterator[str]:
    """Run a pod that has the claim at CLAIM, and remove it. Yields its name. Raises: Refused.

    is_followed: wait until it is gone, because the kubelet sets the group of a `local` volume only while no
        other pod has it mounted.
    """
    api = session.api
    existing_claim = await kube_api.absent_is_none(api.get("PersistentVolumeClaim", claim, namespace))
    if existing_claim is None:
        raise Refused(
            f"there is no PVC {claim} in namespace {namespace}; create it, or choose another --namespace"
        )
    agent = await kube_api.absent_is_none(api.get("Deployment", edge_manifests.AGENT, namespace))
    if agent is not None:
        image = image or agent["spec"]["template"]["spec"]["containers"][0]["image"]
    if not image:
        raise Refused(
            f"there is no agent in namespace {namespace}, whose image receives the files; join first, or "
            "pass an image that contains Python with --image"
        )
    settings = (await installed.find(api, namespace)).settings.get("kubernetes") or {}
    platform = workload_pods.Platform(
        assigns_users=await api.serves(workload_pods.OPENSHIFT),
        runtime_class=settings.get("runtime_class", ""),
        priority_class=settings.get("priority_class", ""),
        image_pull_secrets=tuple(settings.get("image_pull_secrets", ())),
    )
    if not existing_claim["spec"].get("volumeName"):
        settings = {
            **settings,
            "node_selector": await _near_gpus(session, settings.get("node_selector") or {}),
        }
    name = f"hanse-{'read' if read_only else 'upload'}-{secrets.token_hex(4)}"
    one_node = workload_pods.is_for_one_node(existing_claim)
    receiver = workload(name, namespace, claim, image, settings, one_node=one_node, read_only=read_only)
    manifest = workload_pods.pod(receiver, platform)
    if not with_fs_group:
        del manifest["spec"]["securityContext"]["fsGroup"]
    async with pods.temporary(api, manifest, START_SECONDS, home_namespace=namespace, awaits_end=is_followed):
        yield name


async def _near_gpus(session: Session, node_selector: Mapping[str, str]) -> dict[str, str]:
    """Return the labels of the nodes on which a new claim should get its disk."""
    try:
        zone = gpu_zones.choose((await session.api.list("Node")).items, node_selector)
    except errors.Forbidden:  # an owner may have rights in one namespace only
        zone = ""
    if not zone:
        return dict(node_selector)
    session.note(f"the copy runs in the zone {zone}, so that a new disk is where clients find a GPU")
    return {**node_selector, gpu_zones.ZONE_LABEL: zone}


def workload(
    name: str,
    namespace: str,
    claim: str,
    image: str,
    settings: Mapping[str, Any],
    *,
    one_node: bool,
    read_only: bool = False,
) -> interface.Workload:
    """Return what receives the files. settings: `kubernetes` of the agent's config.json."""
    mount = interface.Mount(
        CLAIM, {"persistentVolumeClaim": {"claimName": claim}}, read_only=read_only, one_node=one_node
    )
    return interface.Workload(
        name=name,
        argv=("python3", "-c", _RUN, "wait", str(IDLE_SECONDS)),
        directory=pathlib.PurePosixPath("/tmp"),  # noqa: S108 - a volume of the pod's own
        environment={_PROGRAM: pathlib.Path(claim_receiver.__file__).read_text(encoding="utf-8")},
        resources=interface.Resources(requests={"cpu": "50m", "memory": "64Mi"}, limits={"memory": "256Mi"}),
        image=image,
        pod=interface.Pod(
            namespace=namespace,
            labels={"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "upload"},
            mounts=(mount,),
            egress=(),
            node_selector=settings.get("node_selector") or {},
            tolerations=tuple(settings.get("tolerations") or ()),
        ),
    )


async def _send(
    session: Session,
    namespace: str,
    pod: str,
    files: Mapping[str, pathlib.Path],
    *,
    claim: str,
    replace: bool,
) -> Sequence[str]:
    """Send what is not in the claim yet, and return its paths. Raises: Refused."""
    command = ("python3", "-c", _RUN, "receive", str(CLAIM))
    async with containers.conversation(session.api, namespace, pod, command) as receiver:
        answers = _answers(receiver)
        listed = [(path, file.stat().st_size) for path, file in files.items()]
        await receiver.send(_line(listed))
        first = await anext(answers)
        present: dict[str, str] = first["present"]
        differing = {
            path
            for path, digest in present.items()
            if digest != await asyncio.to_thread(_digest, files[path], digest)
        }
        if differing and not replace:
            named = sentences.listed(sorted(differing), _SHOWN)
            raise Refused(
                f"nothing was sent, because PVC {claim} contains {named} with other content; to replace "
                "such files, add --replace"
            )
        sizes = {path: size for path, size in listed if path not in present or path in differing}
        if (needed := sum(sizes.values())) > first["free"]:
            raise Refused(
                f"nothing was sent, because PVC {claim} has only {first['free']} bytes free, and {needed} "
                "are needed; use a larger PVC"
            )
        with session.reporter.transfer("copying", needed) as advance:
            for path, size in sizes.items():
                await receiver.send(_line({"path": path, "size": size, "replace": path in differing}))
                async for block in _blocks(files[path], size):
                    if receiver.has_answered:  # before the file's end it can only be a failure
                        break
                    await receiver.send(block)
                    advance(len(block))
                await anext(answers)
        await receiver.send(_line(None))
    return list(sizes)


def _line(words: object) -> bytes:
    return json.dumps(words).encode() + b"\n"


async def _answers(receiver: containers.Conversation) -> AsyncIterator[dict[str, Any]]:
    while (line := await receiver.answer()) is not None:
        answer: dict[str, Any] = json.loads(line)
        if "failed" in answer:
            failure = _Denied if answer["is_denied"] else Failed
            raise failure(f"the PVC cannot be written to: {answer['failed']}")
        yield answer
    raise Failed("the pod that received the files ended; run the command again")


def _digest(file: pathlib.Path, remote_digest: str) -> str:
    """Return a file's SHA-256 if the other one is known. Without it, the sizes differ."""
    if not remote_digest:
        return "of another size"
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


async def _blocks(file: pathlib.Path, size: int) -> AsyncIterator[bytes]:
    """Yield a file's bytes. Raises: Refused if it no longer has this size."""
    with file.open("rb") as stream:
        while size:
            block = await asyncio.to_thread(stream.read, min(size, containers.FRAME_BYTES))
            if not block:
                raise Refused(f"{file} became smaller during the upload; run the command again")
            size -= len(block)
            yield block
