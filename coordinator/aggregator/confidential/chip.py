"""Gets reports from the guest's attestation agent, and the chip's certificate from the host or from AMD."""

from __future__ import annotations

import asyncio
import time

import aiohttp

from federation import http_requests
from federation.attestation import coco, snp
from federation.telemetry import logs

log = logs.get_logger(__name__)

AGENT_URL = "http://127.0.0.1:8006"
AMD_URL = "https://kdsintf.amd.com"
REQUEST_SECONDS = 20.0
AMD_DELAY_SECONDS = 15.0
"""AMD limits the rate of requests, and all gates ask at once."""

_PARAMETERS = {"fmc": "fmc", "bootloader": "bl", "tee": "tee", "snp": "snp", "microcode": "ucode"}
_MILAN_OR_GENOA, _FIRST_GENOA_MODEL, _TURIN = 0x19, 0x10, 0x1A


class Chip:
    """Nothing here is trusted: the gates verify report and certificate."""

    def __init__(self, agent_url: str = AGENT_URL, amd_url: str = AMD_URL) -> None:
        self._agent_url, self._amd_url = agent_url, amd_url
        self._certificate = b""
        self._fetching = asyncio.Lock()
        self._next_fetch_at = 0.0

    async def report(self, report_data: bytes) -> tuple[bytes, bytes]:
        """Return a report and the chip's certificate. Raises: snp.NotAttested."""
        answer = await _get(f"{self._agent_url}/aa/evidence?runtime_data={report_data.decode()}")
        if not answer:
            raise snp.NotAttested(
                "its pod gives no evidence; it needs SEV-SNP and the kernel parameter "
                "agent.guest_components_rest_api=attestation"
            )
        report, certificate = coco.read(answer)
        return report, certificate or await self._certificate_from_amd(report)

    async def _certificate_from_amd(self, report: bytes) -> bytes:
        async with self._fetching:
            if not snp.is_signed(report, self._certificate) and time.monotonic() >= self._next_fetch_at:
                self._certificate = await _get(self._amd_url + _certificate_path(report))
                self._next_fetch_at = time.monotonic() + AMD_DELAY_SECONDS
            if not self._certificate:
                raise snp.NotAttested(f"neither its node nor {self._amd_url} gives the chip's certificate")
            return self._certificate


def _certificate_path(report: bytes) -> str:
    chip_id = report[snp.FIELDS["chip_id"]]
    if snp.number(report, "cpuid_fam_id") == _TURIN:
        family, chip_id = "Turin", chip_id[:8]
    elif snp.number(report, "cpuid_fam_id") == _MILAN_OR_GENOA:
        family = "Milan" if snp.number(report, "cpuid_mod_id") < _FIRST_GENOA_MODEL else "Genoa"
    else:
        raise snp.NotAttested("its firmware is too old, or its CPU is not Milan, Genoa or Turin")
    versions = (f"{_PARAMETERS[part]}SPL={value:02}" for part, value in snp.tcb_of(report, family).items())
    return f"/vcek/v1/{family}/{chip_id.hex()}?{'&'.join(versions)}"


async def _get(url: str) -> bytes:
    """Return the body; empty after any failure."""
    try:
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=REQUEST_SECONDS)) as session,
            session.get(url, raise_for_status=True, allow_redirects=False) as response,
        ):
            return await http_requests.read(response, coco.MAXIMUM_BYTES)
    except (aiohttp.ClientError, TimeoutError) as error:
        log.warning("evidence not fetched", error=str(error) or "no answer in time")
        return b""
