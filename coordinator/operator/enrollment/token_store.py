"""Stores join tokens as Secrets in the hub's namespace, for any number of coordinator replicas.

Invariant: if a token is redeemed any number of times, in any number of processes, all successful attempts
have the same cluster and the same key, unless the token is released in between. `certify` succeeds for only
one key, even if the token is released.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from datetime import datetime, timedelta

from coordinator.operator.enrollment import ca_rotation, token_secrets, tokens
from federation.kube import errors, stores
from federation.telemetry import logs
from federation.wire import denials

_log = logs.get_logger(__name__)

KEPT_AFTER_EXPIRY = timedelta(hours=24)
"""How long expired and used tokens are kept, so that their users get the precise reason."""

_Rule = Callable[[tokens.TokenRecord | None], tokens.TokenRecord | denials.Denial | None]
"""Returns what a stored record becomes; None if it stays."""


class TokenStore:
    """A change of a token may raise Denied, also (BUSY) if the API server does not answer."""

    def __init__(self, store: stores.Store, namespace: str) -> None:
        self._store = store
        self._namespace = namespace

    async def redeem(
        self, text: str, cluster: str, key_sha256: str, now: datetime, *, is_stored: bool = True
    ) -> tokens.TokenRecord:
        """Mark a token as used, and return its record. is_stored: False leaves the token as it is."""
        presented = tokens.parse(text)
        if isinstance(presented, denials.Denial):
            raise denials.Denied(presented)
        used = await self._update(
            presented.token_id,
            lambda stored: tokens.redeem(stored, presented, cluster=cluster, key_sha256=key_sha256, now=now),
            is_stored=is_stored,
        )
        assert used is not None  # otherwise there is a denial
        return used

    async def certify(self, used: tokens.TokenRecord) -> None:
        """Confirm this use of a token permanently, before its certificate is sent."""
        await self._update(used.token_id, lambda stored: tokens.certify(stored, used))

    async def release(self, used: tokens.TokenRecord) -> None:
        """Make a token valid again after its join was denied, unless a certificate was sent for it."""
        await self._update(used.token_id, lambda stored: tokens.release(stored, used))

    async def delete_expired(self, now: datetime) -> int:
        """Delete tokens that expired or were used long ago. Return their number. Raises: KubernetesError."""
        removed = 0
        for secret in (await self._store.list("Secret", self._namespace, labels=token_secrets.LABEL)).items:
            record = _record_of(secret)
            if record and now >= min(record.expires_at, record.used_at or now) + KEPT_AFTER_EXPIRY:
                with contextlib.suppress(errors.NotFound, errors.Conflict):
                    await self._store.delete(
                        *stores.key_of(secret), resource_version=stores.version_of(secret)
                    )
                    removed += 1
        return removed

    async def delete_all(self) -> None:
        """Delete the Secret of each join token. Raises: KubernetesError."""
        for secret in (await self._store.list("Secret", self._namespace, labels=token_secrets.LABEL)).items:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*stores.key_of(secret))

    async def holders(self, keyring: ca_rotation.Keyring, now: datetime) -> list[ca_rotation.Holder]:
        """Return the unused tokens that need the old CA of a rotation. Raises: KubernetesError."""
        if keyring.phase is not ca_rotation.Phase.SIGNING or keyring.bridge is None:
            return []
        listing = await self._store.list("Secret", self._namespace, labels=token_secrets.LABEL)
        return [
            ca_rotation.Holder(record.token_id, is_told=False, until=record.expires_at)
            for secret in listing.items
            if (secret["metadata"].get("annotations") or {}).get(token_secrets.CA_HASH) != keyring.pin
            and (record := _record_of(secret))
            and record.used_at is None
            and now < record.expires_at
        ]

    async def _update(
        self, token_id: str, rule: _Rule, *, is_stored: bool = True
    ) -> tokens.TokenRecord | None:
        name = token_secrets.name_of(token_id)
        while True:
            try:
                secret = await stores.find(self._store, "Secret", name, self._namespace)
                stored = None if secret is None else _record_of(secret)
                updated = rule(stored)
                if isinstance(updated, denials.Denial):
                    raise denials.Denied(updated)
                if is_stored and secret is not None and updated is not None and updated != stored:
                    await self._store.replace({**secret, "data": token_secrets.data_of(updated)})
                return updated
            except (errors.Conflict, errors.NotFound):
                continue  # another join has written first, or the token was revoked
            except errors.KubernetesError as error:
                _log.warning("join token not written", token_id=token_id, error=str(error))
                raise denials.Denied(denials.Reason.BUSY, detail="its Kubernetes does not answer") from error


def _record_of(secret: stores.Object) -> tokens.TokenRecord | None:
    try:
        return token_secrets.record_of(secret)
    except token_secrets.InvalidTokenSecret as error:
        _log.warning("join token unusable", error=str(error))
        return None
