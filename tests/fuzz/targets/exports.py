"""The content of a file of `hanse export`, as `hanse import` writes it into a hub. One part: JSON or gzip.

The cipher is left out: it refuses each changed byte, and scrypt takes half a second.
"""

from __future__ import annotations

import asyncio
import contextlib
import gzip
import io
from collections.abc import Iterator
from typing import Any

from coordinator.operator.kube import memory
from federation.kube import errors
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.upkeep.backup import archives, exporting, importing
from tests.fakes import specs
from tests.fuzz import inputs

_NAMESPACE = "hanse-system"


class EmptyHub(memory.MemoryStore):
    """A newly installed hub, and its administrator."""

    def __init__(self) -> None:
        schema = {"properties": {"status": {"properties": {"originalUid": {}, "originalCreatedAt": {}}}}}
        versions = [{"schema": {"openAPIV3Schema": schema}}]
        deployment = {"replicas": 2, "selector": {"matchLabels": {"app": "coordinator"}}}
        super().__init__(
            [
                _object(
                    "CustomResourceDefinition", "federatedtrainings.hanse.dev", spec={"versions": versions}
                ),
                _object("ConfigMap", kube_api.COORDINATOR, _NAMESPACE, data={"config.json": "{}"}),
                _object("Deployment", kube_api.COORDINATOR, _NAMESPACE, spec=deployment),
            ]
        )

    async def may(self, *_: object, **__: object) -> bool:
        return True


def _object(kind: str, name: str, namespace: str = "", **fields: Any) -> dict[str, Any]:
    metadata = {"name": name, "uid": f"uid-{name}"} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def archive() -> dict[str, Any]:
    spec = specs.spec(model={"store": "s3://models", "credentials": {"secretName": "store"}}).manifest()
    status = {"startedAt": "2026-01-01T00:00:00Z", "conditions": [{"type": "Completed", "status": "True"}]}
    rounds = _object("ConfigMap", "rounds", "demo", binaryData={"rounds": "e30="})
    rounds["metadata"]["ownerReferences"] = [{"kind": exporting.TRAINING, "uid": "uid-heart"}]
    return {
        "version": "0.2.0",
        "settings": {"model_store": "", "kubernetes": {"models_claim": "models"}},
        "authority": {"tls.key": "a2V5", "tls.crt": "Y3J0"},
        "objects": [
            _object("Namespace", "demo"),
            _object("Secret", "token", _NAMESPACE, data={"hash": "aGFzaA=="}),
            _object(
                exporting.CLUSTER, "zurich", spec={"acceptance": "Accepted"}, status={"joinedAt": "2026"}
            ),
            _object(exporting.SERVICE, "served", "demo", spec={"training": "heart"}),
            _object(exporting.TRAINING, "heart", "demo", spec=spec, status=status),
            rounds,
        ],
    }


def seeds() -> Iterator[list[bytes]]:
    yield [inputs.as_json(archive())]
    yield [gzip.compress(inputs.as_json(archive() | {"objects": []}))]


def read(parts: list[bytes]) -> bool:
    packed = gzip.compress(parts[0], 1) if parts[0].startswith(b"{") else parts[0]
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            asyncio.run(_import(archives.unpack(packed)))
    except (Refused, errors.KubernetesError):
        return False
    return True


async def _import(exported: archives.Archive) -> None:
    hub: Any = EmptyHub()
    plan = await importing.plan(Session().with_api(hub), exported, _NAMESPACE, may_restart=True)
    await importing.carry_out(Session().with_api(hub), exported, plan)
