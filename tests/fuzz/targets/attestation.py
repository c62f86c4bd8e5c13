"""An aggregator's evidence. Parts: the report, as bytes or as the JSON of Confidential Containers; the chip's
certificate, or nothing for that of the pretended chip; the settings; and the TLS certificate.
"""

from __future__ import annotations

import datetime as dt
import functools
import pathlib
from collections.abc import Iterator

from cryptography import x509

from federation.attestation import coco, evidence, guest_policy, snp
from federation.trust import certificates
from federation.wire import hanse_pb2 as pb
from tests.fakes import certificates as fake_certificates
from tests.fakes import pretended_chip
from tests.fuzz import inputs

_NOW = dt.datetime(2026, 12, 1, tzinfo=dt.UTC)
_CHALLENGE = bytes(evidence.CHALLENGE_BYTES)
_GENUINE = pathlib.Path(__file__).parents[4] / "shared" / "attest" / "reports"
"""Reports of real chips are not in the repository. They are seeds where this directory exists."""


@functools.cache
def _roots() -> snp.Roots:
    return {**snp.amd_roots(), **snp.read_roots(pretended_chip.manufacturer()[0])}


def seeds() -> Iterator[list[bytes]]:
    digests = dict.fromkeys(
        ("image_digest", "run_config_digest", "configuration_digest"), "sha256:" + "1c" * 32
    )
    settings = guest_policy.AttestedSettings(
        training="a/b", uid="u", dataset="d", app_digest="", strategy="", **digests
    )
    pem = certificates.to_pem(fake_certificates.Authority().ca.certificate)
    key_sha256 = certificates.key_sha256(x509.load_pem_x509_certificate(pem).public_key())
    machine = pretended_chip.Machine(initdata=guest_policy.initdata(settings))
    answer = machine.evidence(evidence.report_data(_CHALLENGE, key_sha256))
    yield [answer, b"", settings.model_dump_json().encode(), pem]
    yield [*coco.read(answer), settings.model_dump_json().encode(), pem]
    if _GENUINE.is_dir():
        yield [(_GENUINE / name).read_bytes() for name in ("milan.bin", "milan-vcek.der")]


def read(parts: list[bytes]) -> bool:
    report, chip, settings, pem = inputs.padded(parts, 4)
    try:
        if report.startswith(b"{"):
            report, chip = coco.read(report)
        chip = chip or pretended_chip.manufacturer()[1]
        if not settings:
            return bool(snp.verify(report, chip, _roots(), _NOW).tcb_line)
        answer = pb.Evidence(report=report, chip_certificate=chip, certificate_pem=pem)
        answer.settings_json = settings.decode(errors="replace")
        return bool(evidence.verify(answer, _CHALLENGE, _roots(), _NOW).list_entries)
    except snp.NotAttested:
        return False
