"""Leader election with a coordination.k8s.io Lease, with the same rules as client-go.

The leader holds the Lease and renews it. If it was not renewed for its duration, another replica takes it
over. A leader that cannot renew in time must stop before another replica may start. Each replica measures the
duration itself, from when it saw the last change, so the clocks of two machines are never compared.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any, NoReturn, TypeVar

import structlog

from federation.kube import errors, stores

_log = structlog.get_logger(__name__)
_T = TypeVar("_T")

JITTER_FACTOR = 1.2
"""Candidates wait between 1 and 2.2 retry periods, so that they do not send requests at the same time."""

RELEASE_SECONDS = 5.0
"""How long a stopping leader tries to release the Lease. If that fails, the others wait until it expires."""


class LeaseLost(Exception):
    """This process is no longer the leader and must stop."""


class RenewalTimeout(LeaseLost):
    """The leader could not renew the Lease in time, and no other leader is known."""


@dataclasses.dataclass(frozen=True, slots=True)
class Timing:
    """The duration of a Lease, how long its holder tries to renew it, and the time between requests.

    Raises: ValueError unless lease > renew > 1.2 times retry. Otherwise there could be two leaders.
    """

    lease_seconds: float = 15.0
    renew_seconds: float = 10.0
    retry_seconds: float = 2.0

    def __post_init__(self) -> None:
        """Check the condition that prevents two leaders."""
        if not self.lease_seconds > self.renew_seconds > JITTER_FACTOR * self.retry_seconds > 0:
            raise ValueError(f"{self}: want lease_seconds > renew_seconds > 1.2 times retry_seconds")


class Elector:
    """One candidate for one Lease."""

    def __init__(
        self,
        leases: stores.Store,
        namespace: str,
        name: str,
        identity: str,
        *,
        now: Callable[[], dt.datetime],
        monotonic: Callable[[], float],
        jitter: Callable[[], float],
        timing: Timing | None = None,
    ) -> None:
        """Take part in the election as `identity`, which must be unique, for example the pod's name.

        now: the wall clock, used only for the times that the Lease shows.
        monotonic: the clock that decides, in seconds; the event loop's.
        jitter: returns a number from 0 to 1.
        """
        self._leases = leases
        self._namespace = namespace
        self._name = name
        self.identity = identity
        self._now = now
        self._monotonic = monotonic
        self._jitter = jitter
        self._timing = timing or Timing()
        self._lease: dict[str, Any] | None = None
        self._seen_at = 0.0
        self._acquired = False
        self._until = 0.0
        self._answered_at: float | None = None

    @property
    def holder(self) -> str:
        """The holder of the Lease when it was last read; empty if it had none."""
        return str((self._lease or {}).get("spec", {}).get("holderIdentity") or "")

    @property
    def is_leader(self) -> bool:
        """Whether this candidate is the leader now. It is not once its time is over, even if no task has
        noticed yet.
        """
        return self._acquired and self._monotonic() < self._until

    def unreachable(self) -> str:
        """Return why this candidate cannot become or remain the leader now; empty if it can.

        A short outage of the API server is not a reason, because no other candidate could become the leader
        either.
        """
        if self._answered_at is None:
            return "the API server has not answered yet"
        silent = self._monotonic() - self._answered_at
        if silent <= self._timing.renew_seconds:
            return ""
        return f"the API server has not answered for {silent:.0f} s"

    async def acquire(self, *, unless_taken: bool = False) -> None:
        """Wait until this candidate is the leader. The API server may be unreachable meanwhile.

        Raises: LeaseLost, with `unless_taken`, once another candidate holds the Lease.
        """
        while True:
            if await self._attempt_within(self._timing.renew_seconds):
                _log.info("leading", lease=self._name, identity=self.identity)
                return
            if unless_taken:
                self._check_not_taken()
            await asyncio.sleep(self._timing.retry_seconds * (1 + JITTER_FACTOR * self._jitter()))

    async def keep(self) -> NoReturn:
        """Renew the Lease until that fails. Raises: LeaseLost; RenewalTimeout."""
        while True:
            await asyncio.sleep(self._timing.retry_seconds)
            if await self._attempt_within(self._until - self._monotonic()):
                continue
            self._check_not_taken()
            if self._monotonic() >= self._until:
                self._acquired = False
                raise RenewalTimeout(
                    f"lease {self._name}: not renewed within {self._timing.renew_seconds:g} s"
                )

    async def release(self) -> None:
        """Release the Lease, so that another candidate need not wait until it expires. Errors are ignored."""
        if not self._acquired or self._lease is None:
            return
        self._acquired = False
        with contextlib.suppress(errors.KubernetesError, TimeoutError):
            async with asyncio.timeout(RELEASE_SECONDS):
                try:
                    await self._write_released()
                except errors.Conflict:  # for example with an own renewal whose response was not awaited
                    self._observe(await self._leases.get("Lease", self._name, self._namespace))
                    if self.holder == self.identity:
                        await self._write_released()

    @contextlib.asynccontextmanager
    async def leading(self, *, unless_taken: bool = False) -> AsyncIterator[asyncio.Task[NoReturn]]:
        """Acquire the Lease and renew it while the body runs. The yielded task raises LeaseLost if it is
        lost.

        The Lease is released at the end of the body, also after an error. unless_taken: see `acquire`.
        """
        await self.acquire(unless_taken=unless_taken)
        keeping = asyncio.create_task(self.keep())
        try:
            yield keeping
        finally:
            keeping.cancel()
            with contextlib.suppress(asyncio.CancelledError, LeaseLost):
                await keeping
            await self.release()

    async def lead(self, work: Callable[[], Awaitable[_T]], *, unless_taken: bool = False) -> _T:
        """Acquire the Lease, run `work`, and release the Lease. Raises: LeaseLost, if `work` was cancelled
        because the Lease was lost.

        unless_taken: see `acquire`.
        """
        async with self.leading(unless_taken=unless_taken) as keeping:
            working = asyncio.ensure_future(work())
            try:
                await asyncio.wait({working, keeping}, return_when=asyncio.FIRST_COMPLETED)
                if not working.done():
                    keeping.result()
            finally:
                working.cancel()
                await asyncio.gather(working, return_exceptions=True)
            return working.result()

    async def _write_released(self) -> None:
        assert self._lease is not None
        # A duration of one second, as in client-go. The holder is empty, so no candidate waits for it.
        released = {**self._lease["spec"], "holderIdentity": "", "leaseDurationSeconds": 1}
        self._observe(await self._leases.replace(self._record(released)))

    def _check_not_taken(self) -> None:
        if self.holder not in ("", self.identity):
            self._acquired = False
            raise LeaseLost(f"lease {self._name}: {self.holder} holds it now")

    async def _attempt_within(self, seconds: float) -> bool:
        """Acquire or renew once. Return whether this candidate is the leader now. A timeout counts as a
        failure.
        """
        began = self._monotonic()
        success = False
        if seconds > 0:
            try:
                async with asyncio.timeout(seconds):
                    success = await self._attempt()
            except TimeoutError:
                _log.warning(
                    "lease not written", lease=self._name, error="the API server did not answer in time"
                )
        if success:
            # The server may count from when the request was sent.
            self._until = began + self._timing.renew_seconds
        return success

    async def _attempt(self) -> bool:
        try:
            if self._acquired and self._lease is not None:
                with contextlib.suppress(errors.Conflict, errors.NotFound):
                    # Only its holder writes a Lease, so there is no need to read it first.
                    self._observe(await self._request(self._leases.replace(self._renewed(self._lease))))
                    self._answered_at = self._monotonic()
                    return True
            leads = await self._read_and_attempt()
            self._answered_at = self._monotonic()
            return leads
        except errors.Conflict as error:  # another candidate was faster; the server did respond
            self._answered_at = self._monotonic()
            _log.info("lease not written", lease=self._name, error=str(error))
            return False
        except errors.KubernetesError as error:
            _log.warning("lease not written", lease=self._name, error=str(error))
            return False

    async def _read_and_attempt(self) -> bool:
        try:
            lease = await self._request(self._leases.get("Lease", self._name, self._namespace))
        except errors.NotFound:
            self._lease = None  # the Lease was deleted; its version must not be used for a new one
            self._observe(await self._request(self._leases.create(self._renewed(None))))
            self._acquired = True
            return True
        if lease != self._lease:
            self._observe(lease)
        duration = float(lease["spec"].get("leaseDurationSeconds") or self._timing.lease_seconds)
        expired = self._monotonic() >= self._seen_at + duration
        if self.holder not in ("", self.identity) and not expired:
            self._acquired = False
            return False
        self._observe(await self._request(self._leases.replace(self._renewed(lease))))
        self._acquired = True
        return True

    async def _request(self, answer: Awaitable[stores.Object]) -> stores.Object:
        """As in client-go, one request that hangs leaves time for another. Raises: TimeoutError."""
        async with asyncio.timeout(max(self._timing.renew_seconds / 2, 1.0)):
            return await answer

    def _observe(self, lease: dict[str, Any]) -> None:
        self._lease = lease
        self._seen_at = self._monotonic()

    def _renewed(self, lease: dict[str, Any] | None) -> dict[str, Any]:
        """Return the Lease as this candidate renews it or takes it over."""
        old: dict[str, Any] = (lease or {}).get("spec") or {}
        moment = _micro_time(self._now())
        mine = old.get("holderIdentity") == self.identity
        transitions = int(old.get("leaseTransitions") or 0)
        return self._record(
            {
                **old,
                "holderIdentity": self.identity,
                "leaseDurationSeconds": max(1, round(self._timing.lease_seconds)),
                "acquireTime": old.get("acquireTime", moment) if mine else moment,
                "renewTime": moment,
                "leaseTransitions": transitions + (0 if mine or lease is None else 1),
            },
            lease,
        )

    def _record(self, spec: Mapping[str, Any], lease: dict[str, Any] | None = None) -> dict[str, Any]:
        base = lease if lease is not None else self._lease
        metadata = (base or {}).get("metadata") or {"name": self._name, "namespace": self._namespace}
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": metadata,
            "spec": dict(spec),
        }


def _micro_time(moment: dt.datetime) -> str:
    return moment.astimezone(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
