"""Says what the clients of a simulation have lost by a restart, after `--resume` or a crash."""

from __future__ import annotations

import contextlib
from pathlib import Path

from federation.api import sentences
from federation.api.text import untrusted_text
from federation.apps import config as app_config
from federation.apps import errors
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from hanse.simulation.local import scenario

WHAT_RESUMES = (
    "each ClientApp continues with its context.state, its files and the random generators of Python, numpy "
    "and PyTorch; its other variables are reset by a new import, except the numbers and models of a script"
)


def is_script(plan: scenario.Scenario) -> bool:
    with contextlib.suppress(errors.AppError, OSError):  # the user may have changed the app during the run
        return plan.app_directory is not None and app_config.load(plan.app_directory).scripts is not None
    return False


def losses(logs: Path, *, of_script: bool = False) -> list[str]:
    """Return one sentence with all that the clients' logs name as not restored; none if they name nothing."""
    names_by_edge = {
        log.name.removesuffix(".client.log"): names
        for log in sorted(logs.glob("*.client.log"))
        if (names := _not_restored(log))
    }
    if not names_by_edge:
        return []
    all_names = sorted(set().union(*names_by_edge.values()))
    advice = "" if of_script else ", so keep such values in context.state"  # a script has no context
    return [
        f"{sentences.listed(list(names_by_edge))}: a restart of the ClientApp has reset "
        f"{untrusted_text.text(sentences.listed(all_names))}; unless that is only a cache, the model "
        f"may differ from that of an unbroken run{advice}"
    ]


def _not_restored(log: Path) -> set[str]:
    with log.open("rb") as lines:
        entries = log_reasons.select(lines, LogReason.NOT_RESTORED)
        return {name for entry in entries for name in str(entry.get("name")).split(", ")}
