"""What an owner does on the page of an edge, for tests with a real browser."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator

from playwright.async_api import Browser, Page, expect

PATIENCE_MILLISECONDS = int(os.environ.get("HANSE_TEST_PATIENCE", 300_000))
"""A busy machine must not fail a test."""


@contextlib.asynccontextmanager
async def opened(chromium: Browser, address: str) -> AsyncIterator[Page]:
    """Yield a tab in which an error of a script fails the test. A failing test prints the page."""
    expect.set_options(timeout=PATIENCE_MILLISECONDS)
    errors: list[str] = []
    page = await (await chromium.new_context(viewport={"width": 1280, "height": 900})).new_page()
    page.set_default_timeout(PATIENCE_MILLISECONDS)
    page.on("pageerror", lambda error: errors.append(str(error)))
    await page.goto(address)
    try:
        yield page
    finally:
        print(await page.locator("body").inner_text(), errors, flush=True)
    await page.close()
    assert errors == []


async def review(page: Page, training: str) -> None:
    await page.get_by_role("link", name=f"Review {training}").click()
    await expect(page.locator("#terms")).to_be_visible()


async def confirm(page: Page, button: str, answer: str, reason: str = "") -> None:
    """Press a button, and then the answer in its dialog."""
    await page.get_by_role("button", name=button, exact=True).click()
    if reason:
        await page.get_by_label("Reason").fill(reason)
    await page.locator("dialog").get_by_role("button", name=answer, exact=True).click()
    await expect(page.locator("dialog")).to_have_count(0)


async def download(page: Page, link: str) -> bytes:
    async with page.expect_download() as started:
        await page.get_by_role("link", name=link).click()
    return await asyncio.to_thread((await (await started.value).path()).read_bytes)
