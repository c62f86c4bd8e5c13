"""Lets one environment of an app be built at a time, on a cluster and on a machine.

So no build removes what another has just made. A build that cannot go on ends its turn.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Sequence

from edge_agent.agent.clients import app_environments
from federation.api.statuses import reasons
from federation.system import backoff
from federation.telemetry import logs

_log = logs.get_logger(__name__)

FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS = 2.0, 30.0

Reason = reasons.ClusterReason


class Turns:
    def __init__(self) -> None:
        self._turn = asyncio.Lock()

    async def until_built(
        self, attempt: Callable[[], Awaitable[bool]], report: app_environments.Report
    ) -> None:
        """Repeat an attempt until it returns True."""
        if self._turn.locked():
            report(Reason.FETCHING_PACKAGES, "the packages of another training are fetched first")
        for failures in itertools.count():
            async with self._turn:
                if await attempt():
                    return
            await asyncio.sleep(backoff.seconds(failures, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS))


def report_retry(report: app_environments.Report, reason: str, message: str, log_tail: Sequence[str]) -> None:
    """Report why an attempt has failed, in the words of the program that builds. Its log stays here."""
    if reason == Reason.STORAGE_FULL and log_tail:
        _log.warning("no space for the app's packages", detail=log_tail[-1])
    is_known = reason in (Reason.STORAGE_FULL, Reason.DIGEST_MISMATCH, Reason.PACKAGES_NOT_ALLOWED)
    report(
        Reason(reason) if is_known else Reason.FETCHING_PACKAGES,
        f"{message.rstrip('.')}; the edge tries again",
    )
