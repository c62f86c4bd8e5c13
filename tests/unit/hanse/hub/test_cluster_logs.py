"""`hanse logs` for a training on a hub."""

from __future__ import annotations

from typing import Any

import pytest

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import cluster_logs
from tests.fakes import pod_logs


async def shown(pod_output: dict[str, bytes], tail: int = 0, saved_log: str = "") -> list[str]:
    """What `hanse logs` prints of an aggregator's pods."""
    printed: list[str] = []
    api: Any = pod_logs.Logs(pod_output, saved_log)
    await cluster_logs.read(
        Session().with_api(api), "a/b", tail=tail, follow=False, on_line=lambda _, line: printed.append(line)
    )
    return printed


async def test_a_pod_that_wrote_nothing_is_said_to_have_written_nothing() -> None:
    """`hanse logs` of an aggregator that has just started prints a line, not nothing at all."""
    assert await shown({"x-1": b"a\n\nb", "x-2": b""}) == ["a", "", "b", "(pod x-2 has written nothing yet)"]


async def test_the_last_lines_are_shown_when_the_pod_is_gone() -> None:
    """The hub keeps them after the end of a training."""
    assert await shown({}, saved_log="a\nb\nc\n") == ["a", "b", "c"]
    assert await shown({}, saved_log="a\nb\nc\n", tail=2) == ["b", "c"]
    with pytest.raises(Refused, match="its aggregator has no pod"):
        await shown({})


async def test_logs_are_shown_to_their_end() -> None:
    """This holds for logs of any length, and for any number of requested lines."""
    lines = [f"line {number} {'x' * 100}" for number in range(3000)]
    pod_output = {"x-1": "\n".join(lines).encode()}
    assert await shown(pod_output) == lines
    assert await shown(pod_output, tail=2000) == lines[-2000:]
