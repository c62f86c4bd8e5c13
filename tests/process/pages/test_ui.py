"""`hanse simulate --ui` and `hanse ui` as a person sees them: real processes and a real browser."""

from __future__ import annotations

import asyncio
import json
import re
import signal
from pathlib import Path

import pytest
from playwright.async_api import expect

from tests.fakes import api_server, browser, waiting
from tests.process import federations
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow]

CLIENT_APP = federations.CLIENT_APP.replace(
    "    values = {name",
    "    while not pathlib.Path(folder, f'go-{number}').exists():\n"
    "        time.sleep(0.02)\n"
    "    values = {name",
    1,
)
"""It answers a round when the test has created the file go-ROUND."""

ROUNDS = 4
PATIENCE_MILLISECONDS = 300_000


@pytest.mark.promise("A page shows each round of a training, and which cluster was lost")
@pytest.mark.machine
async def test_a_page_shows_each_round_and_a_killed_cluster(tmp_path: Path, start: Starter) -> None:
    """A simulation opens its page. An edge is killed in round 2. The page shows it, and the others continue.

    Afterwards `hanse ui` shows the same run.
    """
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    config = {"rounds": ROUNDS, "signals": str(tmp_path)}
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": config},
        "clusters": {"minimum": 2},
        "round": {"graceSeconds": 1},
    }
    scenario = federations.SimulationFiles(federations.honest(3), spec, client_app=CLIENT_APP).write(
        tmp_path / "scenario"
    )
    expect.set_options(timeout=PATIENCE_MILLISECONDS)  # a busy machine must not fail the test

    run = start("simulate", scenario, "--ui", "--drill", "edge-3@2")
    await asyncio.to_thread(run.until, lambda: "page: " in run.stderr, "the page's address")
    address = run.stderr.partition("page: ")[2].split()[0]
    async with browser.opened(program) as chromium:
        page = await chromium.new_page()
        await page.goto(address)
        facts, problems = page.locator(".facts"), page.locator("#problems")
        await expect(facts).to_contain_text("round 1 of 4")
        await expect(page.locator(".tiles")).to_contain_text("edge-1, edge-2")
        (tmp_path / "go-1").touch()
        await expect(facts).to_contain_text("round 2 of 4")
        await expect(problems).to_contain_text("edge-3 has lost its connection")
        for number in range(2, ROUNDS):
            (tmp_path / f"go-{number}").touch()
            await expect(facts).to_contain_text(f"round {number + 1} of 4")
        (tmp_path / f"go-{ROUNDS}").touch()

        code = await asyncio.to_thread(run.wait)
        assert code == 0, run.diagnostics()
        await expect(page.locator("#link")).to_contain_text("No connection to hanse ui")

        (results,) = (run.place / "hanse-runs").iterdir()
        ui_process = start("ui", results, "--no-browser", "-o", "json")
        await asyncio.to_thread(ui_process.until, lambda: ui_process.stdout.endswith("\n"), "the address")
        await page.goto(json.loads(ui_process.stdout)["address"])
        await expect(page.locator("h1")).to_contain_text(re.compile("lab/tiny.*completed"))
        await expect(problems).to_contain_text("edge-3")
        await expect(page.locator(".tiles")).to_contain_text(str(results / "model.safetensors"))
        ui_process.signal(signal.SIGINT)
        await waiting.until_async(lambda: ui_process.process.poll() is not None)
        assert ui_process.process.returncode == 0, ui_process.diagnostics()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
async def test_a_signal_ends_a_page_that_follows_a_hub(
    number: signal.Signals, tmp_path: Path, start: Starter
) -> None:
    async with api_server.ApiServer(tmp_path) as hub:
        page = start("ui", "--no-browser", "-v", "--kubeconfig", hub.kubeconfig)
        await asyncio.to_thread(page.until, lambda: "federatedtrainings" in page.stderr, "it asks the hub")
        page.signal(number)
        assert await asyncio.to_thread(page.wait) == 0, page.diagnostics()
    assert "Traceback" not in page.stderr
