"""Reads the metrics of a model service's pods through the API server, with the user's own permissions."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any, Final

import aiohttp

from federation import http_requests
from federation.api import service
from federation.api.statuses import conditions
from federation.kube import client, connection, errors
from hanse.ui import model_services

SECONDS: Final = 5.0
"""How long a pod may take to answer."""
MAXIMUM_BYTES: Final = 4 * 2**20


class Unreadable(Exception):
    """The metrics cannot be read. The text is one sentence."""


async def read(api: client.Client, resource: Mapping[str, Any]) -> model_services.Measured:
    """Return the metrics of a ModelService's pods. Raises: Unreadable."""
    namespace, name = resource["metadata"]["namespace"], resource["metadata"]["name"]
    if resource["spec"].get("tls"):
        raise Unreadable(
            "Its pods show their metrics only to clients with a certificate, such as Prometheus."
        )
    try:
        listing = await api.list("Pod", namespace, labels=f"{service.POD_LABEL}={name}")
        running = [pod["metadata"]["name"] for pod in listing.items if conditions.is_true(pod, "Ready")]
        return model_services.measured(
            await asyncio.gather(*(_metrics_of(api, namespace, pod) for pod in running))
        )
    except http_requests.TooLarge as error:
        raise Unreadable(f"A pod's metrics are not shown: {error}. Prometheus can read them.") from error
    except errors.Forbidden as error:
        raise Unreadable(
            f"You may not read the metrics of its pods. This needs the permissions `list pods` and `get "
            f"pods/proxy` in namespace {namespace}."
        ) from error
    except (errors.KubernetesError, *connection.BROKEN, ValueError) as error:
        raise Unreadable(
            "The API server does not reach its pods, perhaps because of their NetworkPolicy. Prometheus can "
            "read their metrics."
        ) from error


async def _metrics_of(api: client.Client, namespace: str, pod: str) -> str:
    path = f"/api/v1/namespaces/{namespace}/pods/{pod}:{service.POD_PORT}/proxy/metrics"
    timeout = aiohttp.ClientTimeout(total=SECONDS)
    async with api.http.answer(
        "GET", path, action=f"get the metrics of pod {pod}", verb="get", timeout=timeout, patience_seconds=0
    ) as answer:
        return (await http_requests.read(answer, MAXIMUM_BYTES)).decode()
