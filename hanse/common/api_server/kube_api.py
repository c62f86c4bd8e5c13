"""Additions to the Kubernetes client: names, absent objects, and sentences for its errors."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Awaitable
from typing import TYPE_CHECKING, TypeVar

from federation.api import meta
from federation.api.user_errors import Refused
from federation.kube import errors

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from federation.kube import client

_T = TypeVar("_T")

HUB_NAMESPACE = "hanse-system"
EDGE_NAMESPACE = "hanse"
COORDINATOR = "hanse-coordinator"
DOOR = "hanse-door"
CA_SECRET = "hanse-ca"  # noqa: S105  # a name


def sentence(error: errors.KubernetesError) -> str:
    """Return one sentence for an error of the API server, with the next step."""
    text = " ".join(str(error).split())
    if isinstance(error, errors.Unreachable):
        return f"{text}; check the address with `kubectl cluster-info`, or choose another --context"
    if isinstance(error, errors.UnknownKind):
        return (
            f"this cluster knows no {_kind_of(text)} of {meta.GROUP}; choose the hub with --context, or "
            "install one there with `hanse install`"
        )
    if isinstance(error, errors.Forbidden) and error.status == 403:
        namespace = "choose your namespace with -n, or " if 'in the namespace "default"' in text else ""
        from hanse.common.api_server import roles  # it imports yaml

        needed = roles.lacking(text, HUB_NAMESPACE, EDGE_NAMESPACE) or "this permission"
        return f"{text}; {namespace}ask the cluster's administrator for {needed}"
    return text


def _kind_of(text: str) -> str:
    match = re.match(r"\w+ (\w+)", text)
    return match[1] if match else "such resource"


async def absent_is_none(answer: Awaitable[_T]) -> _T | None:
    """Await a get request. Return None if the object does not exist; a missing kind is still an error."""
    try:
        return await answer
    except errors.UnknownKind:
        raise
    except errors.NotFound:
        return None


async def existed(answer: Awaitable[object]) -> bool:
    """Await a deletion or a patch. Return False if the object does not exist."""
    with contextlib.suppress(errors.NotFound):
        await answer
        return True
    return False


def namespaced(text: str) -> tuple[str, str]:
    """Return namespace and name of NAMESPACE/NAME. Raises: Refused."""
    namespace, slash, name = text.partition("/")
    label_pattern = re.compile(meta.LABEL_PATTERN)
    if not slash or not label_pattern.match(namespace) or not label_pattern.match(name):
        raise Refused(f"{text[:80]!r}: want NAMESPACE/NAME, such as cardiology/hospitals")
    return namespace, name


async def coordinator_container(api: client.Client, hub_namespace: str) -> client.Object:
    """Return the container that names the hub's images. Raises: Refused."""
    deployment = await absent_is_none(api.get("Deployment", COORDINATOR, hub_namespace))
    if deployment is None:
        raise Refused(
            f"there is no Deployment {COORDINATOR} in {hub_namespace}, which says what image to use; pass "
            "the hub's namespace with --hub-namespace"
        )
    return dict(deployment["spec"]["template"]["spec"]["containers"][0])


def door_inside(namespace: str = HUB_NAMESPACE) -> str:
    """Return HOST:PORT at which pods of a hub's own cluster reach it."""
    return f"{DOOR}.{namespace}.svc:443"
