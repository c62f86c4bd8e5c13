"""Fetches a training's model with its card and its other files, or only the card.

A claim can only be read inside the cluster. So a temporary pod mounts it read-only, and the API server
forwards the files. Any other store is a URL that is opened from this machine, with the training's Secret if
the user may read it, otherwise with the user's environment.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import hashlib
import secrets
import shutil
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, BinaryIO

from coordinator.models import model_store
from coordinator.models.training_view import Training
from federation.api import training as training_api
from federation.apps import pretrained_files, written_files
from federation.kube import client, containers, errors
from federation.models import cards, stored_models
from federation.runtime import pods as workload_pods
from federation.system import durable
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import pod_platform, trainings

READER_SECONDS = 900
START_SECONDS = 120.0
MOUNT = "/models"
FILES = (model_store.MODEL, model_store.CARD, stored_models.APP)
"""The last one is missing if the app was installed, or if an older release has stored the model."""
_READ = (
    "import os, shutil, sys; path = sys.argv[1]; path.endswith('/app.fab') and not os.path.exists(path) or "
    "shutil.copyfileobj(open(path, 'rb'), sys.stdout.buffer)"
)


async def trained(session: Session, name: str) -> Training:
    """Return a training (NAMESPACE/NAME) that has a model. Raises: Refused."""
    training = await trainings.get(session, name)
    if not training.model:
        follow = session.command("watch", name)
        raise Refused(f"{name} has no model yet, it is {training.phase}; follow it with `{follow}`")
    return training


async def fetch(session: Session, training: Training, where: Path, hub_namespace: str) -> None:
    """Write a training's last model and its other files to `where`, if the model matches the digest in the
    status. Otherwise write nothing.

    training: as `trained` returns it. Raises: Refused, OSError.
    """
    assert training.model is not None
    with _staging(where) as staging:
        async with _copying(session.api, training, staging, hub_namespace) as copy:
            await _copy_files(staging, copy)
        await asyncio.to_thread(_verify_and_move, session, staging, where, training.model)


def copy_from_run(session: Session, run: Path, where: Path, model: training_api.ModelStatus) -> None:
    """Like `fetch`, for the directory of a simulation, which stays unchanged. Raises: Failed, OSError.

    The copy's card lists the ServerApp's files, as a hub's does, so that they move with their model.
    """
    if where.resolve() == run.resolve():
        return
    directory = run / written_files.DIRECTORY
    app_files = list(written_files.find(directory, {}))
    with _staging(where) as staging:
        for source in filter(Path.is_file, (run / model_store.MODEL, run / stored_models.APP, *app_files)):
            copy = staging / source.relative_to(run)
            copy.parent.mkdir(parents=True, exist_ok=True)
            with durable.replacing(copy) as partial:
                shutil.copyfile(source, partial)
        card = stored_models.read_card(run)
        card["files"] = {file.relative_to(directory).as_posix(): file.stat().st_size for file in app_files}
        durable.replace(staging / model_store.CARD, cards.to_json(card))
        if _sha256(staging / model_store.MODEL) != model.sha256:
            raise Failed(
                f"{run / model_store.MODEL} does not match the SHA-256 in its card, so it was changed after "
                "the run; run the simulation again"
            )
        _move_into(session, staging, where, model.sha256)


async def card_of(api: client.Client, training: Training, hub_namespace: str) -> cards.Card:
    """Return the card of a training's last model.

    training: as `trained` returns it. Raises: Refused.
    """
    with tempfile.TemporaryDirectory(prefix="hanse-card-") as staging:
        async with _copying(api, training, Path(staging), hub_namespace) as copy:
            await copy(model_store.CARD)
        try:
            return stored_models.read_card(Path(staging))
        except stored_models.ModelUnreadable as error:
            raise Failed(str(error)) from error


@contextlib.asynccontextmanager
async def _copying(
    api: client.Client, training: Training, staging: Path, hub_namespace: str
) -> AsyncIterator[Callable[[str], Awaitable[None]]]:
    """Yield a function that copies a file of a training's last model to `staging`, by its name."""
    uri, namespace = training.model_uri or "", training.namespace
    claim = claim_of(uri)
    if claim is None:
        key, source = await key_of(api, namespace, training.stored_spec.get("model") or {})
        yield lambda name: asyncio.to_thread(_download, f"{uri}/{name}", staging / name, key, source)
    else:
        async with reading_pod(api, namespace, claim[0], hub_namespace) as pod:
            yield lambda name: copy_from_pod(api, namespace, pod, f"{claim[1]}/{name}", staging / name)


async def _copy_files(staging: Path, copy: Callable[[str], Awaitable[None]]) -> None:
    """Copy the model, its card, its app if there is one, and the files of the ServerApp that the card lists.

    copy: leaves an empty file in place of an app that does not exist.
    """
    for name in FILES:
        await copy(name)
    if not (staging / stored_models.APP).stat().st_size:
        (staging / stored_models.APP).unlink()
    if not app_files_of(staging / model_store.CARD):
        return
    await copy(written_files.ARCHIVE)
    try:
        await asyncio.to_thread(
            written_files.unpack, staging / written_files.ARCHIVE, staging / written_files.DIRECTORY
        )
    except ValueError as error:
        raise Failed(f"the files that the ServerApp wrote cannot be read: {error}") from error


def app_files_of(card: Path) -> list[str]:
    """Return the names of the files that the ServerApp wrote; none in the cards of older versions."""
    try:
        files = cards.parse(card.read_bytes()).get("files")
    except (OSError, ValueError):
        return []
    # the store may belong to others, and a name must not lead out of the directory
    return [name for name in files or () if not name.startswith("/") and ".." not in name.split("/")]


@contextlib.contextmanager
def _staging(where: Path) -> Iterator[Path]:
    """Create `where`, and yield a temporary directory in it."""
    where.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=where, prefix=".fetching-") as temporary:
        yield Path(temporary)


def _verify_and_move(session: Session, staging: Path, where: Path, model: training_api.ModelStatus) -> None:
    """Move the files to `where` if they match the status. Raises: Refused."""
    sha256 = _sha256(staging / model_store.MODEL)
    if sha256 != model.sha256:
        raise Failed(
            f"the model at {model.uri} has SHA-256 {sha256}, and the training's status says "
            f"{model.sha256}; it was changed, or a round ended meanwhile: run this command again"
        )
    _move_into(session, staging, where, sha256)


def _move_into(session: Session, staging: Path, where: Path, sha256: str) -> None:
    pretrained_files.withdraw(where)
    _set_aside(session, where, sha256)
    (where / stored_models.APP).unlink(missing_ok=True)  # of an older release's copy of the same model
    _move(staging, where)
    for warning in pretrained_files.describe_taken(where, pretrained_files.expose(where)):
        session.note(warning)


def _set_aside(session: Session, where: Path, new_sha256: str) -> None:
    """Move another model and its files to a subdirectory, so that they are not overwritten."""
    if (
        not (where / model_store.MODEL).is_file()
        or (old_sha256 := _sha256(where / model_store.MODEL)) == new_sha256
    ):
        return
    aside = where / old_sha256[:12]
    aside.mkdir(exist_ok=True)
    _move(where, aside)
    pretrained_files.expose(aside)
    session.note(f"the model that was in {where} is now in {aside}")


def _move(source: Path, to: Path) -> None:
    """Move a model's files. Other files in both directories stay, because they may be the user's."""
    app_files = [f"{written_files.DIRECTORY}/{name}" for name in app_files_of(source / model_store.CARD)]
    for name in (*app_files, *reversed(FILES)):
        if (source / name).is_file():
            (to / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).replace(to / name)


def _sha256(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def claim_of(uri: str) -> tuple[str, str] | None:
    """Return the claim of pvc://CLAIM/PATH and the path within the pod; None for other URLs."""
    if not uri.startswith("pvc://"):
        return None
    claim, _, path = uri.removeprefix("pvc://").strip("/").partition("/")
    return claim, f"{MOUNT}/{path}".rstrip("/")


async def key_of(api: client.Client, namespace: str, model: Mapping[str, Any]) -> tuple[model_store.Key, str]:
    """Return the credentials of the store in spec.model, and where they come from, for messages."""
    endpoint, name = model.get("endpoint") or "", (model.get("credentials") or {}).get("secretName")
    users = model_store.Key(endpoint=endpoint, of_user=True)
    if not name:
        return users, "your environment"
    try:
        secret = await api.get("Secret", name, namespace)
    except errors.Forbidden:
        return users, f"your environment, as you may not read Secret {namespace}/{name}"
    except errors.NotFound:
        return users, f"your environment, as there is no Secret {namespace}/{name}"
    data = {name: base64.b64decode(value) for name, value in (secret.get("data") or {}).items()}
    return model_store.Key(data, endpoint), f"Secret {namespace}/{name}"


@contextlib.contextmanager
def explained(source: str) -> Iterator[None]:
    """Raise Refused in place of a store's error. source: where the credentials come from."""
    try:
        yield
    except model_store.PackageMissing as error:
        package = "'hanse[s3]'" if error.package == "obstore" else error.package
        raise Refused(f"{error}; install it with `pip install {package}`") from error
    except model_store.BlobError as error:
        raise Refused(f"{error} (credentials from {source})") from error


def _download(url: str, to: Path, key: model_store.Key, source: str) -> None:
    """Copy a file from a URL. Raises: Refused."""
    directory, _, name = url.rpartition("/")
    try:
        with explained(source):
            model_store.fetch(directory, name, to, key)
    except FileNotFoundError as error:
        if name == stored_models.APP:  # `_copy_files` removes the empty file
            return
        raise Failed(
            f"{url} no longer exists; it was removed, or replaced by a newer training of this name: see "
            "`kubectl get ft`"
        ) from error


async def copy_from_pod(api: client.Client, namespace: str, pod: str, path: str, to: Path) -> None:
    with _created(to) as stream:
        source = containers.output_of(api, namespace, pod, ("python3", "-c", _READ, path))
        async with contextlib.aclosing(source) as blocks:
            async for data in blocks:
                stream.write(data)


def _created(path: Path) -> BinaryIO:
    return path.open("wb")


@contextlib.asynccontextmanager
async def reading_pod(
    api: client.Client, namespace: str, claim: str, hub_namespace: str, *, writes: bool = False
) -> AsyncIterator[str]:
    """Run a pod that mounts the claim, yield its name, and delete it afterwards. Raises: Refused."""
    image = (await kube_api.coordinator_container(api, hub_namespace))["image"]
    platform = await pod_platform.read(api, hub_namespace)
    name, writes_seconds = f"hanse-reader-{secrets.token_hex(4)}", READER_SECONDS if writes else 0
    pod = reader(name, namespace, claim, image, platform, writes_seconds=writes_seconds)
    async with pods.temporary(api, pod, START_SECONDS, home_namespace=hub_namespace):
        yield name


def reader(
    name: str,
    namespace: str,
    claim: str,
    image: str,
    platform: workload_pods.Platform,
    *,
    writes_seconds: int = 0,
) -> client.Object:
    """Return the pod that mounts a claim read-only and waits. It ends by itself if it is not deleted.

    writes_seconds: above 0, the pod may write to the claim, and lasts this long.
    """
    seconds, read_only = writes_seconds or READER_SECONDS, not writes_seconds
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": namespace,
            "labels": {
                "app.kubernetes.io/name": "hanse",
                "app.kubernetes.io/component": "reader",
                **workload_pods.NOT_INJECTED,
                **workload_pods.claim_labels([claim]),
            },
            "annotations": dict(workload_pods.NOT_INJECTED_ANNOTATIONS),
        },
        "spec": {
            "affinity": workload_pods.claim_affinity([claim]),
            "imagePullSecrets": [{"name": secret} for secret in platform.image_pull_secrets],
            "restartPolicy": "Never",
            "activeDeadlineSeconds": seconds,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "securityContext": workload_pods.security_context(platform),
            "containers": [
                {
                    "name": "reader",
                    "image": image,
                    "command": ["python3", "-c", f"import time; time.sleep({seconds})"],
                    "resources": {
                        "requests": {"cpu": "10m", "memory": "32Mi"},
                        "limits": {"memory": "512Mi"},
                    },
                    "securityContext": {
                        "allowPrivilegeEscalation": False,
                        "readOnlyRootFilesystem": True,
                        "capabilities": {"drop": ["ALL"]},
                    },
                    "volumeMounts": [
                        {"name": "models", "mountPath": MOUNT, "readOnly": read_only},
                        {"name": "scratch", "mountPath": "/tmp"},  # noqa: S108
                    ],
                }
            ],
            "volumes": [
                {"name": "models", "persistentVolumeClaim": {"claimName": claim, "readOnly": read_only}},
                {"name": "scratch", "emptyDir": {"sizeLimit": "4Gi"}},
            ],
        },
    }
