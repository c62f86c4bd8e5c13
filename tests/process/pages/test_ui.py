"""`hanse simulate --ui` and `hanse ui` as a person sees them: real processes and a real browser."""

from __future__ import annotations

import asyncio
import json
import re
import shlex
import signal
from pathlib import Path

import pytest
from playwright.async_api import expect

from tests.fakes import api_server, browser, owner_page, waiting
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


@pytest.mark.machine
async def test_an_interrupted_run_offers_its_model_and_the_command_that_resumes_it(
    tmp_path: Path, start: Starter
) -> None:
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": 2, "signals": str(tmp_path)}}}
    files = federations.SimulationFiles(federations.honest(2), spec, client_app=CLIENT_APP)
    (tmp_path / "go-1").touch()
    run = start("simulate", files.write(tmp_path / "scenario"))
    await asyncio.to_thread(run.until, lambda: "round 1 of 2" in run.stderr + run.stdout, "the first round")
    run.signal(signal.SIGINT)
    assert await asyncio.to_thread(run.wait) == 130, run.diagnostics()

    (results,) = (run.place / "hanse-runs").iterdir()
    same_user = {"XDG_STATE_HOME": str(run.place / "user-state")}
    ui_process = start("ui", results, "--no-browser", "-o", "json", environment=same_user)
    await asyncio.to_thread(ui_process.until, lambda: ui_process.stdout.endswith("\n"), "the address")
    address = json.loads(ui_process.stdout)["address"]
    async with browser.opened(program) as chromium, owner_page.opened(chromium, address) as page:
        await expect(page.locator(".memberships .state")).to_have_text(["interrupted"] * 2)
        async with page.expect_download() as downloading:
            await page.get_by_role("button", name="Download the model").click()
        download = await downloading.value
        assert download.suggested_filename == "tiny-1.safetensors"
        assert (await download.path()).read_bytes() == (results / "model.safetensors").read_bytes()

        (tmp_path / "go-2").touch()
        command = shlex.split(await page.locator("#resume code").inner_text())
        resumed = start(*command[1:], environment=same_user)
        assert await asyncio.to_thread(resumed.wait) == 0, resumed.diagnostics()
        await expect(page.locator("h1")).to_contain_text("completed")
        await expect(page.locator("#resume")).to_have_count(0)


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
