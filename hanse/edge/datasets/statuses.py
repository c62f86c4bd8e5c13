"""Waits until an edge's agent confirms an owner's step in the statuses of the datasets."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from federation.kube import client
from hanse.common.session.errors import Failed
from hanse.edge import access

PATIENCE_SECONDS = 90.0
POLL_SECONDS = 0.25


async def wait(
    edge: access.Edge, is_confirmed: Callable[[Sequence[client.Object]], bool], fault: str
) -> None:
    """Return once `is_confirmed` holds for the datasets. Otherwise raise Failed, which says `fault`."""
    deadline = asyncio.get_running_loop().time() + PATIENCE_SECONDS
    while not is_confirmed(await edge.objects(access.DATASET)):
        if asyncio.get_running_loop().time() >= deadline:
            raise Failed(
                f"{fault} within {PATIENCE_SECONDS:g} s; check the agent with `hanse doctor --cluster`"
            )
        await asyncio.sleep(POLL_SECONDS)
