"""A pretended AMD Genoa chip with its own root, behind the evidence API of Confidential Containers.

It imports nothing of Hanse, so that it shares no mistake with the verifier and can be copied into an image.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import functools
import hashlib
import http.server
import json
import pathlib
import struct
import threading
import urllib.parse
from collections.abc import Callable
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils

MEASUREMENT = hashlib.sha384(b"a pretended guest").hexdigest()
CHIP_ID = hashlib.sha512(b"a pretended chip").digest()
TCB_LINE = "Genoa: bootloader 9, tee 0, snp 23, microcode 200"
CERTIFICATE_PATH = f"/vcek/v1/Genoa/{CHIP_ID.hex()}?blSPL=09&teeSPL=00&snpSPL=23&ucodeSPL=200"
_PADDING = padding.PSS(padding.MGF1(hashes.SHA384()), 48)
_KEY = ec.derive_private_key(int.from_bytes(CHIP_ID[:40]), ec.SECP384R1())


@functools.cache
def manufacturer() -> tuple[str, bytes]:
    """Return roots in the form of amd_roots.toml, and the chip's certificate."""
    root_key, signing_key = (rsa.generate_private_key(65537, 2048) for _ in range(2))
    versions = {"3.1": "020109", "3.2": "020100", "3.3": "020117", "3.8": "020200c8", "4": CHIP_ID.hex()}
    chip = _certificate("SEV-VCEK", _KEY, "SEV-Genoa", signing_key, versions)
    chain = (
        _certificate("SEV-Genoa", signing_key, "ARK-Genoa", root_key, {}),
        _certificate("ARK-Genoa", root_key, "ARK-Genoa", root_key, {}),
    )
    pem = "".join(link.public_bytes(serialization.Encoding.PEM).decode() for link in chain)
    return f"Genoa = '''\n{pem}'''\n", _with_serial_0(chip, signing_key)


def _with_serial_0(certificate: x509.Certificate, signer: Any) -> bytes:
    """As AMD makes them, and as cryptography's builder refuses to."""
    content = certificate.tbs_certificate_bytes
    changed = content.replace(b"\x02\x01\x02\x02\x01\x01", b"\x02\x01\x02\x02\x01\x00", 1)
    der = certificate.public_bytes(serialization.Encoding.DER).replace(content, changed)
    return der.replace(certificate.signature, signer.sign(changed, _PADDING, hashes.SHA384()))


def _certificate(
    subject: str, key: Any, issuer: str, signer: Any, values: dict[str, str]
) -> x509.Certificate:
    names = (x509.Name.from_rfc4514_string(f"CN={name}") for name in (issuer, subject))
    builder = x509.CertificateBuilder(*names, key.public_key(), 1)
    builder = builder.not_valid_before(dt.datetime(2020, 1, 1, tzinfo=dt.UTC))
    builder = builder.not_valid_after(dt.datetime(2045, 1, 1, tzinfo=dt.UTC))
    for suffix, value in values.items():
        oid = x509.ObjectIdentifier(f"1.3.6.1.4.1.3704.1.{suffix}")
        builder = builder.add_extension(x509.UnrecognizedExtension(oid, bytes.fromhex(value)), critical=False)
    return builder.sign(signer, hashes.SHA384(), rsa_padding=_PADDING)


@dataclasses.dataclass
class Machine:
    """A guest and its host. replays: it repeats its last answer."""

    certificate: bytes = dataclasses.field(default_factory=lambda: manufacturer()[1])
    initdata: bytes = b""
    policy: int = 0x30000
    vmpl: int = 0
    snp: int = 23
    snp_at_launch: int = 23
    chip_id: bytes = CHIP_ID
    attaches_certificate: bool = True
    replays: bool = False
    answers: list[bytes] = dataclasses.field(default_factory=list)
    is_answering: threading.Event = dataclasses.field(default_factory=threading.Event)

    def __post_init__(self) -> None:
        self.is_answering.set()

    def evidence(self, runtime_data: bytes) -> bytes:
        report_data, host_data = runtime_data.ljust(64, b"\0"), hashlib.sha256(self.initdata).digest()
        measurement = bytes.fromhex(MEASUREMENT)
        signed = struct.pack("<I4xQ32xII24x", 3, self.policy, self.vmpl, 1)
        signed += report_data + measurement + host_data + bytes(160)
        signed += struct.pack("B5x4B22x64s8x", 9, self.snp, 200, 0x19, 0x11, self.chip_id)
        signed += struct.pack("3B5xB5x2B168x", 40, 55, 1, 9, self.snp_at_launch, 200)
        r, s = utils.decode_dss_signature(_KEY.sign(signed, ec.ECDSA(hashes.SHA384())))
        tcb = {"fmc": None, "bootloader": 9, "tee": 0, "snp": self.snp, "microcode": 200}
        report = {
            "version": 3,
            "policy": self.policy,
            "vmpl": self.vmpl,
            "sig_algo": 1,
            "report_data": report_data,
            "measurement": measurement,
            "host_data": host_data,
            "reported_tcb": tcb,
            "cpuid_fam_id": 0x19,
            "cpuid_mod_id": 0x11,
            "chip_id": self.chip_id,
            "current": {"major": 1, "minor": 55, "build": 40},
            "launch_tcb": tcb | {"snp": self.snp_at_launch},
            "signature": {"r": r.to_bytes(72, "little"), "s": s.to_bytes(72, "little")},
        }
        chain = [{"cert_type": "VCEK", "data": self.certificate}] if self.attaches_certificate else None
        return json.dumps({"attestation_report": report, "cert_chain": chain}, default=list).encode()

    def get(self, path: str) -> bytes:
        """Answer as the guest's agent and as AMD's service for certificates; empty for 404."""
        self.is_answering.wait(60)
        if path == CERTIFICATE_PATH:
            return self.certificate
        url = urllib.parse.urlsplit(path)
        if url.path != "/aa/evidence" or not self.initdata:
            return b""
        if not (self.replays and self.answers):
            self.answers.append(self.evidence(urllib.parse.parse_qs(url.query)["runtime_data"][0].encode()))
        return self.answers[-1]


def serve(get: Callable[[str], bytes], port: int = 0) -> http.server.HTTPServer:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = get(self.path)
            self.send_response_only(200 if body else 404)
            self.end_headers()
            self.wfile.write(body)

    server = http.server.HTTPServer(("127.0.0.1", port), Handler)
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    return server


def serve_in_pod() -> None:
    """The test is the host: it writes the pod's initdata, and its misdeeds, into files."""
    machine = Machine(pathlib.Path(__file__).with_suffix(".der").read_bytes())

    def get(path: str) -> bytes:
        initdata = pathlib.Path("/tmp/initdata")
        machine.initdata = initdata.read_bytes() if initdata.exists() else b""
        machine.replays = pathlib.Path("/tmp/replays").exists()
        return machine.get(path)

    serve(get, 8006)
