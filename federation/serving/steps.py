"""Steps before and after a model: servers of the same protocol that change its inputs and its outputs.

The outputs of each step are the inputs of the next one.
"""

from __future__ import annotations

import asyncio
import dataclasses
from typing import Any, Final

import aiohttp

from federation import http_requests
from federation.serving import protocol

SECONDS: Final = 30.0
"""How long one step may take."""
MAXIMUM_ANSWER_BYTES: Final = 128 * 2**20
"""More than a request may have, because a step may decode images."""
_STOPPED = (aiohttp.ServerDisconnectedError, aiohttp.ClientOSError)
"""Errors of a kept connection whose server has stopped. The request can be sent again."""


class StepFailed(protocol.RequestRefused):
    """A step gave no answer. status: the HTTP status for the client."""


@dataclasses.dataclass(frozen=True)
class Step:
    """A step. url: of its model, such as http://10.96.0.7/v2/models/before."""

    name: str
    url: str
    session: aiohttp.ClientSession

    async def ask(self, request: protocol.Body) -> protocol.Body:
        """Return its answer. Raises: StepFailed."""
        headers = {"Content-Type": "application/json"}
        if request.json_length is not None:
            length = str(request.json_length)
            headers = {"Content-Type": "application/octet-stream", protocol.JSON_LENGTH: length}
        status, data, answer_headers = await self._send("POST", "/infer", request.data, headers)
        if status != 200:
            message = _error_in(data)
            if status == 400:
                raise StepFailed(400, message)
            raise StepFailed(502, f"the step {self.name} answered with status {status}: {message}")
        return protocol.Body(data, int(answer_headers) if answer_headers.isdigit() else None)

    async def is_ready(self) -> bool:
        """Return whether its model can answer."""
        try:
            status, _, _ = await self._send("GET", "/ready", b"", {})
        except StepFailed:
            return False
        return status == 200

    async def tensors(self, key: str) -> list[Any]:
        """Return `inputs` or `outputs` of its metadata. Raises: StepFailed."""
        status, data, _ = await self._send("GET", "", b"", {})
        try:
            return list(protocol.head_of(data, None)[key]) if status == 200 else []
        except (protocol.InvalidRequest, KeyError, TypeError):
            return []

    async def _send(
        self, method: str, path: str, data: bytes, headers: dict[str, str]
    ) -> tuple[int, bytes, str]:
        for is_last in (False, True):
            try:
                async with self.session.request(
                    method, self.url + path, data=data, headers=headers, allow_redirects=False
                ) as answer:
                    body = await http_requests.read(answer, MAXIMUM_ANSWER_BYTES)
                    return answer.status, body, answer.headers.get(protocol.JSON_LENGTH, "")
            except http_requests.TooLarge as error:
                raise StepFailed(502, f"the step {self.name}: {error}; send a smaller request") from error
            except _STOPPED as error:
                if is_last:
                    raise self._unreachable(error) from error
            except (aiohttp.ClientError, TimeoutError) as error:
                raise self._unreachable(error) from error
        raise AssertionError("the second attempt returns or raises")

    def _unreachable(self, error: Exception) -> StepFailed:
        return StepFailed(502, f"the step {self.name} does not answer ({type(error).__name__}); try again")


def _error_in(data: bytes) -> str:
    try:
        return str(protocol.head_of(data, None).get("error", ""))[:1000]
    except protocol.InvalidRequest:
        return "no JSON"


class Chain:
    """The steps of one server. Without steps it changes nothing."""

    def __init__(self, before: str = "", after: str = "") -> None:
        """Store the URLs of the steps' models; empty for none."""
        self._urls = {"before": before, "after": after}
        self._session: aiohttp.ClientSession | None = None
        self._were_ready: set[str] = set()
        self.before: Step | None = None
        self.after: Step | None = None

    @property
    def has_steps(self) -> bool:
        return any(self._urls.values())

    def open(self) -> None:
        """Prepare connections. Call it in the event loop."""
        if self.has_steps:
            timeout = aiohttp.ClientTimeout(total=SECONDS)
            self._session = session = aiohttp.ClientSession(timeout=timeout, trust_env=False)
            self.before, self.after = (
                Step(name, url.rstrip("/"), session) if url else None for name, url in self._urls.items()
            )

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    async def missing(self) -> str:
        """Return the name of a step that has not been ready yet; empty if all were."""
        for step in (self.before, self.after):
            if step is not None and step.name not in self._were_ready:
                if not await step.is_ready():
                    return step.name
                self._were_ready.add(step.name)
        return ""

    async def prepared(self, body: protocol.Body) -> protocol.Body:
        """Return the request for the model itself. Raises: StepFailed, protocol.InvalidRequest."""
        if self.before is None and self.after is None:
            return body
        client = None if self.after is not None else protocol.head_of(body.data, body.json_length)
        if self.before is not None:
            body = await self.before.ask(await asyncio.to_thread(protocol.passed_on, body))
        return await asyncio.to_thread(protocol.passed_on, body, client)

    async def refined(
        self, request: protocol.Body, answer: protocol.Body, model: str, version: str
    ) -> protocol.Body:
        """Return the answer for the client.

        request: the client's request. answer: the model's. Raises: StepFailed, protocol.InvalidRequest.
        """
        if self.after is None:
            return answer
        client = protocol.head_of(request.data, request.json_length)
        refined_answer = await self.after.ask(await asyncio.to_thread(protocol.passed_on, answer, client))
        return await asyncio.to_thread(protocol.renamed, refined_answer, model, version, answer)
