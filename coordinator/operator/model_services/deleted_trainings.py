"""Finds the model of a ModelService whose training no longer exists."""

from __future__ import annotations

from coordinator.models import model_store
from coordinator.operator.model_services.planning import served_models
from coordinator.operator.storage import finished_records
from federation.api import service, training
from federation.api.statuses import reasons
from federation.kube import stores


async def trained(
    store: stores.Store, namespace: str, requested: service.ServedModel
) -> served_models.Trained | None:
    """Return what the service's spec or the hub's record says of the training. Raises: KubernetesError."""
    if requested.store is None:
        record = await stores.find(store, *finished_records.key_of(namespace, requested.training))
        resource = None if record is None else finished_records.training_in(record)
        return None if resource is None else served_models.trained(resource)
    uri = f"{model_store.training_url(requested.store, namespace, requested.training)}/{requested.version}"
    credentials = None if requested.credentials is None else requested.credentials.manifest()
    spec = {
        "model": {"endpoint": requested.endpoint, "credentials": credentials},
        "server": {"image": None},
        "client": {"image": None},
        "dataset": None,
        "digest": None,
    }
    model = training.ModelStatus.model_construct(uri=uri, sha256="", round=0)  # its pods check it by its card
    return served_models.Trained(reasons.TrainingPhase.COMPLETED, model, spec)
