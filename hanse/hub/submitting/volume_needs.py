"""Estimates the space that an app's packages and files take on the volumes of hub and edges. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence

from federation.apps import contents
from federation.apps import lock as locks

UNPACKED_FACTOR = 2
"""Unpacked wheels usually have about twice their size. The wheels themselves stay too."""

NOTABLE_BYTES = 100 * 10**6
"""A smaller app without a pretrained model gets no sentence."""


def describe(
    lock: locks.Lock, machines: Collection[str], pythons: Sequence[str], gpus: Collection[bool]
) -> str:
    """Return the sentence for `hanse apply`; empty for a small app. See `contents.blobs_for`."""
    file_bytes = sum(blob.size for blob in lock.data_blobs)
    uploaded_bytes = sum(blob.size for blob in contents.blobs_for(lock, machines, pythons, gpus))
    if uploaded_bytes < NOTABLE_BYTES and not lock.models:
        return ""

    def measure_wheels(*, has_gpu: bool) -> int:
        """Return the bytes of the wheels for the architecture and Python that need most."""
        sizes = (
            sum(blob.size for blob in contents.blobs_for(lock, [machine], [python], [has_gpu])) - file_bytes
            for machine in machines
            for python in pythons or [lock.python]
        )
        return max(sizes, default=0)

    for_cpus, for_gpus = measure_wheels(has_gpu=False), measure_wheels(has_gpu=any(gpus))
    hub = _format(uploaded_bytes + UNPACKED_FACTOR * for_gpus)
    edge, gpu_edge = (_format(file_bytes + (1 + UNPACKED_FACTOR) * size) for size in (for_cpus, for_gpus))
    with_gpu = f", or {gpu_edge} with a GPU" if gpu_edge != edge else ""
    return (
        f"the app's packages and files need about {hub} on the hub's PVC (kubernetes.models_size), in "
        f"addition to the journal and the models; each edge needs about {edge} "
        f"(kubernetes.packages_size){with_gpu}"
    )


def _format(size: int) -> str:
    return f"{math.ceil(size / 2**30)}Gi" if size > 2**30 else f"{math.ceil(size / 2**20)}Mi"
