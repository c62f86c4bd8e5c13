"""The pages of `hanse ui` for a hub and for a cluster's edge, in a browser."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import subprocess
import sys
from collections.abc import AsyncIterator

import pytest
from playwright.async_api import Browser, Page, expect

from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import browser, owner_page
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "in-a-browser"
TRAINING = f"{NAMESPACE}/{NAME}"
CHANGE = "REVISION = 2"


@contextlib.asynccontextmanager
async def open_page(chromium: Browser, clusters: Clusters, cluster: str, *words: str) -> AsyncIterator[Page]:
    command = [sys.executable, "-m", "hanse.cli.main", "ui", "--no-browser", *words]
    ui = await asyncio.create_subprocess_exec(
        *command, "--kubeconfig", clusters.lab.kubeconfig(cluster), stdout=subprocess.PIPE
    )
    try:
        assert ui.stdout
        async with owner_page.opened(chromium, (await ui.stdout.readline()).decode().split()[-1]) as page:
            yield page
    finally:
        ui.terminate()
        await ui.communicate()


async def test_an_owner_approves_a_changed_app_and_the_hubs_page_has_its_model(clusters: Clusters) -> None:
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    edge, *others = clusters.edges
    clusters.offer(edge, NAME, rules=[{"name": "asks", "datasets": [NAME], "approval": "Manual"}])
    for other in others:
        clusters.offer(other, NAME)
    await asyncio.to_thread(clusters.train, NAME)
    async with (
        browser.opened(program) as chromium,
        open_page(chromium, clusters, HUB, "-n", NAMESPACE) as hub,
        open_page(chromium, clusters, edge) as owner,
    ):
        await expect(hub.locator("tbody tr", has_text=TRAINING)).to_contain_text("waiting")
        await owner_page.review(owner, TRAINING)
        await expect(owner.locator("main")).to_contain_text("client_app.py")
        await owner_page.confirm(owner, "Approve…", "Approve")
        await hub.get_by_role("link", name=TRAINING, exact=True).click()
        await expect(hub.locator("h1")).to_contain_text("completed")
        await expect(hub.locator(".tiles")).to_contain_text("took part until the end")
        async with hub.expect_download() as started:
            await hub.get_by_role("button", name="Download the model").click()
        model = await asyncio.to_thread((await (await started.value).path()).read_bytes)
        assert hashlib.sha256(model).hexdigest() == clusters.status(NAME)["model"]["sha256"]
        await hub.get_by_role("navigation").get_by_role("link", name="Clusters").click()
        await expect(hub.locator("tbody tr", has_text=edge)).to_contain_text(NAME)

        await asyncio.to_thread(clusters.train, NAME, client_app=f"{federations.CLIENT_APP}{CHANGE}\n")
        await expect(owner.locator("#waiting")).to_contain_text("changed since your approval")
        await owner_page.review(owner, TRAINING)
        await expect(owner.locator(".listing ins")).to_have_text([CHANGE])
        await owner_page.confirm(owner, "Approve…", "Approve")
        await hub.get_by_role("navigation").get_by_role("link", name="Trainings").click()
        await expect(hub.locator("tbody tr", has_text=TRAINING)).to_contain_text("completed")
