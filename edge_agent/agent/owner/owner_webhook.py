"""Calls the owner's webhook when an approval waits, a reply is stopped, or a privacy budget runs low.

The hub chooses the names of trainings, and can cause any number of notices. So a message has only a fixed
set of characters from them, and at most one message is sent in a minute. It never has data of the edge.
"""

from __future__ import annotations

import asyncio
import base64
import dataclasses
import datetime as dt
import os
import pathlib
import re
import urllib.parse
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from federation.api import dataset
from federation.api.owner_rules import approvals, dataset_privacy
from federation.api.text import typing_slips
from federation.audit import events, files
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

SECRET = "hanse-webhook"  # noqa: S105  (the name of a Secret, and on a machine of a file)
KEY = "url"

POLL_SECONDS = 10.0
PAUSE = dt.timedelta(minutes=1)
REMIND_AFTER = dt.timedelta(days=1)
TIMEOUT_SECONDS = 15.0
MOST_LINES = 10
MOST_REMEMBERED = 10_000
"""How many notices are remembered as sent, and how many stopped replies wait to be sent."""
LOW_BUDGET_SHARE = 0.2

_TEAMS_DOMAINS = (".logic.azure.com", ".logic.azure.us", ".powerplatform.com", ".webhook.office.com")
_NOT_IN_A_NAME = re.compile(r"[^A-Za-z0-9/-]")
"""Without these characters, a chat finds no link, mention or markup in a name."""
_LONGEST_NAME = 128


@dataclasses.dataclass(frozen=True)
class Facts:
    """What the notices follow from. budgets: by the dataset's spec.name."""

    waiting: Mapping[str, Sequence[approvals.ApprovalRequest]]
    datasets: Iterable[dataset.EdgeDataset]
    budgets: Mapping[str, dataset_privacy.PrivacyStatus]


class Webhook:
    """read_url: returns the owner's URL, which is a secret; empty if there is none."""

    def __init__(
        self,
        cluster: str,
        gate_state_directory: pathlib.Path,
        facts: Callable[[], Facts],
        read_url: Callable[[], Awaitable[str]],
        now: Callable[[], dt.datetime],
    ) -> None:
        self._cluster = cluster
        self._directory = gate_state_directory
        self._facts = facts
        self._read_url = read_url
        self._now = now
        self._tail: files.Tail | None = None
        self._stops: dict[str, None] = {}
        self._sent_at: dict[str, dt.datetime] = {}
        self._tried_at: dt.datetime | None = None

    async def run(self) -> None:
        while True:
            await self.update()
            await asyncio.sleep(POLL_SECONDS)

    async def update(self) -> None:
        """Send what is new. After a failure, it is sent again a minute later."""
        try:
            await asyncio.to_thread(self._read_stops)
        except OSError as error:
            _log.warning("audit log not read for the webhook", error=str(error))
        now = self._now()
        self._sent_at = {key: at for key, at in self._sent_at.items() if now - at < REMIND_AFTER}
        self._stops = {text: None for text in self._stops if text not in self._sent_at}
        unsent = {key: text for key, text in self._notices() if key not in self._sent_at}
        if not unsent or (self._tried_at is not None and now - self._tried_at < PAUSE):
            return
        self._tried_at = now
        try:
            if not (url := await self._read_url()):
                self._stops.clear()
                return
            await _post(url, _message(self._cluster, list(unsent.values())))
        except (_NotDelivered, errors.KubernetesError, OSError, UnicodeError) as error:
            _log.warning("webhook not called", error=str(error))
            return
        self._sent_at = dict(list((self._sent_at | dict.fromkeys(unsent, now)).items())[-MOST_REMEMBERED:])

    def _read_stops(self) -> None:
        if self._tail is None:
            head = files.head(self._directory)
            self._tail = files.Tail(self._directory / files.DIRECTORY, head.sequence if head else 0)
        for entry, _ in self._tail.read():
            event = entry.event
            if event.kind is events.Kind.STOPPED and len(self._stops) < MOST_REMEMBERED:
                # The cause stays in the audit log, because it can depend on the data.
                training, name = _name(event.training), _name(event.dataset)
                self._stops[f"The gate stopped a reply of {training} on {name}. See: hanse audit show"] = None

    def _notices(self) -> Iterator[tuple[str, str]]:
        """Yield what tells each notice from others, and its text."""
        facts = self._facts()
        for requests in facts.waiting.values():
            for request in requests:
                training, name = _name(request.terms.training), _name(request.terms.dataset)
                yield (
                    request.terms.id,
                    f"{training} waits for your approval to use {name}. See: hanse approve",
                )
        for text in self._stops:
            yield text, text
        for declared in facts.datasets:
            privacy, status = declared.spec.privacy, facts.budgets.get(declared.spec.name)
            if privacy and status and is_low(status, privacy.epsilon):
                name = _name(declared.spec.name)
                left = f"epsilon {status.left_epsilon} of {privacy.epsilon} left per {privacy.unit_name}"
                yield f"budget {name}", f"{name} has {left}."


async def url_in_secret(api: stores.Store, namespace: str) -> str:
    """Return the URL that the owner of a cluster has named; empty if there is none."""
    secret = await stores.find(api, "Secret", SECRET, namespace)
    if secret is None:
        return ""
    if KEY not in (secret.get("data") or {}):
        raise _NotDelivered(f"Secret {SECRET} has no key {KEY}")
    return typing_slips.pasted(base64.b64decode(secret["data"][KEY]))


async def url_in_file(owner_directory: pathlib.Path) -> str:
    """Return the URL that the owner of a machine has named; empty if there is none."""
    try:
        return typing_slips.pasted(await asyncio.to_thread((owner_directory / SECRET).read_bytes))
    except FileNotFoundError:
        return ""


def is_low(budget: dataset_privacy.PrivacyStatus, epsilon: str) -> bool:
    return float(budget.left_epsilon) < LOW_BUDGET_SHARE * float(epsilon)


def _name(text: str) -> str:
    return _NOT_IN_A_NAME.sub("?", text[:_LONGEST_NAME])


def _message(cluster: str, notices: Sequence[str]) -> list[str]:
    lines = [f"Hanse at {_name(cluster)}:", *notices[:MOST_LINES]]
    if len(notices) > MOST_LINES:
        lines.append(f"There are {len(notices) - MOST_LINES} more.")
    return lines


def payload(url: str, lines: Sequence[str]) -> dict[str, Any]:
    """Return the request's body: an Adaptive Card for Microsoft Teams, and otherwise that of Slack."""
    if not (urllib.parse.urlsplit(url).hostname or "").endswith(_TEAMS_DOMAINS):
        return {"text": "\n".join(lines)}
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [{"type": "TextBlock", "text": line, "wrap": True} for line in lines],
    }
    attachment = {
        "contentType": "application/vnd.microsoft.card.adaptive",
        "contentUrl": None,
        "content": card,
    }
    return {"type": "message", "attachments": [attachment]}


class _NotDelivered(Exception):
    """The text has the cause, and not the URL."""


async def _post(url: str, lines: Sequence[str]) -> None:
    """Raises: _NotDelivered. The texts of aiohttp's errors are not used, because they quote the URL."""
    import aiohttp  # it takes a fifth of a second, and agents of simulations never need it

    from federation import http_requests

    try:
        if urllib.parse.urlsplit(url).scheme not in ("https", "http"):
            raise _NotDelivered("its URL must begin with https://")
        proxy = http_requests.proxy_for(url, os.environ)
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=TIMEOUT_SECONDS)) as session,
            session.post(url, json=payload(url, lines), proxy=proxy, allow_redirects=False) as response,
        ):
            if response.status >= 300:
                raise _NotDelivered(f"it answers with status {response.status}; check its URL")
    except (aiohttp.ClientError, TimeoutError, ValueError) as error:
        cause = f"{type(error).__name__}; check its URL, and that the agent may resolve and reach it"
        raise _NotDelivered(cause) from None
