"""Compares an aggregator's evidence with a gate's challenge and its owner's list."""

from __future__ import annotations

import base64
import dataclasses
import datetime as dt
import hashlib
from collections.abc import Mapping

import pydantic
from cryptography import exceptions, x509

from federation.api import gate_terms
from federation.attestation import guest_policy, snp
from federation.masks import keys
from federation.policy import aggregators
from federation.trust import certificates
from federation.wire import hanse_pb2 as pb

CHALLENGE_BYTES = 32
_CHALLENGE_CHARACTERS = 21


class NotListed(snp.NotAttested):
    """The evidence is genuine, and the owner could accept it."""


@dataclasses.dataclass(frozen=True, slots=True)
class Attested:
    """Holds what an aggregator has proved.

    certificate_pem: one certificate, whose key only the guest has.
    """

    report: snp.Report
    settings: guest_policy.AttestedSettings
    certificate_pem: bytes
    key_sha256: str

    @property
    def list_entries(self) -> dict[str, str]:
        """The entries of an owner's list that accept this aggregator."""
        return {
            aggregators.MEASUREMENTS: self.report.measurement,
            aggregators.IMAGES: self.settings.image_digest,
            aggregators.MINIMUM_TCB: self.report.tcb_line,
        }


def report_data(challenge: bytes, key_sha256: str) -> bytes:
    """Return 126 bits for the challenge and 256 for the key, as text: older guests take nothing else."""
    fresh = base64.urlsafe_b64encode(hashlib.sha256(b"hanse attestation 1" + challenge).digest())
    return fresh[:_CHALLENGE_CHARACTERS] + base64.urlsafe_b64encode(bytes.fromhex(key_sha256)).rstrip(b"=")


def introduction_digest(key_sha256: str, introduction: pb.Introduction) -> bytes:
    """Return what a gate signs for the aggregator with this TLS key. Only that aggregator receives it."""
    return keys.derive("introduction", key_sha256, introduction.known_members, *introduction.known_keys)


def verify(evidence: pb.Evidence, challenge: bytes, roots: snp.Roots, now: dt.datetime) -> Attested:
    """Return what the chip vouches for. Raises: snp.NotAttested."""
    report = snp.verify(evidence.report, evidence.chip_certificate, roots, now)
    try:
        settings = guest_policy.AttestedSettings.model_validate_json(evidence.settings_json)
        certificate = x509.load_pem_x509_certificate(evidence.certificate_pem)
        key_sha256 = certificates.key_sha256(certificate.public_key())
    except pydantic.ValidationError as error:
        raise snp.NotAttested("this version of Hanse cannot read its settings") from error
    except (ValueError, x509.InvalidVersion, exceptions.UnsupportedAlgorithm) as error:
        raise snp.NotAttested("its TLS certificate cannot be read") from error
    expected = report_data(challenge, key_sha256)
    if not report.report_data.startswith(expected[:_CHALLENGE_CHARACTERS]):
        raise snp.NotAttested("its report answers another challenge, so it is replayed")
    if report.report_data != expected:
        raise snp.NotAttested("its report belongs to another TLS key")
    if report.host_data != guest_policy.host_data(settings):
        raise snp.NotAttested("its guest was started for another image or other settings than it states")
    return Attested(report, settings, certificates.to_pem(certificate), key_sha256)


def check(attested: Attested, demand: aggregators.Demand, assigned: Mapping[str, str]) -> None:
    """Refuse an aggregator that the owner does not list, or that runs another training.

    assigned: fields of `guest_policy.AttestedSettings` as the edge has allowed them. Raises: snp.NotAttested.
    """
    stated = attested.settings.model_dump()
    if differing := [name.replace("_", " ") for name, value in assigned.items() if stated[name] != value]:
        raise snp.NotAttested(f"it has another {' and '.join(differing)} than the edge has allowed")
    report = attested.report
    minimum = demand.minimum_tcb.get(report.family)
    is_listed = {
        aggregators.MEASUREMENTS: report.measurement in demand.measurements,
        aggregators.IMAGES: attested.settings.image_digest in demand.images,
        aggregators.MINIMUM_TCB: minimum is not None
        and all(report.tcb.get(part, 0) >= version for part, version in minimum.items()),
    }
    if unlisted := [f'{key} "{text}"' for key, text in attested.list_entries.items() if not is_listed[key]]:
        raise NotListed(f"it needs {' and '.join(unlisted)} in the ConfigMap {gate_terms.AGGREGATORS}")
