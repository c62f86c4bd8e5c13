"""Reads a hub's version with the permissions that every team has."""

from __future__ import annotations

import asyncio
import re

from federation.api.owner_rules import images
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.installation import image_tags

WAIT_SECONDS = 8.0


async def read(session: Session, namespace: str) -> str:
    """Return the version in the tag of the coordinator's image. Raises: Refused, Failed, KubernetesError."""
    try:
        async with asyncio.timeout(WAIT_SECONDS):
            request = session.api.get("Deployment", kube_api.COORDINATOR, namespace)
            deployment = await kube_api.absent_is_none(request)
    except TimeoutError:
        raise Failed(f"the cluster did not respond within {WAIT_SECONDS:g} s") from None
    if deployment is None:
        raise Refused(f"this cluster has no hub in namespace {namespace}; choose the hub with --context")
    image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
    version = image_tags.read_version(images.tag_of(image))
    if not re.match(r"\d+\.\d+", version):
        raise Refused(f"the image {image!r} has no version in its tag; `hanse doctor --cluster` asks the pod")
    return version
