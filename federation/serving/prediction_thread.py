"""Runs a server's predictions one at a time, next to its event loop, and notices one that hangs."""

from __future__ import annotations

import asyncio
import concurrent.futures
import time
from collections.abc import Callable
from typing import Any, TypeVar

from federation.serving import stopping
from federation.serving.protocol import RequestRefused

_Answer = TypeVar("_Answer")


class PredictionThread:
    """Python cannot stop a thread, so only the end of the process removes a predictor that hangs."""

    def __init__(self) -> None:
        self._executor = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="predictions")
        self._awaited: set[asyncio.Future[Any]] = set()
        self._began: float | None = None

    @property
    def is_busy(self) -> bool:
        return self._began is not None

    @property
    def is_hung(self) -> bool:
        began = self._began
        return began is not None and time.monotonic() - began > stopping.LONGEST_PREDICTION_SECONDS

    def check(self) -> None:
        """Raise RequestRefused while a prediction hangs."""
        if self.is_hung:
            raise RequestRefused(
                503,
                f"the model's predictor has not returned for {stopping.LONGEST_PREDICTION_SECONDS:g} s; "
                "restart the server",
            )

    async def run(self, work: Callable[[], _Answer]) -> _Answer:
        """Return the result of the work, when its turn has come. Raises: its errors, RequestRefused."""

        def timed() -> _Answer:
            self._began = time.monotonic()
            try:
                return work()
            finally:
                self._began = None

        answer = asyncio.wrap_future(self._executor.submit(timed))
        self._awaited.add(answer)
        try:
            await asyncio.wait([answer])
            if answer.cancelled():
                raise RequestRefused(503, "the server has stopped before the model had an answer")
            return answer.result()
        finally:
            self._awaited.remove(answer)
            answer.cancel()

    def abandon(self) -> None:
        """Refuse the requests that still wait for their results."""
        for answer in self._awaited:
            answer.cancel()

    def close(self) -> None:
        self._executor.shutdown(wait=False, cancel_futures=True)
