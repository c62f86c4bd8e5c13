"""Reads a version's card and app from its model store, with a Job that prints them into its log."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Awaitable, Callable

import pydantic

from coordinator.operator.model_services import service_objects
from coordinator.operator.model_services.planning import served_models
from coordinator.operator.planning import prerequisites, snapshot
from coordinator.operator.storage import cluster_objects, restored_trainings
from federation.api import service
from federation.api.statuses import conditions, server_pods
from federation.kube import client, containers, errors, stores
from federation.runtime import pod_defaults, pod_environments, pods
from federation.serving import description

PATIENCE_SECONDS = 120.0
"""How long a pin waits for its version's record. A full quota must not prevent a rollback."""
DEADLINE_SECONDS = 3600
RETRY_SECONDS = 300
"""How long a failed Job stays. The next one starts afterwards."""


@dataclasses.dataclass(frozen=True)
class Unread:
    """Why a version has no record. is_pending: it will probably have one in a moment."""

    cause: str
    is_pending: bool = False


class StoreReaders:
    """read_settings: returns the settings for pods of a namespace."""

    def __init__(
        self,
        api: client.Client,
        read_settings: Callable[[str], Awaitable[service_objects.ServiceSettings]],
        clock: Callable[[], float],
    ) -> None:
        self._api = api
        self._read_settings = read_settings
        self._clock = clock

    async def read(
        self, owner: stores.Object, model: service.ModelInService, name: str
    ) -> description.Description | Unread:
        """Start the Job of this name for a ModelService, or return its result. Raises: KubernetesError."""
        namespace = owner["metadata"]["namespace"]
        try:
            job = await stores.find(self._api, "Job", name, namespace) or await self._start(
                owner, model, name
            )
        except (prerequisites.UnusableStoreError, pod_environments.InvalidDefaults) as error:
            return Unread(str(error))
        listed = (await self._api.list("Pod", namespace, labels=f"{pods.WORKLOAD_LABEL}={name}")).items
        for pod in listed:
            if (pod.get("status") or {}).get("phase") == "Succeeded":
                return await self._read_result(pod)
        fault = server_pods.fault_of(listed)
        if conditions.is_true(job, "Failed"):
            return Unread(fault or f"Job {name} has failed, and is tried again")
        age_seconds = self._clock() - snapshot.moment(job["metadata"]["creationTimestamp"])
        return Unread(fault or f"Job {name} reads them from the store", age_seconds < PATIENCE_SECONDS)

    async def remove(self, namespace: str, name: str) -> None:
        with contextlib.suppress(errors.NotFound):
            await self._api.delete("Job", name, namespace)

    async def _read_result(self, pod: stores.Object) -> description.Description | Unread:
        _, name, namespace = stores.key_of(pod)
        container = pod["spec"]["containers"][0]["name"]
        try:
            log = await containers.read_log(self._api, namespace, name, container, description.MAXIMUM_BYTES)
            return description.Description.model_validate_json(log.strip().rpartition(b"\n")[2])
        except (errors.KubernetesError, pydantic.ValidationError):
            return Unread(f"the log of pod {name} cannot be read, which is tried again")

    async def _start(self, owner: stores.Object, model: service.ModelInService, name: str) -> stores.Object:
        _, service_name, namespace = stores.key_of(owner)
        settings = await self._read_settings(namespace)
        claim = served_models.store_of(model).claim or ""
        one_node = await cluster_objects.is_for_one_node(self._api, namespace, claim)
        spec = service.ModelServiceSpec(model=service.ServedModel(training=model.training))
        plan = service_objects.RunnableService(
            namespace, service_name, owner["metadata"]["uid"], spec, model, settings.fetch_image, one_node
        )
        workload, pod = service_objects.build_reader(plan, settings, name)
        template_metadata = {key: pod["metadata"][key] for key in ("labels", "annotations")}
        manifest = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {
                "name": name,
                "namespace": namespace,
                "labels": pods.labels_of(workload),
                "ownerReferences": [restored_trainings.owner_reference(owner)],
            },
            "spec": {
                "backoffLimit": 1,
                "activeDeadlineSeconds": DEADLINE_SECONDS,
                "ttlSecondsAfterFinished": RETRY_SECONDS,
                "template": {"metadata": template_metadata, "spec": pod["spec"]},
            },
        }
        await cluster_objects.ensure_account(self._api, namespace)
        job = await self._api.create(pod_defaults.apply_to_template(manifest, settings.platform.environment))
        for dependent in pods.dependents(workload, job["metadata"]["uid"]):
            await self._api.apply(dependent)
        return job
