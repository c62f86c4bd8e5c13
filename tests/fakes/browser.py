"""A real Chromium for the tests of `hanse ui`: Debian's package, driven by playwright."""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from playwright import async_api

from tools import debian

PROGRAMS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
"""The first is Chromium without the browser's own windows, which take half the CPU time of a test."""
FLAGS = (
    "--no-sandbox",  # tests run as root
    "--disable-dev-shm-usage",
    # playwright's own flags still let the browser look for updates and resolve names
    "--component-updater=url-source=http://127.0.0.1:1/",
    "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1",
)


def program() -> str:
    """Return the browser's path. If it is missing, root installs it once. Empty if it cannot be had."""
    with Path(tempfile.gettempdir(), "hanse-chromium.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test workers ask at the same time
        if not (path := _installed_program()) and os.geteuid() == 0 and shutil.which("apt-get"):
            _install()
            path = _installed_program()
    return path


def _installed_program() -> str:
    return next((path for name in PROGRAMS if (path := shutil.which(name))), "")


def _install() -> None:
    debian.apt_get("update")
    debian.apt_get("install", "-y", "--no-install-recommends", PROGRAMS[0], "fonts-dejavu-core")


@contextlib.asynccontextmanager
async def opened(executable: str) -> AsyncIterator[async_api.Browser]:
    """Start the browser, and end it afterwards."""
    async with async_api.async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=executable, args=list(FLAGS))
        try:
            yield browser
        finally:
            await browser.close()
