"""Says why a gRPC channel does not connect. A call with `wait_for_ready` would wait in silence."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Callable, Iterator

import grpc
import grpc.aio

from federation.api.text import untrusted_text

REPORT_SECONDS = 10.0
"""How long a channel may fail before that is reported, and how often it is looked at."""
PROBE_SECONDS = 5.0
MAXIMUM_ERROR_CHARACTERS = 300

_PROBE = "/grpc.health.v1.Health/Check"
_ADDRESS = re.compile(r"\b(ipv[46]|unix):\S+ ?")
"""It may be that of an owner's proxy, which the hub need not learn."""

# gRPC has one status code for all of these, and names the cause only in its text. The first match counts.
_LIKELY_CAUSES = (
    ("not yet valid", "this machine's clock is probably late; synchronise the clocks by NTP"),
    ("expired", "a clock is probably wrong, or a certificate was not renewed; synchronise the clocks by NTP"),
    ("certificate", "a clock is probably wrong, or a proxy ends TLS; check the clocks, and let TLS pass"),
    ("proxy", "the HTTP proxy probably refuses the connection; check its rules and login"),
    ("resolv", "the name is probably unknown; check the name server"),
    ("refused", "it probably does not run now; if it does, check its address and port"),
)
_OTHER_CAUSE = "it does not run now, or the network drops the connection; check firewalls and NetworkPolicies"


def explain(details: str) -> str:
    """Return the text of a gRPC error, followed by its likely cause and the next step."""
    error = _ADDRESS.sub("", details.rpartition("last error: ")[2])
    cause = next((cause for words, cause in _LIKELY_CAUSES if words in error.lower()), _OTHER_CAUSE)
    return f"{untrusted_text.one_line(error, MAXIMUM_ERROR_CHARACTERS)}; {cause}"


@contextlib.contextmanager
def report_failures(channel: grpc.aio.Channel, report: Callable[[str], None]) -> Iterator[None]:
    """While the body waits for the channel, call `report` with each new result of `explain`."""
    watching = asyncio.create_task(_watch(channel, report))
    try:
        yield
    finally:
        watching.cancel()


async def _watch(channel: grpc.aio.Channel, report: Callable[[str], None]) -> None:
    reported = ""
    while True:
        await asyncio.sleep(REPORT_SECONDS)
        if channel.get_state() is not grpc.ChannelConnectivity.TRANSIENT_FAILURE:
            continue
        try:  # in this state, a call fails at once with the channel's last error, and sends nothing
            await channel.unary_unary(_PROBE)(b"", timeout=PROBE_SECONDS)
        except grpc.aio.AioRpcError as error:
            explanation = explain(error.details() or "")
            if error.code() is grpc.StatusCode.UNAVAILABLE and explanation != reported:
                reported = explanation
                report(explanation)
