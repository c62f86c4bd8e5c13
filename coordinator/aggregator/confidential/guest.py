"""Answers the gates' challenges, and keeps each update among those of gates that its owner knows.

The hub can certify any key as any cluster. So a cluster belongs to the first gate that introduces itself for
it, and only that gate's TLS key opens its sessions. Each gate brings its owner's known keys, because the hub
can change roster and quorum. The guest's policy attests app and run config, because a ServerApp cannot change
it.
"""

from __future__ import annotations

import collections
import dataclasses
import functools
import pathlib
from collections.abc import Collection, Iterable
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec
from flwr.app import Message

from coordinator.access import interceptors
from coordinator.aggregator import config as configs
from coordinator.aggregator import hosts
from coordinator.aggregator.confidential import chip as chips
from coordinator.aggregator.rounds import events
from federation.apps import hidden_mlflow
from federation.attestation import evidence, guest_policy, snp
from federation.flower import node_ids
from federation.masks import keys as gate_keys
from federation.trust import certificates, credentials, keys
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb

import grpc  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)


@dataclasses.dataclass(frozen=True, slots=True)
class _Gate:
    cluster: str
    fingerprint: str
    tls_key_sha256: str
    known_members: int
    known_keys: frozenset[str]


class Guest(hosts.Host):
    key: ec.EllipticCurvePrivateKey
    hides_updates = True

    def __init__(
        self, config: configs.AggregatorConfig, settings: guest_policy.AttestedSettings, chip: chips.Chip
    ) -> None:
        self.key = keys.generate()
        """For TLS, as long as the process runs. The hub has made the key of the first credentials."""
        self._key_sha256 = certificates.key_sha256(self.key.public_key())
        self._settings, self._chip = settings, chip
        self._credentials = credentials.CredentialDirectory(config.credential_directory)
        self._node_of = functools.partial(node_ids.node_id, config.namespace, config.name)
        self._gates: dict[int, _Gate] = {}

    def handlers(self) -> dict[str, grpc.RpcMethodHandler]:
        unary = grpc.unary_unary_rpc_method_handler
        return {
            "Attest": unary(self._attest, pb.Challenge.FromString, pb.Evidence.SerializeToString),
            "Introduce": unary(self._introduce, pb.Introduction.FromString, pb.Introduced.SerializeToString),
        }

    def admit(self, context: Any) -> None:
        """Check the caller of a session. Raises: Denied."""
        cluster, tls_key_sha256 = _caller(context)
        gate = self._gates.get(self._node_of(cluster))
        if gate is None or gate.tls_key_sha256 != tls_key_sha256:
            detail = f"the training is confidential, and {cluster} has not verified it; upgrade the edge"
            raise denials.Denied(denials.Reason.NOT_ATTESTED, detail=detail)

    def why_exposed(self, replies: Iterable[Message]) -> str:
        """Return why the ServerApp must not get just these replies; empty if it may.

        Replies of different types do not hide each other. An evaluation without arrays needs no company,
        because the hub sees each cluster's metrics anyway.
        """
        nodes_by_type = collections.defaultdict(set)
        for reply in replies:
            message_type = reply.metadata.message_type
            is_evaluation = events.kind_of(message_type) is events.Kind.EVALUATE
            if reply.has_content() and (not is_evaluation or any(reply.content.array_records.values())):
                nodes_by_type[message_type].add(reply.metadata.src_node_id)
        return next(filter(None, map(self._why_too_few, nodes_by_type.values())), "")

    def add_app_files(self, directory: pathlib.Path) -> None:
        """Add none, because the gates have verified only the app."""
        hidden_mlflow.set_app(directory)

    def limit_imports(self, directory: pathlib.Path) -> pathlib.Path:
        return directory

    def _why_too_few(self, nodes: Collection[int]) -> str:
        gates = [self._gates[node] for node in nodes]
        fingerprints = {gate.fingerprint for gate in gates}
        for gate in gates:
            if (count := len(gate.known_keys & fingerprints)) < gate.known_members:
                return (
                    f"The owner of {gate.cluster} demands updates of {gate.known_members} known gates "
                    f"together, and the ServerApp would get {count}; train again with more of those "
                    "clusters, and with a ServerApp that asks them in one send_and_receive"
                )
        return ""

    async def _attest(self, challenge: pb.Challenge, _context: Any) -> pb.Evidence:
        try:
            report, chip_certificate = await self._chip.report(
                evidence.report_data(challenge.nonce, self._key_sha256)
            )
        except snp.NotAttested as error:
            raise denials.Denied(denials.Reason.NOT_ATTESTED, detail=str(error)) from error
        return pb.Evidence(
            report=report,
            chip_certificate=chip_certificate,
            certificate_pem=self._credentials.read().chain_pem,
            settings_json=self._settings.model_dump_json(),
        )

    async def _introduce(self, introduction: pb.Introduction, context: Any) -> pb.Introduced:
        key, digest = introduction.gate_key, evidence.introduction_digest(self._key_sha256, introduction)
        if len(key) != gate_keys.SECRET_BYTES or not gate_keys.is_signed(key, digest, introduction.signature):
            raise denials.Denied(denials.Reason.BAD_MESSAGE, detail="the gate has not signed it")
        cluster, tls_key_sha256 = _caller(context)
        node, fingerprint = self._node_of(cluster), gate_keys.fingerprint(key)
        if node in self._gates and self._gates[node].fingerprint != fingerprint:
            raise denials.Denied(denials.Reason.NOT_ATTESTED, detail=f"it knows another gate as {cluster}")
        known_keys = frozenset((fingerprint, *introduction.known_keys))
        self._gates[node] = _Gate(
            cluster, fingerprint, tls_key_sha256, introduction.known_members, known_keys
        )
        return pb.Introduced()


def _caller(context: Any) -> tuple[str, str]:
    """Return the cluster and the SHA-256 of its TLS key."""
    identity = interceptors.peer_identity(context)
    assert isinstance(identity, identities.ClientIdentity)  # the authorisation table admits no other
    certificate = certificates.load(bytes(context.auth_context()["x509_pem_cert"][0]))[0]
    return identity.cluster, certificates.key_sha256(certificate.public_key())
