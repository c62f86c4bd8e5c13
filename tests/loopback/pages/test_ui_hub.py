"""What `hanse ui` reads from a hub, with a real API server and its permissions."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import gzip
import hashlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from coordinator.operator.kube import round_history as stored
from federation.api import meta
from federation.kube import client
from federation.models import round_history
from hanse.common.session.session import Session
from hanse.ui import hub, trainings
from tests.fakes import controlplane, histories, waiting

API_VERSION = f"{meta.GROUP}/{meta.VERSION}"
PLACE = "seen-by-ui"
KEY = f"hub:{PLACE}/hospitals"


@contextlib.asynccontextmanager
async def _following(api: client.Client) -> AsyncIterator[hub.Hub]:
    followed = hub.Hub(Session(context="test").with_api(api), PLACE)
    task = asyncio.create_task(followed.follow())
    try:
        yield followed
    finally:
        task.cancel()
        await asyncio.wait({task})


async def _put(api: client.Client, kind: str, name: str, **content: Any) -> client.Object:
    core = kind in {"Namespace", "ConfigMap"}
    rbac = "rbac.authorization.k8s.io/v1"
    version = "v1" if core else rbac if kind.startswith("Role") else API_VERSION
    metadata = {"name": name} | ({} if kind in {"Namespace", "EdgeCluster"} else {"namespace": PLACE})
    status = content.pop("status", None)
    applied = await api.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **content})
    if status is not None:
        await api.replace_status(kind, name, metadata.get("namespace", ""), status)
    return applied


async def test_a_hub_is_followed_as_far_as_the_user_may_read(
    api: client.Client, control_plane: controlplane.ControlPlane, tmp_path: Path
) -> None:
    """An administrator sees all. Another user sees the own namespace, and one sentence on the rest."""
    for name, content in (("model.safetensors", b"the model"), ("card.json", b"{}")):
        (tmp_path / name).write_bytes(content)
    await _put(api, "Namespace", PLACE)
    spec = {"dataset": "heart-disease", "app": {"source": {"configMap": {"name": "app"}}}}
    metrics = [{"round": 6, "phase": "Evaluate", "values": {"accuracy": "0.9"}}]
    running = {"phase": "Running", "round": {"current": 6, "total": 9}, "metrics": metrics}
    created = await _put(api, "FederatedTraining", "hospitals", spec=spec, status=running)
    connected = {
        "type": "Connected", "status": "False", "reason": "SessionClosed", "message": "It is disconnected.",
        "lastTransitionTime": "2026-12-22T10:00:00Z",
    }  # fmt: skip
    await _put(
        api, "EdgeCluster", "ui-zurich", spec={"acceptance": "Accepted"}, status={"conditions": [connected]}
    )
    lines = "".join(f"{round_history.to_line(record)}\n" for record in histories.rounds(5))
    part = base64.b64encode(gzip.compress(lines.encode())).decode()
    uid = created["metadata"]["uid"]
    await _put(api, "ConfigMap", stored.part_name(uid, 0), binaryData={stored.KEY: part})

    async with _following(api) as followed:
        await waiting.until_async(lambda: followed.training(KEY) and followed.groups()[0].clusters)
        (zurich,) = (entry for entry in followed.groups()[0].clusters if entry["name"] == "ui-zurich")
        assert (zurich["connected"], zurich["message"], followed.note()) == (False, "It is disconnected.", "")
        table = await followed.table(KEY)
        curve = table.series("Evaluate/accuracy", 0)
        assert (curve["rounds"], curve["all"][-1]) == ([1, 2, 3, 4, 5, 6], 0.9)  # the last one by the status

        model = {"uri": tmp_path.as_uri(), "sha256": hashlib.sha256(b"the model").hexdigest(), "round": 6}
        ended = {"phase": "Completed", "metrics": [metrics[0] | {"round": 7}], "model": model}
        await api.replace_status("FederatedTraining", "hospitals", PLACE, running | ended)
        await waiting.until_async(lambda: table.line(7))
        training = followed.training(KEY)
        assert training is not None
        assert trainings.detail(training)["model"]["place"] == tmp_path.as_uri()
        fetched = await followed.file(KEY, "model.safetensors")
        assert await asyncio.to_thread(fetched.read_bytes) == b"the model"
    assert not await asyncio.to_thread(fetched.exists)

    rules = [{"apiGroups": [meta.GROUP], "resources": ["federatedtrainings"], "verbs": ["list", "watch"]}]
    await _put(api, "Role", "reader", rules=rules)
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "reader"}
    subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "nobody"}
    await _put(api, "RoleBinding", "reader", roleRef=role, subjects=[subject])
    async with (
        await client.Client.connect(control_plane.kubeconfig_for("nobody")) as unprivileged,
        _following(unprivileged) as followed,
    ):
        await waiting.until_async(lambda: followed.training(KEY) and followed.groups()[0].note)
        assert (
            followed.note()
            == f"You may read the trainings of namespace {PLACE} only, so others are not shown."
        )
        assert followed.groups()[0].note.startswith("You may not read the hub's list of clusters")
        await waiting.until_async(lambda: followed.services().note)
        assert f"the hub's model services in namespace {PLACE}" in followed.services().note
        table = await followed.table(KEY)
        assert table.series("Evaluate/accuracy", 0)["rounds"] == [7]
    await api.delete("EdgeCluster", "ui-zurich")
