"""Notices a CPU on which importing numpy ends the process without a word."""

from __future__ import annotations

import contextlib

_FIRST_STRICT_NUMPY = (2, 4)


def describe(cpu_info: str = "/proc/cpuinfo") -> str:
    """Return the cause and the next step; empty if numpy can run. QEMU's default CPU is too old."""
    flags: list[str] = []
    with contextlib.suppress(OSError), open(cpu_info, encoding="ascii", errors="replace") as lines:  # noqa: PTH123
        flags = next((line.split() for line in lines if line.startswith("flags")), [])
    if "sse2" not in flags or "sse4_2" in flags:
        return ""
    from importlib import metadata  # it takes longer than all else here

    version = metadata.version("numpy")
    if tuple(map(int, version.split(".")[:2])) < _FIRST_STRICT_NUMPY:
        return ""
    return (
        f"numpy {version} needs an x86-64-v2 CPU, and this one lacks SSE 4.2; if this is a virtual machine, "
        "give it the processor type `host` or `x86-64-v2`"
    )
