"""The ids of traces, and whether traces are written.

A round's trace id follows from the training and the round. So log lines can have it before the trace is
written.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Final

_ENDPOINTS: Final = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")


def of_round(uid: str, number: int) -> str:
    """Return the trace id of a training's round: 32 hexadecimal digits."""
    return hashlib.sha256(f"{uid}/{number}".encode()).hexdigest()[:32]


def are_written(environment: Mapping[str, str]) -> bool:
    """Whether the standard environment variables name a place for traces."""
    return (
        any(environment.get(name) for name in _ENDPOINTS)
        and environment.get("OTEL_SDK_DISABLED", "").lower() != "true"
        and environment.get("OTEL_TRACES_EXPORTER", "otlp") == "otlp"
    )


def settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return OpenTelemetry's standard variables for another process; none if no traces are written."""
    if not are_written(environment):
        return {}
    return {name: value for name, value in environment.items() if name.startswith("OTEL_")}


def without_credentials(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables without headers, for a process that runs another person's code."""
    return {name: value for name, value in variables.items() if "HEADERS" not in name}


def address(variables: Mapping[str, str]) -> str:
    """Return the URL to which traces are sent; empty without one."""
    return next((variables[name] for name in _ENDPOINTS if variables.get(name)), "")
