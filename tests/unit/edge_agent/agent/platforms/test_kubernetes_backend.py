"""Tests for the edge in a cluster: what a client needs that is not there, or not now."""

from __future__ import annotations

import pathlib
import socket
from typing import Any

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.platforms import kubernetes_backend
from edge_agent.policy import decision
from federation.runtime import interface
from tests.fakes import client_pods


def backend_at(path: pathlib.Path) -> kubernetes_backend.KubernetesBackend:
    """Return a backend that gets as far as its name server: it has no API server and no runtime."""
    nothing: Any = None
    return kubernetes_backend.KubernetesBackend(
        nothing,
        runtime=nothing,
        owner=nothing,
        paths=client_workloads.AgentPaths(path),
        settings=client_workloads.ClientSettings(
            "zurich", "hanse", "client:1", exit_address="hub.example:443"
        ),
        claims=None,
        stop_grace_seconds=1,
    )


@pytest.mark.parametrize(
    "answer",
    [
        socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution"),
        socket.gaierror(socket.EAI_NONAME, "Name or service not known"),
        TimeoutError("timed out"),
    ],
    ids=["away", "unknown", "silent"],
)
async def test_a_name_without_an_answer_is_an_outage(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch, answer: OSError
) -> None:
    """The client has not failed. The caller tries again, and its message says what to check."""

    def look_up(*_: object) -> None:
        raise answer

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    with pytest.raises(interface.RuntimeUnavailable) as raised:
        await backend_at(tmp_path).workload(
            "hub", client_pods.ASSIGNMENT, decision.Allowed("rule", {}), client_pods.OFFER
        )
    want = f"the address hub.example:443 cannot be found: {answer}; check the edge's name server"
    assert str(raised.value) == want
