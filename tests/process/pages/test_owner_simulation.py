"""`hanse simulate --as-owner`: a newcomer approves a simulated training in a real browser."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import shutil
from pathlib import Path

import pytest
from playwright.async_api import expect

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import simulated_edges
from hanse.edge.reviews import approvals
from tests.fakes import browser, owner_page
from tests.process import federations, running
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow]

CLIENT_APP = federations.CLIENT_APP.replace(
    "    values = {name",
    "    while not pathlib.Path(folder, 'go').exists():\n        time.sleep(0.02)\n    values = {name",
    1,
)
"""It answers when the test has created the file go."""


@pytest.mark.promise("A newcomer tries the owner's page on a simulation, with an approval")
@pytest.mark.machine
async def test_a_simulation_waits_for_its_owner(tmp_path: Path, start: Starter) -> None:
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"signals": str(tmp_path)}}}
    files = federations.SimulationFiles(federations.honest(2), spec, client_app=CLIENT_APP)
    scenario = files.write(tmp_path / "scenario")
    unknown = start("simulate", scenario, "--as-owner", "edge-9")
    assert await asyncio.to_thread(unknown.wait) == 2
    assert "choose one of edge-1, edge-2" in unknown.stderr

    run = start("simulate", scenario, "--as-owner", "edge-2", "--pool")
    await asyncio.to_thread(run.until, lambda: "page: " in run.stderr, "the page's address")
    async with browser.opened(program) as chromium:
        async with owner_page.opened(chromium, run.stderr.partition("page: ")[2].split()[0]) as page:
            await owner_page.review(page, "lab/tiny")
            await expect(page.locator(".listing")).to_contain_text("pathlib.Path(folder, 'go')")
            assert "training round" not in "".join(map(Path.read_text, run.place.glob("*/*/logs/*.log")))
            await owner_page.confirm(page, "Approve…", "Approve")
            await expect(page.locator("#running")).to_contain_text("lab/tiny running")
            await page.locator("#running").get_by_role("link", name="Read the code of lab/tiny").click()
            await expect(page.locator(".listing")).to_contain_text("pathlib.Path(folder, 'go')")
            await page.get_by_role("link", name="← Your edge").click()
            await expect(page.locator("#running")).to_contain_text("lab/tiny running")
            (tmp_path / "go").touch()
            assert await asyncio.to_thread(run.wait) == 0, run.diagnostics()
            await expect(page.locator("#problems")).to_contain_text("shows what was known before")

        (results,) = (run.place / "hanse-runs").glob("[!.]*")
        later = start("ui", results, "--edge", "edge-2", "--no-browser", "-o", "json")
        await asyncio.to_thread(later.until, lambda: later.stdout.endswith("\n"), "the address")
        async with owner_page.opened(chromium, json.loads(later.stdout)["address"]) as page:
            await expect(page.locator("h1")).to_have_text("Your edge edge-2 simulation has ended")
            await expect(page.locator("#running")).to_contain_text("No app runs")
            await expect(page.locator("#left")).to_contain_text("lab/tiny")
            await expect(page.locator("#decided")).to_contain_text(re.compile("approved.*in 30 days"))
            assert b"form one chain" in await owner_page.download(page, "Download the report")

            shutil.rmtree(scenario)  # the run has its own copy of the app
            for card in ("#decided", "#apps"):
                await page.locator(card).get_by_role("link", name="Read the code").click()
                await expect(page.locator(".listing")).to_contain_text("pathlib.Path(folder, 'go')")
                await page.get_by_role("link", name="Trainings").click()
                await page.reload()
                await page.get_by_role("navigation").get_by_role("link", name="Your edge").click()
                await expect(page.locator("h1")).to_contain_text("Your edge edge-2")

            for file in (results / "logs/audit/edge-2").iterdir():
                file.unlink()
            await expect(page.locator(".tiles")).to_contain_text("Missing")
            await expect(page.locator("#left")).to_contain_text("not known, because the audit log is missing")
            assert not re.search("0 B|No message|stopped no reply", await page.inner_text("main"))


async def test_the_review_of_a_corrected_app_shows_the_rejection_in_an_earlier_run(
    tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    (runs := tmp_path / "hanse-runs").mkdir()
    scenario = federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")

    async def rehearse(number: int) -> tuple[running.Run, simulated_edges.Simulated, approvals.Review]:
        earlier = {*runs.iterdir()}
        (place := tmp_path / f"try-{number}").mkdir()
        (place / runs.name).symlink_to(runs)
        run = running.Run(place, "simulate", scenario, "--as-owner", "edge-2")
        request.addfinalizer(run.end)
        await asyncio.to_thread(
            run.until, lambda: "approval of the owner of edge-2" in run.stdout, "the wait"
        )
        edge = simulated_edges.Simulated(Session(), ({*runs.iterdir()} - earlier).pop(), "edge-2")
        while True:
            with contextlib.suppress(Refused):
                (review,) = await approvals.reviews(edge, "lab/tiny")
                if review.app is not None:
                    return run, edge, review
            await asyncio.sleep(0.1)

    run, edge, first = await rehearse(0)
    await approvals.reject(edge, [first], "It reads a name.")
    assert await asyncio.to_thread(run.wait) == 1
    assert "It reads a name." in run.stdout + run.stderr
    assert await edge.app(first.request.terms.app_digest) == first.app

    file = next((scenario / "app").rglob("client_app.py"))
    file.write_text(file.read_text() + "# corrected\n")
    run, edge, second = await rehearse(1)
    assert second.answer().summary[0] == "You have rejected an earlier version: It reads a name."
    assert "+# corrected" in second.difference
    await approvals.approve(edge, [second])
    assert await asyncio.to_thread(run.wait) == 0, run.diagnostics()
