"""Describes a model service as an InferenceService, for clusters where KServe runs all models. Pure.

The pods are those of a ModelService. KServe makes the Deployment, the Service and the autoscaler.
"""

from __future__ import annotations

from typing import Any

from coordinator.operator.model_services import service_objects

CONTAINER = "kserve-container"
"""The name that KServe wants for the container that answers."""


def build_manifest(
    plan: service_objects.RunnableService, settings: service_objects.ServiceSettings
) -> dict[str, Any]:
    """Return the manifest. Raises: model_stores.UnusableStoreError."""
    (deployment,) = (
        manifest for manifest in service_objects.build(plan, settings) if manifest["kind"] == "Deployment"
    )
    template = deployment["spec"]["template"]
    pod = {key: value for key, value in template["spec"].items() if key != "restartPolicy"}
    main, *sidecars = pod["containers"]
    labels = settings.platform.environment.defaults.labels
    replicas = plan.spec.replicas
    return {
        "apiVersion": "serving.kserve.io/v1beta1",
        "kind": "InferenceService",
        "metadata": {
            "name": plan.name,
            "namespace": plan.namespace,
            "annotations": {
                # KServe 0.16 renamed this mode to Standard, and still accepts the old name.
                "serving.kserve.io/deploymentMode": "RawDeployment",
                "serving.kserve.io/autoscalerClass": "hpa",
            },
        },
        "spec": {
            "predictor": {
                "minReplicas": replicas.minimum,
                "maxReplicas": replicas.maximum or replicas.minimum,
                "scaleMetric": "cpu",
                "scaleTarget": replicas.cpu_utilization,
                "deploymentStrategy": deployment["spec"]["strategy"],
                **({"labels": dict(labels)} if labels else {}),
                "annotations": template["metadata"]["annotations"],
                **pod,
                "containers": [{**main, "name": CONTAINER}, *sidecars],
            }
        },
    }
