"""The owner's webhook gets each notice once, as plain text. The receiver is a real HTTP server."""

import datetime as dt
import pathlib
from collections.abc import AsyncIterator
from typing import Any

import pytest
import structlog
from aiohttp import web

from edge_agent.agent.owner import owner_webhook
from edge_agent.audit import writer
from federation.api import dataset
from federation.api.owner_rules import approvals, dataset_privacy
from federation.audit import events


class Chat:
    """An edge with a webhook, and the chat that receives its messages."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.received: list[dict[str, Any]] = []
        self.status = 200
        self.now = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
        self.facts = owner_webhook.Facts({}, (), {})
        self.webhook = owner_webhook.Webhook(
            "zurich",
            directory,
            lambda: self.facts,
            lambda: owner_webhook.url_in_file(directory),
            lambda: self.now,
        )

    async def answer(self, request: web.Request) -> web.Response:
        if self.status == 200:
            self.received.append(await request.json())
        return web.Response(status=self.status)

    async def after(self, pause: dt.timedelta = owner_webhook.PAUSE) -> list[str]:
        """Return the notices that arrive after this time."""
        self.now += pause
        self.received.clear()
        await self.webhook.update()
        return [line for message in self.received for line in message["text"].splitlines()[1:]]


@pytest.fixture
async def chat(tmp_path: pathlib.Path) -> AsyncIterator[Chat]:
    chat, application = Chat(tmp_path), web.Application()
    application.router.add_post("/hooks/s3cret", chat.answer)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    (tmp_path / owner_webhook.SECRET).write_text(
        f"http://127.0.0.1:{runner.addresses[0][1]}/hooks/s3cret\r\n"
    )
    yield chat
    await runner.cleanup()


def waiting(*trainings: str) -> owner_webhook.Facts:
    terms = [approvals.Terms(training=training, dataset="heart") for training in trainings]
    return owner_webhook.Facts(
        {"owner": [approvals.ApprovalRequest(terms=t, rule="r") for t in terms]}, (), {}
    )


@pytest.mark.promise("An owner's webhook tells of waiting approvals, stopped replies and low budgets")
async def test_each_notice_arrives_once_a_day(chat: Chat, tmp_path: pathlib.Path) -> None:
    log = writer.AuditLog(tmp_path, "zurich")
    assert await chat.after() == []
    spec = {
        "name": "heart",
        "volume": {"configMap": {"name": "rows"}},
        "privacy": {"epsilon": "10", "unit": "Record"},
    }
    private = dataset.EdgeDataset.model_validate({"metadata": {"name": "heart"}, "spec": spec})
    budgets = {"heart": dataset_privacy.PrivacyStatus(spent_epsilon="9", left_epsilon="1")}
    chat.facts = owner_webhook.Facts(waiting("lab/a").waiting, [private], budgets)
    log.append(events.Event(events.Kind.STOPPED, "lab/b", "heart", reason="WrongShape"))
    lasting = [
        "lab/a waits for your approval to use heart. See: hanse approve",
        "heart has epsilon 1 of 10 left per row.",
    ]
    stop = "The gate stopped a reply of lab/b on heart. See: hanse audit show"
    assert sorted(await chat.after()) == sorted([*lasting, stop])
    assert await chat.after() == []
    assert await chat.after(owner_webhook.REMIND_AFTER) == lasting


async def test_a_hub_can_neither_format_nor_flood_the_chat(chat: Chat) -> None:
    chat.facts = waiting("<!channel> @all [x](https://evil.example)\n*", *(f"lab/t{n}" for n in range(30)))
    lines = await chat.after()
    assert not set("<>!@[]()*:.") & set(lines[0].partition(" waits")[0])
    assert lines[owner_webhook.MOST_LINES :] == ["There are 21 more."]
    chat.facts = waiting("lab/another")
    assert await chat.after(dt.timedelta(seconds=59)) == []
    assert len(await chat.after(dt.timedelta(seconds=1))) == 1


async def test_a_refused_message_is_sent_again_and_the_url_is_not_logged(chat: Chat) -> None:
    chat.facts, chat.status = waiting("lab/a"), 503
    with structlog.testing.capture_logs() as lines:
        assert await chat.after() == []
    assert "status 503" in str(lines) and "s3cret" not in str(lines)
    chat.status = 200
    assert len(await chat.after()) == 1


def test_teams_gets_an_adaptive_card() -> None:
    url = "https://default1.00.environment.api.powerplatform.com:443/powerautomate/automations/x?sig=y"
    (attachment,) = owner_webhook.payload(url, ["one", "two"])["attachments"]
    assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
    assert [block["text"] for block in attachment["content"]["body"]] == ["one", "two"]
