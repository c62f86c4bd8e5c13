"""Runs all checks of a hub or an edge."""

from __future__ import annotations

from collections.abc import AsyncIterator

from federation.kube import errors
from hanse.common.api_server import kube_api
from hanse.upkeep.doctor import common_checks, edge_checks, hub_checks, installations
from hanse.upkeep.doctor.findings import Finding, NotChecked, Result

_CHECKS = {installations.HUB: hub_checks.CHECKS, installations.EDGE: edge_checks.CHECKS}


async def _run(check: common_checks.Check, installation: installations.Installation) -> list[Finding]:
    findings: list[Finding] = []
    try:
        async for finding in check(installation):
            if finding.result is not Result.OK or not findings:
                findings.append(finding)
    except NotChecked as error:
        findings.append(Finding(Result.SKIPPED, str(error)))
    except errors.Forbidden as error:
        findings.append(Finding(Result.SKIPPED, kube_api.sentence(error)))
    except errors.KubernetesError as error:
        next_step = "fix the other findings, then run this again with -v"
        findings.append(Finding(Result.FAILED, kube_api.sentence(error), next_step))
    return findings


async def findings_of(installation: installations.Installation) -> AsyncIterator[tuple[str, Finding]]:
    """Yield each finding as it comes, with the name of its check."""
    for name, check in _CHECKS[installation.side].items():
        for finding in await _run(check, installation):
            yield name, finding
