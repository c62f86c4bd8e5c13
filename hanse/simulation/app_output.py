"""Shows what a simulated app prints and logs, as it comes: `hanse simulate --logs`."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path

from coordinator.telemetry import app_lines
from hanse.common.display import log_lines, view
from hanse.results import outcomes

POLL_SECONDS = 0.1

READ_BYTES = 1024 * 1024
"""The most bytes of one log at a time. A line that is longer is shown in pieces."""


class AppOutput:
    """Follows the logs of a run's clients and aggregator. A resumed run does not repeat its earlier lines."""

    def __init__(self, run: Path, display: view.View, *, with_routine: bool = False) -> None:
        self._with_routine = with_routine
        self._directory, self._display = run / outcomes.LOGS, display
        self._read_bytes = self._sizes()

    def _sizes(self) -> dict[str, int]:
        with contextlib.suppress(FileNotFoundError), os.scandir(self._directory) as entries:
            logs = [entry for entry in entries if entry.name.endswith((".client.log", "aggregator.log"))]
            return {log.name: log.stat().st_size for log in logs}
        return {}

    def show_new(self, *, is_last: bool = False) -> None:
        """Show the complete lines since the last call. is_last: also those without a line break."""
        for name, size in sorted(self._sizes().items()):
            while (start := self._read_bytes.get(name, 0)) < size:
                with (self._directory / name).open("rb") as log:
                    log.seek(start)
                    content = log.read(READ_BYTES)
                complete = content if is_last else content[: content.rfind(b"\n") + 1]
                if not complete and len(content) < READ_BYTES:
                    break
                self._read_bytes[name] = start + len(complete or content)
                self._show(name.removesuffix(".log"), (complete or content).decode(errors="replace"))

    def _show(self, process: str, text: str) -> None:
        # Of a progress bar, which redraws its line after a carriage return, the last state is shown.
        lines = (line.rstrip("\r").rpartition("\r")[2] for line in text.removesuffix("\n").split("\n"))
        parts = (part for line in lines for part in app_lines.of_app(line, with_routine=self._with_routine))
        if shown := [log_lines.of_app(process, part) for part in parts]:
            with contextlib.suppress(*view.OUTPUT_LOST):
                self._display.note("\n".join(shown))

    @contextlib.asynccontextmanager
    async def following(self) -> AsyncIterator[None]:
        async def follow() -> None:
            while True:
                self.show_new()
                await asyncio.sleep(POLL_SECONDS)

        task = asyncio.create_task(follow())
        try:
            yield
        finally:
            task.cancel()
            self.show_new(is_last=True)
