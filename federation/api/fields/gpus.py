"""Defines what counts as a GPU, for owners' limits, packages, checks and reports. Pure.

Every extended resource counts, because a name does not tell. AMD names partitions like amd.com/cpx_nps4, and
with Dynamic Resource Allocation (DRA) a cluster's administrator chooses any name.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping

from federation.api import meta

_PARTS_OF_A_GPU = frozenset(
    {
        "aliyun.com/gpu-mem",
        "gpu.intel.com/memory.max",
        "gpu.intel.com/millicores",
        "nvidia.com/gpucores",
        "nvidia.com/gpumem",
        "nvidia.com/gpumem-percentage",
        "volcano.sh/vgpu-cores",
        "volcano.sh/vgpu-memory",
    }
)
"""These measure the memory or time of a shared GPU. Alone, they still give access to one."""

_CARD = re.compile(
    r"nvidia\.com/(gpu|gpu\.shared|mig-.+)"
    r"|amd\.com/(gpu|[a-z]px_nps\d)"
    r"|gpu\.intel\.com/(i915|xe)"
    r"|aliyun\.com/gpu-count"
    r"|volcano\.sh/vgpu-number"
)
"""The resources that are known to count cards or their partitions."""


def is_device(resource: str) -> bool:
    return "/" in resource


def list_devices(*resources: Mapping[str, object]) -> dict[str, int]:
    """Return the largest amount of each device in these requests and limits, unless that is 0."""
    devices: dict[str, int] = {}
    for amounts in resources:
        for name in filter(is_device, amounts):
            try:
                amount = math.ceil(meta.quantity(str(amounts[name])))
            except ValueError:  # an owner's limit refuses such a quantity
                amount = 1
            if amount > devices.get(name, 0):
                devices[name] = amount
    return devices


def count(*resources: Mapping[str, object]) -> int:
    """Return the number of GPUs in these requests and limits."""
    devices = list_devices(*resources)
    cards = sum(amount for name, amount in devices.items() if name not in _PARTS_OF_A_GPU)
    return max(cards, 1) if devices else 0


def count_cards(*resources: Mapping[str, object]) -> int:
    """Return the number of GPUs for GPU hours: the known cards, or one if there are only other devices.

    `count` would take four network adapters for four GPUs, which is safe for a limit and wrong in a report.
    """
    devices = list_devices(*resources)
    cards = sum(amount for name, amount in devices.items() if _CARD.fullmatch(name))
    return max(cards, 1) if devices else 0
