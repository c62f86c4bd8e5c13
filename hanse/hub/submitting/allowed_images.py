"""Finds out before a training is applied whether the hub will refuse its aggregator's image."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from federation.kube.errors import KubernetesError
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session


async def warnings(session: Session, specs: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return a sentence for each image that the hub's settings do not allow.

    If these settings cannot be read, the sentence says that. The training's status has the hub's answer.
    """
    servers = [spec.get("server") or {} for spec in specs]
    if not (images := sorted({server["image"] for server in servers if server.get("image")})):
        return []
    from coordinator.operator import config  # other trainings do not wait for the hub's modules
    from coordinator.operator.planning import prerequisites
    from hanse.hub import hub_settings

    try:
        deployment = await session.api.get("Deployment", kube_api.COORDINATOR, kube_api.HUB_NAMESPACE)
        container = deployment["spec"]["template"]["spec"]["containers"][0]
        variables = {variable["name"]: variable.get("value", "") for variable in container.get("env", ())}
        hub_config = await hub_settings.read(session.api, kube_api.HUB_NAMESPACE)
        settings = config.KubernetesConfig.model_validate(hub_config["kubernetes"]).completed(variables, "")
    except (KubernetesError, Refused, LookupError, TypeError, ValueError):
        return [
            f"not checked: whether the hub allows {', '.join(images)}, because its settings cannot be read; "
            "the role hanse-clusters-view allows that"
        ]
    allowed = prerequisites.ServerImages(settings.aggregator_image, settings.aggregator_images)
    why = allowed.why_not("Aggregators", "spec.server.image")
    return [f"the hub will refuse {image}. {why}" for image in images if not allowed.allows(image)]
