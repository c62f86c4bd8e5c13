"""What the browser tests of `hanse ui` share."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from playwright import async_api
from playwright.async_api import expect

from hanse.ui import run_directories, server


@contextlib.asynccontextmanager
async def serving(
    parent: Path, tab: async_api.Page | None = None, port: int = 0
) -> AsyncIterator[server.Server]:
    runs = run_directories.Runs(parent)
    await runs.poll()
    page = server.Server([runs], port=port)
    await page.start()
    try:
        yield page
        if tab is not None:
            await tab.close()  # an open page would report the end of its server as an error
    finally:
        await page.stop()


OVERFLOWING = """() => [...document.querySelectorAll("html, .card, .tile, .heading")]
    .filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => box.innerText.slice(0, 40))"""


async def assert_fits(tab: async_api.Page) -> None:
    """Nothing leaves its card or the window of a phone, a tablet or a desktop, with all details open."""
    for width in (390, 800, 1440):
        await tab.set_viewport_size({"width": width, "height": 900})
        await tab.reload()
        await expect(tab.locator("main .card").first).to_be_visible()
        await tab.locator("details").evaluate_all("(all) => all.forEach((details) => (details.open = true))")
        assert await tab.evaluate(OVERFLOWING) == [], f"{tab.url} at {width} pixels"
        assert await tab.locator("#announced").evaluate("(text) => text.getBoundingClientRect().right") < 0
