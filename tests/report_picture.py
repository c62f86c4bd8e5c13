"""Takes the picture of the report in the tutorial "From a CSV file to a report". `make pictures` runs this.

python -m tests.report_picture [REPORT]    # default: run the tutorial's commands, and take their report
"""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

from tests.fakes import browser

ROOT = Path(__file__).resolve().parents[1]
PICTURE = ROOT / "docs/images/report.png"
WIDTH = 1000


def follow_tutorial(directory: Path) -> Path:
    page = (ROOT / "docs/guide/csv-to-report.md").read_text("utf-8")
    without_output = re.sub(r"^```.*?^```$", "", page, flags=re.MULTILINE | re.DOTALL)
    commands = textwrap.dedent("".join(re.findall(r"^ {4}.*\n", without_output, re.MULTILINE)))
    (directory / "simulations").symlink_to(ROOT / "simulations")
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    subprocess.run(["bash", "-e", "-c", commands], cwd=directory, env=os.environ | {"PATH": path}, check=True)
    (report,) = directory.glob("hanse-runs/*/report.html")
    return report


async def take_picture(program: str, address: str) -> None:
    async with browser.opened(program) as chromium:
        page = await chromium.new_page(viewport={"width": WIDTH, "height": 1400})
        await page.goto(address)
        box = await page.locator(".matrix").nth(1).bounding_box()
        assert box
        await page.screenshot(
            path=PICTURE, clip={"x": 0, "y": 0, "width": WIDTH, "height": box["y"] + box["height"] + 16}
        )


if __name__ == "__main__":
    if not (chromium_program := browser.program()):
        sys.exit("there is no Chromium; install Debian's package chromium")
    with tempfile.TemporaryDirectory() as place:
        file = Path(sys.argv[1]) if sys.argv[1:] else follow_tutorial(Path(place))
        asyncio.run(take_picture(chromium_program, file.resolve().as_uri()))
