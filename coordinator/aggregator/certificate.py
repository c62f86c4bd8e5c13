"""Keeps the aggregator's certificate valid."""

from __future__ import annotations

import asyncio
import datetime as dt
import random
from collections.abc import Callable

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import coordinator_link, hosts
from federation.system import tasks
from federation.telemetry import logs
from federation.trust import credentials, directory, following, rotation

import grpc.aio  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)

log = logs.get_logger(__name__)

_CREDENTIAL = "aggregator"
FIRST_RENEWAL_ATTEMPTS, FIRST_RENEWAL_DELAY_SECONDS = 30, 2.0


class Certificate:
    """The credentials that the aggregator shows to clients and to the coordinator."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        aggregator_host: hosts.Host,
        rng: random.Random,
        on_renewal: Callable[[], None],
    ) -> None:
        self._config, self._host, self._rng, self._on_renewal = config, aggregator_host, rng, on_renewal
        self.credentials = credentials.CredentialDirectory(config.credential_directory)
        self.follower = following.Follower()

    def announce_bundle(self) -> None:
        """Note which CAs the aggregator trusts, for its next report."""
        self.follower.hold(_CREDENTIAL, self.credentials.bundle_sha256())

    async def keep_renewing(self) -> None:
        """Renew the aggregator's certificate at two thirds of its lifetime, and when the hub's CAs change.
        Open streams continue.
        """
        failures, answered = 0, ""
        while True:
            summary, now, jitter = self.credentials.summary(), dt.datetime.now(dt.UTC), self._rng.random()
            if failures:
                again = rotation.retry_at(now, summary.not_after, failures=failures, jitter=jitter)
                due = again or now + rotation.LONGEST_RETRY
            else:
                due = rotation.renew_at(summary.not_before, summary.not_after, jitter=jitter)
            await asyncio.sleep(1.0)
            await tasks.together(
                tasks.sleep_until(due, lambda: dt.datetime.now(dt.UTC)),
                self.follower.until_outdated(_CREDENTIAL, answered),
            )
            answered = self.follower.announced
            failures = 0 if await self._try_renewal() else failures + 1

    async def certify_guest_key(self) -> bool:
        """Replace the first key, which the hub knows and gates would refuse. Return whether it worked."""
        for _ in range(FIRST_RENEWAL_ATTEMPTS):
            if await self._try_renewal():
                return True
            await asyncio.sleep(FIRST_RENEWAL_DELAY_SECONDS)
        return False

    async def _try_renewal(self) -> bool:
        config, key = self._config, self._host.key
        try:
            await coordinator_link.renew(self.credentials, config.hub_address, config.hub_server_name, key)
            self.announce_bundle()
            self._on_renewal()
        except (grpc.aio.AioRpcError, OSError, directory.CredentialsUnusable) as error:
            log.warning("certificate not renewed", error=str(error))
            return False
        return True
