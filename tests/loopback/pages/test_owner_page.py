"""The owner's page in a real browser, on a real API server with a real agent."""

from __future__ import annotations

import contextlib
import pathlib
import re
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import test_utils, web
from playwright.async_api import Browser, Page, expect

from federation.apps import bundle
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.reviews import approvals
from hanse.ui import server
from tests.fakes import browser, controlplane, kubernetes_edge, owner_page

pytestmark = [pytest.mark.controlplane, pytest.mark.slow]
hub, cluster, agent = kubernetes_edge.hub, kubernetes_edge.cluster, kubernetes_edge.agent
NAME = "cardiology/hospitals"
MARKUP = "<img src=x onerror=alert(1)>"
RBAC = "rbac.authorization.k8s.io"


@pytest.fixture
async def chromium() -> AsyncIterator[Browser]:
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    async with browser.opened(program) as opened:
        yield opened


@contextlib.asynccontextmanager
async def edge_page(chromium: Browser, kubeconfig: pathlib.Path, namespace: str) -> AsyncIterator[Page]:
    async with Session(kubeconfig).connected() as session:
        site = server.Server([])
        site.owner.add_cluster(session, namespace, is_first=True)
        await site.start()
        try:
            async with owner_page.opened(chromium, site.address()) as page:
                yield page
        finally:
            await site.stop()


async def verdicts(cluster: kubernetes_edge.Cluster) -> list[tuple[str, str]]:
    rows = await approvals.decided(access.OnCluster(Session().with_api(cluster.api), cluster.namespace))
    return [(row["result"], row["terms"]["appDigest"]) for row in rows]


async def press_from_another_origin(page: Page) -> None:
    """A page on another port of this machine gets the cookie sent along, and knows the request's id."""
    origin, _, route = page.url.partition("/#")
    target = f"{origin}/api/owner/approve?key=cluster"
    body = f'{{"request": "{route.rpartition(",")[2]}"}}'

    async def empty(_: web.Request) -> web.Response:
        return web.Response(text="<!doctype html>", content_type="text/html")

    site = web.Application()
    site.router.add_get("/", empty)
    async with test_utils.TestServer(site) as other:
        tab = await page.context.new_page()
        await tab.goto(str(other.make_url("/")))
        await tab.evaluate(
            """([url, body]) => Promise.allSettled([
                fetch(url, {method: "POST", body, credentials: "include", mode: "no-cors"}),
                fetch(url, {method: "POST", body, credentials: "include", headers: {"Content-Type": "application/json"}}),
            ])""",  # noqa: E501
            [target, body],
        )
        await tab.close()


@pytest.mark.promise("An approval on the owner's page is of exactly the code that the page has shown")
async def test_an_owner_decides_about_what_the_page_shows(
    cluster: kubernetes_edge.Cluster,
    agent: kubernetes_edge.Agent,
    control_plane: controlplane.ControlPlane,
    chromium: Browser,
    tmp_path: pathlib.Path,
) -> None:
    def ask_with(code: str) -> str:
        (tmp_path / "app" / "client.py").write_text(f"app = None\n{code}\n")
        agent.hub.app = bundle.pack(tmp_path / "app")
        agent.hub.want(agent.hub.assignment(purpose=f"{MARKUP}\u202e", creator="ada"))
        return agent.hub.app.digest

    rules = [{"name": "asks", "approval": "Manual"}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    async with agent.working(), edge_page(chromium, control_plane.kubeconfig, cluster.namespace) as page:
        await expect(page.locator("#waiting")).to_contain_text("Nothing waits")
        await expect(page.locator("#log")).to_contain_text("No gate runs")
        ask_with(f"# {MARKUP}\u200b")
        await owner_page.review(page, NAME)
        await expect(page.locator("#terms")).to_contain_text(f"{MARKUP}\\u202e")
        await expect(page.locator("#answer")).to_contain_text("Raw records can leave this edge")
        await expect(page.locator(".listing")).to_contain_text(f"# {MARKUP}\\u200b")
        await expect(page.locator("main img")).to_have_count(0)
        await press_from_another_origin(page)
        assert await verdicts(cluster) == []

        await page.get_by_role("button", name="Approve…").click()
        second = ask_with("rows = 2")  # while the dialog is open
        await expect(page.locator("#gone")).to_contain_text("has changed while you read it")
        await page.locator("dialog").get_by_role("button", name="Approve").click()
        await expect(page.locator("dialog")).to_contain_text("no longer waits")
        assert await verdicts(cluster) == []
        await page.get_by_role("button", name="Cancel").click()
        await page.get_by_role("link", name="Review the new one").click()
        await expect(page.locator(".listing")).to_contain_text("rows = 2")
        await owner_page.confirm(page, "Approve…", "Approve")
        assert await verdicts(cluster) == [("Approved", second)]

        await cluster.runs(await cluster.pod())
        await expect(page.locator("#running")).to_contain_text(re.compile(f"{NAME} running.*heart-disease"))
        await page.locator("#running").get_by_role("link", name="Read the last approved code").click()
        await expect(page.locator(".listing")).to_contain_text("rows = 2")
        await expect(page.locator(".heading")).to_contain_text(second)
        assert bundle.digest(await owner_page.download(page, "Download it")) == second
        await page.get_by_role("navigation").get_by_role("link", name="Your edge").click()
        await owner_page.confirm(page, f"Stop: {NAME}", "Stop")
        await agent.hub.hear_state("REFUSED", 'Rule "stopped-by-owner" on')
        await owner_page.confirm(page, f"Lift the stop: {NAME}", "Lift")

        third = ask_with("rows = 3")
        await owner_page.review(page, NAME)
        await expect(page.locator(".listing :is(del, ins)")).to_have_text(["rows = 2", "rows = 3"])
        await owner_page.confirm(page, "Reject…", "Reject", "Too many rows.")
        await agent.hub.hear_state("REFUSED", f'has rejected "{NAME}": Too many rows.')
        assert await verdicts(cluster) == [("Approved", second), ("Rejected", third)]
        await (
            page.locator("#decided tr", has_text="approved").get_by_role("link", name="Read the code").click()
        )
        await expect(page.locator(".listing")).to_contain_text("rows = 2")
        await page.goto(page.url.replace(second.partition(":")[2], "0" * 64))
        await expect(page.locator("main")).to_contain_text("no longer has this app")
        await page.get_by_role("link", name="← Your edge").click()
        await page.get_by_role("button", name=f"Withdraw: {NAME}").first.click()
        await page.locator("dialog").get_by_role("button", name="Withdraw").click()
        await agent.hub.hear_state("WAITING", "requires the owner's approval")


@pytest.mark.full
async def test_the_page_names_each_missing_permission(
    cluster: kubernetes_edge.Cluster, control_plane: controlplane.ControlPlane, chromium: Browser
) -> None:
    async def allow(*rules: dict[str, Any]) -> None:
        await cluster.apply("Role", "agent", f"{RBAC}/v1", rules=list(rules))

    terms = {"training": NAME, "dataset": "heart-disease", "appDigest": f"sha256:{'0' * 64}"}
    status = {"requests": [{"terms": terms, "rule": "asks"}]}
    await cluster.api.replace_status("EdgePolicy", "owner", cluster.namespace, status)
    await cluster.api.replace_status("EdgeDataset", "heart", cluster.namespace, {"trainings": ["a/b"]})
    await allow()
    async with edge_page(chromium, control_plane.kubeconfig_for("nobody"), cluster.namespace) as page:
        await expect(page.locator("#problems")).to_contain_text(re.compile("You may not see this edge.*list"))
        await allow({"apiGroups": ["hanse.dev"], "resources": ["*"], "verbs": ["list"]})
        await expect(page.locator("#log")).to_contain_text(
            re.compile("may not read the audit log.*pods/exec")
        )
        await page.get_by_role("button", name="Stop: a/b").click()
        await page.locator("dialog").get_by_role("button", name="Stop").click()
        await expect(page.locator("dialog")).to_contain_text("permission to create edgepolicies")
        await page.get_by_role("button", name="Cancel").click()
        await owner_page.review(page, NAME)
        await expect(page.locator("main")).to_contain_text("You may not read ConfigMaps")
        await expect(page.locator(".decision")).to_contain_text("permission to patch edgepolicies")
        await expect(page.get_by_role("button", name="Approve…")).to_be_disabled()
