"""Reads the answer of Confidential Containers' `GET /aa/evidence`.

It has the report's fields as JSON. The chip has signed bytes, so this module puts them together again.
"""

from __future__ import annotations

import json
from typing import Any

from federation.attestation import snp

MAXIMUM_BYTES = 256 * 1024


def read(answer: bytes) -> tuple[bytes, bytes]:
    """Return the report and the chip's certificate, which is empty unless the host adds it.

    Raises: snp.NotAttested.
    """
    report = bytearray(snp.REPORT_BYTES)
    try:
        document = json.loads(answer)
        fields = document["attestation_report"] | document["attestation_report"]["signature"]
        for name, place in snp.FIELDS.items():
            memoryview(report)[place] = _encoded(fields.get(name) or 0, place.stop - place.start)
        chain = document.get("cert_chain") or ()
        certificates = (bytes(iter(entry["data"])) for entry in chain if entry["cert_type"] == "VCEK")
        return bytes(report), next(certificates, b"")
    except (ValueError, LookupError, TypeError, AttributeError, OverflowError, RecursionError) as error:
        raise snp.NotAttested("its evidence is not that of AMD SEV-SNP") from error


def _encoded(value: Any, length: int) -> bytes:
    if isinstance(value, int):
        return value.to_bytes(length, "little")
    if isinstance(value, list):
        return bytes(value)
    if "build" in value:
        return bytes([value["build"], value["minor"], value["major"]])
    tcb = bytearray(length)
    for part, index in snp.TCB_BYTES["Genoa" if value.get("fmc") is None else "Turin"].items():
        tcb[index] = value[part]
    return bytes(tcb)
