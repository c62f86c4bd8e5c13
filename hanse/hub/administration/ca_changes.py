"""Starts the rotation of a hub's CA, or replaces the CA after a leak. The coordinator does the rest."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from datetime import UTC, datetime

from coordinator.operator.enrollment import authority, ca_rotation, ca_secrets
from coordinator.operator.enrollment.ca_rotation import Phase
from coordinator.operator.storage import cluster_objects
from federation.kube import client, errors, object_watch, stores
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub.administration import ca_state


async def rotate(session: Session, namespace: str, *, timeout: float) -> ca_state.Status:
    """Prepare a successor, unless there is one, and wait until the hub has published it.

    Raises: Refused; Failed if the hub has not done so after `timeout` seconds.
    """
    before = await ca_state.status(session, namespace)
    if before.keyring.phase is Phase.REPLACING:
        raise Refused("the hub is replacing its CA; wait until `hanse ca status` shows Stable")
    if before.keyring.phase is not Phase.STABLE:
        session.note("a rotation is under way already, so no other one is started")

    def prepared(secret: client.Object | None, now: datetime) -> ca_rotation.Keyring:
        keyring = before.place.read(secret).keyring
        return ca_rotation.prepare(keyring, authority.successor(keyring.current, now), now)

    await _write(session.api, before.place, prepared)
    if not await _until_over(session.api, before.place, Phase.PREPARED, timeout):
        raise Failed(
            f"the new CA is prepared, but no coordinator has published it after {timeout:g} s; the rotation "
            f"begins when one runs: see `{session.kubectl('-n', namespace, 'get pods')}`"
        )
    return await ca_state.status(session, namespace)


async def replace(session: Session, namespace: str, *, timeout: float) -> ca_state.Status:
    """Make a new CA the only one, and wait until the hub refuses all that the old one has signed.

    It works without the old CA too. Raises: Refused; Failed if the hub has not acted after `timeout` seconds.
    """
    await check_hub(session, namespace)
    place = await ca_state.place_of(session.api, namespace)

    def replaced(secret: client.Object | None, now: datetime) -> ca_rotation.Keyring:
        # With the same name, a certificate that cert-manager issues for the new key counts as its renewal.
        with contextlib.suppress(Refused):
            return ca_rotation.replace(authority.successor(place.read(secret).keyring.current, now), now)
        return ca_rotation.replace(authority.generate(place.trust_domain, now), now)

    await _write(session.api, place, replaced)
    if not await _until_over(session.api, place, Phase.REPLACING, timeout):
        restart = session.kubectl("-n", namespace, f"rollout restart deployment/{kube_api.COORDINATOR}")
        raise Failed(
            f"the new CA is stored, but no coordinator has confirmed it after {timeout:g} s, so the old key "
            f"may still be accepted; run `{restart}`, and then `{session.command('ca', 'status')}`"
        )
    return await ca_state.status(session, namespace)


async def check_hub(session: Session, namespace: str) -> None:
    """Check that there is a hub that can replace its CA. Raises: Refused."""
    if await stores.find(session.api, "Deployment", kube_api.COORDINATOR, namespace) is None:
        raise Refused(f"there is no hub in namespace {namespace} here; choose it with --context")


async def _write(
    api: client.Client,
    place: ca_state.CaLocation,
    change: Callable[[client.Object | None, datetime], ca_rotation.Keyring],
) -> None:
    while True:
        secret = await stores.find(api, *place.secret)
        keyring = change(secret, datetime.now(UTC))
        new_secret = ca_secrets.written(
            secret or cluster_objects.manifest(place.secret), keyring, keeps_copy=not place.rotates_itself
        )
        with contextlib.suppress(errors.Conflict, errors.AlreadyExists):  # the hub has written meanwhile
            await (api.create(new_secret) if secret is None else api.replace(new_secret))
            return


async def _until_over(api: client.Client, place: ca_state.CaLocation, phase: Phase, timeout: float) -> bool:
    """Return whether the hub has ended a phase in time."""
    kind, name, namespace = place.secret
    with contextlib.suppress(TimeoutError):
        async with (
            asyncio.timeout(timeout),
            object_watch.following(api, kind, namespace, fields=f"metadata.name={name}") as changes,
        ):
            async for present in changes:
                if place.read(present.get(name)).keyring.phase is not phase:
                    return True
    return False
