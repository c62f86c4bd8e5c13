"""Takes the picture of the report in the tutorial "From a CSV file to a report". `make pictures` runs this.

python -m tests.report_picture [REPORT]    # default: run the tutorial's commands, and take their report
"""

from __future__ import annotations

import asyncio
import sys
import tempfile
from pathlib import Path

from tests.fakes import browser, tutorials

ROOT = Path(__file__).resolve().parents[1]
PICTURE = ROOT / "docs/images/report.png"
WIDTH = 1000


def follow_tutorial(directory: Path) -> Path:
    (directory / "simulations").symlink_to(ROOT / "simulations")
    tutorials.follow("guide/csv-to-report.md", directory)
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
