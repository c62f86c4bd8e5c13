"""Follows "Tutorial: approve an app" on a lab: its commands in a shell, its clicks in a browser."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from tests.cluster import engine, labs, manual
from tests.fakes import browser, owner_page

pytestmark = pytest.mark.full

PAGE = "edge/first-approval.md"
TEXT = (manual.ROOT / "docs" / PAGE).read_text("utf-8")
TRAINING = "cardiology/hospitals"


def fenced(language: str) -> list[str]:
    blocks = re.findall(r"^```(\w*)\n(.*?)^```$", TEXT, re.MULTILINE | re.DOTALL)
    return [content for named, content in blocks if named == language]


def comparable(text: str) -> list[str]:
    """Return the lines without what differs between runs."""
    return [" ".join(line.split()) for line in re.sub(r"sha256:\S+|\d+", "N", text).splitlines()]


@dataclasses.dataclass
class Owner:
    """printed: all that the owner's commands have printed."""

    shell: manual.Shell
    printed: str = ""

    def type(self, commands: str) -> str:
        printed = self.shell.type(f"exec 2>&1\n{commands}")
        print(f"$ {commands}\n{printed}", flush=True)
        self.printed += printed
        return printed

    async def types(self, commands: str) -> str:
        return await asyncio.to_thread(self.type, commands)


def until_it_waits(owner: Owner) -> None:
    """Steps 1 to 4."""
    _, lab_up = manual.blocks("operate/first-hub.md", "1. Start the clusters")
    (install,) = manual.blocks("operate/first-hub.md", "2. Install the hub")
    hub = dataclasses.replace(owner.shell)
    printed = hub.type(f"{lab_up}\n{install}")
    (line,) = re.findall(r"^hanse join .* --name zurich .*$", printed, re.MULTILINE)
    (join,) = manual.blocks(PAGE, "1. Join")
    (documented,) = re.findall(r"^hanse join .*$", join, re.MULTILINE)
    assert manual.without_secrets(line) == manual.without_secrets(documented)
    owner.type(join.replace(documented, line))
    owner.type(*manual.blocks(PAGE, "2. Offer a dataset"))
    (owner.shell.directory / "policy.yaml").write_text(*fenced("yaml"))
    owner.type(*manual.blocks(PAGE, "3. Decide what may run and leave"))
    start, listing = manual.blocks(PAGE, "4. Submit a training")
    owner.type(start)
    labs.wait_for(lambda: TRAINING in owner.type(listing), "the training that waits", every=2)


async def approve_and_stop(owner: Owner, page: Page) -> None:
    await expect(page.locator("h1")).to_contain_text(re.compile("Your edge zurich connected"))
    await expect(page.locator("#rules")).to_contain_text("Each waits for your approval.")
    await owner_page.review(page, TRAINING)
    await expect(page.locator("#terms")).to_contain_text("Predict heart disease")
    await expect(page.locator("#leaves")).to_contain_text("up to 248 bytes")
    await expect(page.locator(".listing")).to_contain_text("def train(message: Message, context: Context)")
    await owner_page.confirm(page, "Approve…", "Approve")
    await expect(page.locator("#running")).to_contain_text(re.compile(f"{TRAINING} running.*heart-disease"))
    await expect(page.locator("#left")).to_contain_text(TRAINING)

    await owner_page.confirm(page, f"Stop: {TRAINING}", "Stop")
    await expect(page.locator("#running")).to_contain_text("No app runs beside your data.")
    describe = "kubectl --kubeconfig $HUB -n cardiology get ft hospitals -o json"
    await asyncio.to_thread(
        labs.wait_for,
        lambda: "stopped-by-owner" in owner.shell.type(describe),
        "the stop in the status",
        every=1,
    )
    await owner_page.confirm(page, f"Lift the stop: {TRAINING}", "Lift")
    await expect(page.locator("#running")).not_to_contain_text("stopped")


async def approve_a_changed_app(owner: Owner, page: Page) -> None:
    client_app = owner.shell.directory / "study/app/heart/client_app.py"
    (line,) = fenced("python")
    client_app.write_text(client_app.read_text().replace("    arrays =", f"{line}    arrays ="))
    await owner.types(*manual.blocks(PAGE, "6. See what happens when the app changes"))
    await expect(page.locator("#waiting")).to_contain_text("changed since your approval")
    await owner_page.review(page, TRAINING)
    await expect(page.locator(".listing ins")).to_have_text([line.strip()])
    await owner_page.confirm(page, "Approve…", "Approve")
    await expect(page.locator("#stopped")).to_contain_text(re.compile("WrongShape.*another shape.*bias"))
    await expect(page.locator("#log")).to_contain_text("are signed and form one chain")


def feed_a_siem(owner: Owner) -> None:
    """What the page about the audit log says of archives, standard output and metrics, with a real gate."""
    (log,) = json.loads(owner.shell.type("hanse audit verify -o json"))["logs"]
    (owner.shell.directory / "key.pub").write_text(log["publicKey"])
    follow = f"hanse audit show -o json --follow --after {log['lastLine'] - 1}"
    with owner.shell.typing(follow, subprocess.PIPE) as follower:
        assert follower.stdout
        # It outlasts a restart of the gate only after its first answer.
        assert json.loads(follower.stdout.readline())["metadata"]["sequence"] == log["lastLine"]
        settings = json.loads(owner.shell.type("kubectl -n hanse get configmap hanse-agent -o json"))
        config = json.loads(settings["data"]["config.json"])
        config["kubernetes"] |= {"audit_to_stdout": True, "metrics_port": 9090}
        change = shlex.quote(json.dumps({"data": {"config.json": json.dumps(config)}}))
        owner.type(
            f"hanse trainings delete {TRAINING} --kubeconfig $HUB --yes\n"
            f"kubectl -n hanse patch configmap hanse-agent -p {change}\n"
            "kubectl -n hanse rollout restart deployment/hanse-agent\n"
            "kubectl -n hanse rollout status deployment/hanse-agent\n"
            "hanse apply study --kubeconfig $HUB --no-watch --set spec.clusters.minimum=1"
        )
        line = follower.stdout.readline()
    assert json.loads(line)["metadata"]["sequence"] == log["lastLine"] + 1
    (owner.shell.directory / "piece.jsonl").write_text(line)
    assert "are intact" in owner.type(f"hanse audit verify piece.jsonl --key key.pub --after {log['head']}")
    agent = "-n hanse deployment/hanse-agent"
    labs.wait_for(
        lambda: line in owner.shell.type(f"kubectl logs {agent} -c gate"), "the gate's line", every=1
    )
    scrape = "import urllib.request as r; print(r.urlopen('http://localhost:9090/metrics').read().decode())"
    labs.wait_for(
        lambda: re.search(
            r"^hanse_\w*approval\S* 1",
            owner.shell.type(f'kubectl exec {agent} -c agent -- python3 -c "{scrape}"'),
            re.MULTILINE,
        ),
        "the metric of the training that waits",
        every=2,
    )


@pytest.fixture
def shell(with_docker: manual.Shell, docker: engine.Engine, empty_clusters: object) -> Iterator[manual.Shell]:
    """The browser must be in the network of `hanse ui`, from which it cannot be installed."""
    if not browser.program():
        pytest.skip("there is no Chromium; install Debian's package chromium")
    with docker.entered():
        yield with_docker


@pytest.mark.promise("A new owner joins, reads and approves code in a browser, and proves what has left")
async def test_the_tutorial_works_as_written(shell: manual.Shell, tmp_path: Path) -> None:
    owner, program = Owner(shell), browser.program()
    try:
        await asyncio.to_thread(until_it_waits, owner)
        (command,) = manual.blocks(PAGE, "5. Read the code, and approve it")
        with shell.typing(f"{command} --no-browser", subprocess.PIPE) as ui:
            assert ui.stdout
            address = (await asyncio.to_thread(ui.stdout.readline)).split()[-1]
            async with browser.opened(program) as chromium, owner_page.opened(chromium, address) as page:
                await approve_and_stop(owner, page)
                await approve_a_changed_app(owner, page)
                downloaded = await owner_page.download(page, "Download the report")
        await owner.types(*manual.blocks(PAGE, "7. Prove what has happened"))
    finally:
        owner.type(
            "kubectl -n hanse get pods,events; kubectl -n hanse logs deploy/hanse-agent --tail 40 || true"
        )

    assert {"ApprovalNeeded", "ReplyStopped"} <= set(owner.printed.split()), "the edge has Events"
    for report in (downloaded.decode(), (tmp_path / "audit-report.html").read_text("utf-8")):
        for text in (
            "Predict heart disease",
            "after-review",
            "by kubernetes-admin at",
            "WrongShape",
            "form one chain",
        ):
            assert text in report
    documented = comparable("".join(fenced("")))
    assert [line for line in documented if line not in comparable(owner.printed)] == []
    print("the tutorial works as written", flush=True)
    await asyncio.to_thread(feed_a_siem, owner)
