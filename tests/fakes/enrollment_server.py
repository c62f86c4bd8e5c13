"""A hub's listener for edges that join, with the certificate that the test chooses."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from coordinator.access import authorisation, interceptors
from federation.trust.identity import CoordinatorIdentity
from federation.wire import hanse_pb2, hanse_pb2_grpc
from tests.fakes import certificates as fakes

HUB = CoordinatorIdentity(fakes.TRUST_DOMAIN)


class Joining(hanse_pb2_grpc.EnrollmentServicer):
    def __init__(self) -> None:
        self.tokens: list[str] = []

    async def Join(self, request: Any, context: Any) -> Any:
        self.tokens.append(request.token)
        return hanse_pb2.JoinReply(control_server_name=HUB.server_name)


@dataclass
class EnrollmentServer:
    authority: fakes.Authority
    joining: Joining
    address: str


async def serve(authority: fakes.Authority, issued: fakes.Issued, path: Path) -> tuple[EnrollmentServer, Any]:
    joining = Joining()
    guard = interceptors.Guard(authorisation.enrollment_scope(fakes.TRUST_DOMAIN))
    server = grpc.aio.server(interceptors=[guard])
    hanse_pb2_grpc.add_EnrollmentServicer_to_server(joining, server)
    port = server.add_secure_port(
        "127.0.0.1:0", issued.directory(path).server_credentials(require_clients=False)
    )
    await server.start()
    return EnrollmentServer(authority, joining, f"127.0.0.1:{port}"), server
