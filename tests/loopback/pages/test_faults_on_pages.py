"""What `hanse ui` says about failures, wrong input and things that are gone, in a real browser."""

from __future__ import annotations

import json
import shutil
import urllib.parse
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from playwright.async_api import Browser, expect

from federation.api.statuses import failure_text
from federation.models import round_history
from hanse.results import outcomes
from hanse.ui import run_directories
from tests.fakes import browser, histories, owner_page
from tests.loopback.pages.browsing import assert_fits, serving

pytestmark = [pytest.mark.slow]

ERROR = "KeyError: 'age'"
TRACEBACK = ['  File "ward/task.py", line 9, in load', '    ages = table["age"]', ERROR]
RAISED = {"reason": "ClientAppFailed", "message": failure_text.message(ERROR, TRACEBACK)}


@pytest.fixture
async def chromium() -> AsyncIterator[Browser]:
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    async with browser.opened(program) as opened:
        yield opened


def write_run(run: Path, failed_rounds: range, zurich: dict[str, Any], **status: Any) -> None:
    """Write a run of four rounds that has ended, in some of which the ClientApp of zurich has raised."""
    members = [{"name": "budapest", "state": "Completed"}, {"name": "zurich", "round": 4, **zurich}]
    histories.status(run, **{"phase": "Completed", **status}, members=members, round={"current": 4})
    for number in range(1, 5):
        failed = round_history.Reply("ClientAppFailed", f"ward/task.py:9: {ERROR}")
        replies = dict.fromkeys(("budapest", "zurich"), round_history.Reply("Reported"))
        replies |= {"zurich": failed} if number in failed_rounds else {}
        phase = round_history.Phase(metrics={"loss": 1 / number}, clusters=replies)
        histories.append(run, [round_history.Round(number, phases={"Train": phase})])
    message = "".join(condition["message"] for condition in status.get("conditions", ()))
    report = {"state": status.get("phase", "Completed"), "message": message}
    (run / outcomes.REPORT_FILE).write_text(json.dumps(report))


def fail_with(reason: str, cause: str, remedy: str, details: str = "") -> dict[str, Any]:
    message = f"{cause}; {remedy}, then run the simulation again.\n{details}".rstrip()
    condition = {"type": "Failed", "status": "True", "reason": reason, "message": message}
    return {"phase": "Failed", "conditions": [condition], "ending": {"cause": cause, "remedy": remedy}}


async def test_each_failure_has_one_card_with_edge_round_error_and_step(
    tmp_path: Path, chromium: Browser
) -> None:
    raised, exited = {"state": "Failed", **RAISED}, "the client ended with exit code 3"
    at_hub = '  File "ward/server.py", line 5, in main\n    check(replies)\n'
    write_run(tmp_path / "tolerated", range(2, 5), raised | {"state": "Completed"})
    write_run(tmp_path / "passed", range(2, 3), {"state": "Completed"})
    for name, error in {"quoted": f"RuntimeError: zurich sent {ERROR}", "after": "ZeroDivisionError"}.items():
        ending = fail_with("ServerAppFailed", "The ServerApp failed", "correct it", at_hub + error)
        write_run(tmp_path / name, range(4, 5), raised, **ending)
    ending = fail_with("QuorumLost", f"Missing: zurich (ClientExited: {exited})", "check these clusters")
    exit_status = {"state": "Failed", "reason": "ClientExited", "message": f"{exited}."}
    write_run(tmp_path / "exited", range(0), exit_status, **ending)
    ending = fail_with("QuorumLost", "No reply came from zurich", "check its link")
    write_run(tmp_path / "lost", range(0), {"state": "Lost"}, **ending)
    cards = {
        "tolerated": ("at zurich in rounds 2 to 4", ERROR, "Fix the app or the data, then run", "failed"),
        "passed": ("at zurich in round 2", ERROR, "fix the app or the data, then run", "completed"),
        "quoted": ("at zurich and at the hub in round 4", ERROR, "Correct it, then run", "failed"),
        "after": ("at zurich in round 4", ERROR, "Correct it, then run", "failed"),
        "exited": ("at zurich in round 4", exited, "Check these clusters, then run", "failed"),
        "lost": ("failed in round 4", "No reply came from zurich", "Check its link, then run", "lost"),
    }
    histories.end(tmp_path / "healthy", 4)
    async with serving(tmp_path) as site, owner_page.opened(chromium, site.address()) as page:
        flagged = page.locator("tbody tr", has_text="failures at 1 edge")
        await expect(flagged.locator("th .why")).to_have_text(["passed", "tolerated"])
        for name, (place, error, step, state) in cards.items():
            await page.goto(site.address(run_directories.key_of(tmp_path / name)))
            await expect(page.locator(".failure")).to_have_count(1)
            card, everything = await page.inner_text(".failure"), await page.inner_text("main")
            for part in (place, error, step):
                assert (part in card, everything.count(part)) == (True, 1), f"{name}: {part}"
            assert await page.locator(".memberships .state").all_text_contents() == ["completed", state]
            assert ("the ServerApp failed too" in card) == (name == "after")
        await assert_fits(page)


async def test_the_filter_reads_conditions_as_the_terminal_does(tmp_path: Path, chromium: Browser) -> None:
    for name, phase, accuracy in (
        ("a", "Completed", "0.7"),
        ("b", "Failed", "0.8004"),
        ("c", "Failed", "0.9"),
    ):
        metrics = [{"round": 1, "phase": "Evaluate", "values": {"accuracy": accuracy}}]
        histories.status(tmp_path / name, phase=phase, metrics=metrics)
        entries = [{"round": 1, "phase": "Evaluate", "values": {"accuracy": float(accuracy)}}]
        (tmp_path / name / outcomes.REPORT_FILE).write_text(json.dumps({"state": phase, "metrics": entries}))
    async with serving(tmp_path) as site, owner_page.opened(chromium, site.address()) as page:
        for text, names in {
            "state=completed": "a",
            "accuracy > 0.77": "bc",
            "accuracy=0.800": "b",
            "phase=Failed dataset~heart accuracy<": "bc",
            "spec.dataset=heart-disease tag!=paper": "abc",
        }.items():
            await page.get_by_role("searchbox").fill(text)
            await expect(page.locator("tbody th .why")).to_have_text(list(names))
        for text, problem in {
            "accuracy>0,77": "accuracy>0,77: '0,77' is not a number such as 0.8",
            "acuracy>0.7": "acuracy: no run has such a metric or setting; did you mean accuracy?",
            "accuracy=>0.7": "accuracy=>0.7: write a comparison such as auc>0.8",
        }.items():
            await page.get_by_role("searchbox").fill(text)
            await expect(page.locator("main").get_by_role("status")).to_contain_text(problem)
            await expect(page.locator("tbody tr")).to_have_count(0)


async def test_the_skip_link_stays_on_its_page_and_figures_are_rounded_once(
    tmp_path: Path, chromium: Browser
) -> None:
    histories.swept(tmp_path / "run", (0.9, 0.5984999, 0.5994999))
    async with serving(tmp_path) as site:
        address = site.address(run_directories.key_of(tmp_path / "run"))
        async with owner_page.opened(chromium, address) as page:
            await page.get_by_text("The numbers as a table").click()
            await expect(page.locator("#numbers td")).to_have_text(["0.900", "0.598", "0.599"])
            before = page.url
            await page.get_by_role("link", name="Skip to the content").press("Enter")
            await expect(page.locator("main")).to_be_focused()
            assert page.url == before
            await expect(page.locator(".tile .big").first).to_have_text("0.599")


async def test_a_comparison_outlives_a_deleted_run_and_a_cut_link(tmp_path: Path, chromium: Browser) -> None:
    for name in ("first", "second", "third"):
        histories.swept(tmp_path / name, (0.9, 0.5))
    keys = [run_directories.key_of(tmp_path / name) for name in ("first", "second", "third")]
    async with serving(tmp_path) as site, owner_page.opened(chromium, site.address(*keys)) as page:
        titles = page.locator(".differences thead a")
        await expect(titles).to_have_text(["first", "second", "third"])
        shutil.rmtree(tmp_path / "second")
        await expect(titles).to_have_text(["first", "third"])
        await expect(page.locator("#missing")).to_contain_text("second")

        await page.goto(page.url.removesuffix("Fthird"))
        await expect(titles).to_have_text(["first"])
        for route in ("training/run%3A%2", "compare/", "training/"):
            await page.goto(f"{page.url.partition('#')[0]}#/{route}")
            await expect(page.locator("main")).to_contain_text("the link is incomplete")
            await page.get_by_role("link", name="All trainings").click()
            await expect(page.locator("h1")).to_have_text("Trainings")


async def test_a_restarted_server_asks_for_its_new_address(tmp_path: Path, chromium: Browser) -> None:
    histories.end(tmp_path / "run", 3)
    page = await (await chromium.new_context()).new_page()
    expect.set_options(timeout=owner_page.PATIENCE_MILLISECONDS)
    async with serving(tmp_path) as first:
        await page.goto(address := first.address())
        await expect(page.locator("tbody tr")).to_have_count(1)
    await expect(page.locator("#link")).to_contain_text("If you have restarted it, open the new address")
    async with serving(tmp_path, port=urllib.parse.urlsplit(address).port or 0) as second:
        await expect(page.locator("#link")).to_contain_text("no longer valid. Open the new address")
        await (await page.context.new_page()).goto(second.address())
        await page.bring_to_front()
        await expect(page.locator("#link")).to_be_empty()
