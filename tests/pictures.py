"""Takes the manual's pictures of `hanse ui` again. `make pictures` runs this after a simulation.

python -m tests.pictures [RUN]    # default: the latest simulation below hanse-runs/
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from playwright.async_api import Page, expect

from tests.fakes import browser

ROOT = Path(__file__).resolve().parents[1]
IMAGES = ROOT / "docs/images"
PATIENCE_MILLISECONDS = 300_000


@contextlib.asynccontextmanager
async def page_of(*arguments: str | Path, directory: Path | None = None) -> AsyncIterator[Page]:
    """Run a command of `hanse`, and open the address that it prints."""
    if not (program := browser.program()):
        sys.exit("there is no Chromium; install Debian's package chromium")
    command = await asyncio.create_subprocess_exec(
        *(
            "env",
            "-u",
            "DISPLAY",
            "-u",
            "WAYLAND_DISPLAY",
            Path(sys.executable).with_name("hanse"),
            *arguments,
        ),
        cwd=directory,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        assert command.stdout
        printed = ""
        while not (address := re.search(r"http://127\S+", printed)):
            if not (line := await command.stdout.readline()):
                sys.exit(printed)
            printed += line.decode()
        async with browser.opened(program) as chromium:
            page = await chromium.new_page(viewport={"width": 1360, "height": 900})
            page.set_default_timeout(PATIENCE_MILLISECONDS)
            await page.goto(address[0])
            yield page
    finally:
        if command.returncode is None:
            command.terminate()
        await command.communicate()


async def take_run(run: Path) -> None:
    async with page_of("ui", run, "--no-browser") as page:
        await expect(page.locator("h1")).to_contain_text("completed", timeout=PATIENCE_MILLISECONDS)
        await page.get_by_text("The numbers as a table").wait_for()
        directory = f"{Path.cwd()}/"  # differs on each machine
        await page.get_by_text(directory).evaluate_all(
            "(nodes, path) => nodes.forEach(it => it.textContent = it.textContent.replace(path, ''))",
            directory,
        )
        await page.screenshot(path=IMAGES / "ui.png")


async def take_review(directory: Path) -> None:
    """Take the picture of the owner's tutorial. A simulation with the same policy replaces its lab."""
    study = shutil.copytree(ROOT / "simulations/hospitals", directory / "study")
    tutorial = (ROOT / "docs/edge/first-approval.md").read_text("utf-8")
    (study / "edges/zurich/policy.yaml").write_text(re.findall(r"```yaml\n(.*?)```", tutorial, re.DOTALL)[0])
    training = study / "training.yaml"
    creator = "metadata:\n  annotations: {hanse.dev/creator: administrator}\n"
    training.write_text(training.read_text().replace("metadata:\n", creator, 1))
    options = ("--as-owner", "zurich", "--set", "spec.purpose=Predict heart disease")
    async with page_of("simulate", study, *options, directory=directory) as page:
        await page.set_viewport_size({"width": 1360, "height": 1100})
        await page.get_by_role("link", name="Review").click()
        await page.locator(".listing").wait_for()
        await page.screenshot(path=IMAGES / "review.png")


if __name__ == "__main__":
    runs = [Path(name) for name in sys.argv[1:]] or list(Path("hanse-runs").glob("*/"))
    if not runs:
        sys.exit("there is no simulation below hanse-runs/; run `make simulate` first")
    asyncio.run(take_run(max(runs, key=lambda run: run.stat().st_mtime)))
    with tempfile.TemporaryDirectory() as place:
        asyncio.run(take_review(Path(place)))
