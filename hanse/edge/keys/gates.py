"""What an owner needs to know for a gate: its key, and the values in an aggregator's attestation report."""

from __future__ import annotations

import contextlib
import datetime as dt
import time
from pathlib import Path

from federation.attestation import coco, snp
from federation.policy import aggregators
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines

MAXIMUM_FILES = 100
_KEY_SECONDS = 30

_REPORTS, _CERTIFICATES = (".bin", ".json"), (".der", ".pem", ".crt")


def _files(directory: Path, suffixes: tuple[str, ...]) -> list[Path]:
    paths = sorted(
        path for path in directory.glob("[!.]*") if path.suffix.lower() in suffixes and path.is_file()
    )
    if len(paths) > MAXIMUM_FILES:
        raise Refused(f"{directory} has more than {MAXIMUM_FILES} reports or certificates; divide them")
    return paths


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        content = file.read(coco.MAXIMUM_BYTES + 1)
    if len(content) > coco.MAXIMUM_BYTES:
        raise Refused(f"{path} has more than {coco.MAXIMUM_BYTES} bytes, so it is not a report; move it")
    return content


def _verified(path: Path, content: bytes, certificates: list[bytes]) -> dict[str, str]:
    try:
        report, attached = coco.read(content) if path.suffix.lower() == ".json" else (content, b"")
        signer = next((chip for chip in (attached, *certificates) if snp.is_signed(report, chip)), b"")
        if not signer and len(report) == snp.REPORT_BYTES:
            return {"refused": "no certificate in the directory has signed it; add its chip's VCEK"}
        verified = snp.verify(report, signer, snp.amd_roots(), dt.datetime.now(dt.UTC))
    except snp.NotAttested as error:
        return {"refused": str(error)}
    return {aggregators.MEASUREMENTS: verified.measurement, aggregators.MINIMUM_TCB: verified.tcb_line}


def key(session: Session, namespace: str) -> str:
    """Return the fingerprint of the gate's key, as the agent publishes it. Raises: Refused."""
    if (machine := machines.find(session)) is None:
        return session.run(_published_key, namespace)
    if not (fingerprint := machine.read_status().gate_key):
        raise Refused(f"the agent has not made the key yet; {machine.how_to_start}")
    return fingerprint


def wait_for_key(session: Session, namespace: str) -> str:
    """Return the key after a first policy; empty if the agent has not published it in time."""
    for _ in range(_KEY_SECONDS):
        with contextlib.suppress(Refused):
            return key(session, namespace)
        time.sleep(1)
    return ""


async def _published_key(session: Session, namespace: str) -> str:
    policies = (await session.api.list("EdgePolicy", namespace)).items
    if not policies:
        raise Refused(f"namespace {namespace} has no EdgePolicy, whose status shows the key; apply one first")
    fingerprints = {(policy.get("status") or {}).get("gateKey") for policy in policies} - {None}
    if len(fingerprints) != 1:
        raise Refused("the agent has not published the key yet; check that it runs and is up to date")
    return str(fingerprints.pop())


def verify_reports(place: Path) -> dict[str, dict[str, str]]:
    """Return, by file, the values of a report or of those in a directory, or under `refused` the reason."""
    directory = place if place.is_dir() else place.parent
    reports = _files(place, _REPORTS) if place.is_dir() else [place]
    if not reports:
        raise Refused(f"{place} has no report; name one, or a directory with .bin or .json files")
    certificates = [_read(path) for path in _files(directory, _CERTIFICATES)]
    return {path.name: _verified(path, _read(path), certificates) for path in reports}
