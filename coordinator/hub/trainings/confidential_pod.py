"""Turns an aggregator's pod into one of Confidential Containers that its guest's policy allows."""

from __future__ import annotations

import dataclasses

from coordinator.aggregator.confidential import confinement
from coordinator.hub.trainings import workloads
from federation.attestation import guest_policy
from federation.runtime import port as runtimes


def of(workload: runtimes.Workload, runtime_class: str) -> runtimes.Workload:
    """Raises: WorkloadImpossible."""
    (configuration,) = workload.files.values()
    try:
        settings = confinement.settings_of(configuration)
    except ValueError as error:
        raise runtimes.WorkloadImpossible(workload.name, str(error)) from error
    memory = runtimes.Mount(confinement.MEMORY, {"emptyDir": {"medium": "Memory"}}, read_only=False)
    pod = dataclasses.replace(
        workload.pod,
        runtime_class=runtime_class,
        annotations={**workload.pod.annotations, guest_policy.ANNOTATION: guest_policy.annotation(settings)},
        mounts=(memory, *(mount for mount in workload.pod.mounts if "secret" in mount.source)),
        egress=None,  # the guest itself pulls the image, and may ask AMD for the chip's certificate
    )
    return dataclasses.replace(
        workload, argv=guest_policy.command(settings), environment=workloads.ENVIRONMENT, pod=pod
    )
