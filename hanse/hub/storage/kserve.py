"""`hanse serve --kserve`: prints an InferenceService that serves a training's model with KServe."""

from __future__ import annotations

import dataclasses

from coordinator.operator.model_services import inference_service, service_objects
from coordinator.operator.model_services.planning import served_models
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import cluster_objects
from federation.api import service
from federation.kube import client
from federation.runtime import pod_environments
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import pod_platform
from hanse.hub.storage import downloads

IMAGE = "HANSE_AGGREGATOR_IMAGE"


async def manifest(session: Session, training: str, hub_namespace: str) -> client.Object:
    """Return the InferenceService of a training (NAMESPACE/NAME) with a model. Raises: Refused."""
    resource = (await downloads.trained(session, training)).resource
    namespace, name = kube_api.namespaced(training)
    trained = served_models.trained(resource)
    served_model = service.ServedModel(training=name, version=trained.version)
    chosen = served_models.choose(served_model, trained, None)
    assert isinstance(chosen, service.ModelInService)
    image = await _image(session.api, hub_namespace)
    environment = await pod_environments.read(session.api, hub_namespace, namespace)
    platform = dataclasses.replace(
        await pod_platform.read(session.api, hub_namespace), environment=environment
    )
    settings = service_objects.ServiceSettings(
        platform, cluster_objects.AGGREGATOR_ACCOUNT, image, hub_namespace
    )
    try:
        claim = served_models.store_of(chosen).claim or chosen.package_claim or ""
        one_node = await cluster_objects.is_for_one_node(session.api, namespace, claim)
        spec = service.ModelServiceSpec(model=served_model)
        plan = service_objects.RunnableService(
            namespace, name, "", spec, chosen, chosen.image or image, one_node
        )
        return inference_service.build_manifest(plan, settings)
    except prerequisites.UnusableStoreError as error:
        raise Refused(str(error)) from error


async def _image(api: client.Client, hub_namespace: str) -> str:
    """Return the image with which the hub runs aggregators. Raises: Refused."""
    container = await kube_api.coordinator_container(api, hub_namespace)
    variables = {variable["name"]: variable.get("value", "") for variable in container.get("env") or ()}
    return variables.get(IMAGE) or str(container["image"])
