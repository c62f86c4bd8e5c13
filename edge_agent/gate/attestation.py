"""Verifies a confidential aggregator before each session (`federation.attestation`).

1. `challenge` uses a connection that trusts the hub's CA. Only a random number leaves on it.
2. `introduce` and the session use a channel whose only root is the attested certificate. So gRPC cannot reach
   another server, even if it connects again by itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import pathlib
import secrets
from collections.abc import Iterator

import grpc.aio

from edge_agent.audit import writer
from edge_agent.gate import config as configs
from edge_agent.gate import gate_key, holds, routes
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.api.text import untrusted_text
from federation.attestation import evidence, guest_policy, snp
from federation.audit import events
from federation.masks import keys
from federation.system import durable, strict_paths
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire.streams import exchange_call

EVIDENCE_SECONDS = 120.0
"""A guest answers its gates one by one, and may have to ask AMD for its chip's certificate first."""
INTRODUCTION_SECONDS = 60.0

_REASON = ClusterReason.AGGREGATOR_NOT_ATTESTED
_DENIAL_CHARACTERS = 300


class _Replaced(snp.NotAttested):
    """The hub could subtract the sums of two aggregators that had the same round with different clusters."""


_NEXT_STEPS = {
    snp.NotAttested: "ask the hub administrator",
    evidence.NotListed: "the owner can check and add that (`hanse gate evidence --help`)",
    _Replaced: "create the training again",
}


class Verifier:
    """Of one route. Its methods raise snp.NotAttested, AioRpcError, OSError and AuditError."""

    def __init__(
        self, route: routes.Route, config: configs.GateConfig, audit: writer.AuditLog, roots: snp.Roots | None
    ) -> None:
        assert route.attestation is not None
        self._route, self._demand, self._config, self._audit = route, route.attestation, config, audit
        self._roots = roots or snp.amd_roots()
        self._holds = holds.HoldFile(config.routes_directory, route)
        self._details: dict[str, str] = {}
        self._last_event: events.Event | None = None

    async def challenge(self, channel: grpc.aio.Channel) -> evidence.Attested:
        """Wait until the aggregator runs, and then EVIDENCE_SECONDS for its evidence."""
        route, nonce = self._route, secrets.token_bytes(evidence.CHALLENGE_BYTES)
        self._details = {}
        await channel.channel_ready()
        attest = channel.unary_unary(
            exchange_call.ATTEST, pb.Challenge.SerializeToString, pb.Evidence.FromString
        )
        with _translate_refusals():
            answer = await attest(pb.Challenge(nonce=nonce), timeout=EVIDENCE_SECONDS)
        answer = answer or pb.Evidence()  # None: gRPC cannot parse it
        attested = evidence.verify(answer, nonce, self._roots, dt.datetime.now(dt.UTC))
        self._details = attested.list_entries | {
            "settings": attested.settings.digest,
            "tls_key": attested.key_sha256,
        }
        assigned = {
            "training": f"{route.namespace}/{route.training}",
            "uid": route.uid,
            "dataset": route.dataset,
            "app_digest": route.app_digest,
            "run_config_digest": guest_policy.digest_of((route.run_config or "").encode()),
            **({"strategy": route.strategy} if route.strategy else {}),
        }
        evidence.check(attested, self._demand, assigned)
        return attested

    async def introduce(self, pinned: grpc.aio.Channel, attested: evidence.Attested) -> None:
        """Tell the aggregator which gates the owner knows. Afterwards the session may begin."""
        state_directory, demand = self._config.state_directory, self._demand
        signing_key = await asyncio.to_thread(gate_key.load, state_directory)
        introduction = pb.Introduction(
            gate_key=keys.verifying_key(signing_key),
            known_members=demand.known_members,
            known_keys=demand.known_keys,
        )
        digest = evidence.introduction_digest(attested.key_sha256, introduction)
        introduction.signature = keys.sign(signing_key, digest)
        with _translate_refusals():
            await pinned.unary_unary(exchange_call.INTRODUCE)(
                introduction.SerializeToString(), timeout=INTRODUCTION_SECONDS
            )
        if demand.known_members > 1:
            _require_first_aggregator(
                routes.locate_state(state_directory, self._route.name) / "aggregator", attested.key_sha256
            )
        message = f"the aggregator runs {attested.settings.image_digest} on AMD SEV-SNP"
        await self._record(events.Kind.ALLOWED, "", message)
        self._holds.clear(_REASON)

    async def refuse(self, cause: snp.NotAttested) -> None:
        message = (
            f"the gate of {self._config.cluster} refuses the aggregator: {cause}; {_NEXT_STEPS[type(cause)]}"
        )
        await self._record(events.Kind.REFUSED, _REASON, message)
        self._holds.show(holds.Hold(_REASON, message))

    async def _record(self, kind: events.Kind, reason: str, message: str) -> None:
        """Only a new result has a line, so that retries do not push others out of the log."""
        route = self._route
        event = events.Event(
            kind,
            training=f"{route.namespace}/{route.training}",
            dataset=route.dataset,
            app_digest=route.app_digest,
            rule=route.rule,
            message_type="attestation",
            reason=reason,
            message=message,
            details=self._details,
        )
        if event != self._last_event:
            await asyncio.to_thread(self._audit.append, event)
            self._last_event = event


def _require_first_aggregator(path: pathlib.Path, key_sha256: str) -> None:
    if not strict_paths.exists(path):
        durable.make_directory(path.parent, 0o700)
        with durable.replacing(path) as partial:
            partial.write_bytes(key_sha256.encode())
    if path.read_bytes() != key_sha256.encode():
        raise _Replaced("it replaces an earlier one, and with knownMembers a gate repeats no round")


@contextlib.contextmanager
def _translate_refusals() -> Iterator[None]:
    """Name the errors that users must see. Any other also ends the attempt, as a lost link."""
    try:
        yield
    except grpc.aio.AioRpcError as error:
        denial = denials.from_rpc_error(error)
        if denial is not None and denial.reason is denials.Reason.NOT_ATTESTED:
            raise snp.NotAttested(untrusted_text.one_line(denial.message, _DENIAL_CHARACTERS)) from error
        is_older = denial is not None and denial.reason is denials.Reason.NOT_AUTHORISED
        if is_older or error.code() is grpc.StatusCode.UNIMPLEMENTED:
            raise snp.NotAttested("it does not run as a confidential container") from error
        if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED:
            raise snp.NotAttested("it has not answered the gate's challenge in time") from error
        if "CERTIFICATE_VERIFY_FAILED" in (error.details() or ""):
            raise snp.NotAttested("its report belongs to another TLS key") from error
        raise
