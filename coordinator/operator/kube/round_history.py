"""The history of a training's rounds on a hub: ConfigMaps in its namespace, with compressed JSON lines.

Readers need the permission to `get` the FederatedTraining and ConfigMaps, which the cluster's role `view`
includes. The hub writes the parts (coordinator/operator/storage/round_histories.py).
"""

from __future__ import annotations

import base64
import binascii
import zlib
from collections.abc import Mapping
from typing import Any, Final

from federation.kube import stores
from federation.models import round_history

KEY: Final = "rounds.jsonl.gz"
MAXIMUM_PART_BYTES: Final = 64 * 1024 * 1024
"""The most bytes that a part may have when it is unpacked. The hub writes far smaller ones."""

_GZIP: Final = 31
"""zlib's window size for the format of gzip."""


def part_name(uid: str, number: int) -> str:
    """Return the name of a ConfigMap. Parts are numbered from 0."""
    return f"hanse-rounds-{uid}-{number}"


async def read(api: stores.Store, namespace: str, name: str) -> list[round_history.Round]:
    """Return all recorded rounds of a training in order; none if it has no history yet.

    Raises: NotFound without such a training; KubernetesError.
    """
    training = await api.get("FederatedTraining", name, namespace)
    return round_history.read(await Follower(api, namespace, training["metadata"]["uid"]).read())


class Follower:
    """Reads a history that grows. Complete parts are fetched once."""

    def __init__(self, api: stores.Store, namespace: str, uid: str) -> None:
        """Begin before the first round of the training with this uid."""
        self._api, self._namespace, self._uid = api, namespace, uid
        self._number = self._taken = self._sum = 0

    async def read(self) -> list[str]:
        """Return the lines that were added since the last call. Raises: KubernetesError.

        If the training has started again, there is another record of its first round, see
        `round_history.read`.
        """
        part = await self._part(self._number)
        if self._taken and (part is None or zlib.crc32(part[: self._taken]) != self._sum):  # it was replaced
            self._number = self._taken = 0
            part = await self._part(0)
        lines: list[str] = []
        while part is not None:
            lines += part[self._taken :].decode(errors="replace").split("\n")[:-1]
            self._taken, self._sum = len(part), zlib.crc32(part)
            part = await self._part(self._number + 1)
            if part is not None:
                self._number, self._taken = self._number + 1, 0
        return lines

    async def _part(self, number: int) -> bytes | None:
        return await read_part(self._api, self._namespace, self._uid, number)


async def read_part(api: stores.Store, namespace: str, uid: str, number: int) -> bytes | None:
    """Return the JSON lines of one part; None if it does not exist. Raises: KubernetesError."""
    config_map = await stores.find(api, "ConfigMap", part_name(uid, number), namespace)
    return None if config_map is None else unpack(config_map)


def unpack(part: Mapping[str, Any]) -> bytes:
    """Return the JSON lines in a ConfigMap; what was readable if it is damaged."""
    try:
        packed = base64.b64decode((part.get("binaryData") or {}).get(KEY) or "")
        return zlib.decompressobj(_GZIP).decompress(packed, MAXIMUM_PART_BYTES)
    except (binascii.Error, zlib.error):
        return b""
