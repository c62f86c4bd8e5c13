"""Renders the result of `hanse.results.usage` for a terminal."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from federation.api import sentences
from hanse.common.display import tables

_TITLES = ("CLUSTER", "RANKS", "WORKED", "WAITED", "GPUS HELD", "GPU HOURS", "RESOURCES")


def render(usage: Mapping[str, Any]) -> Iterator[str]:
    """Yield the table and its notes; nothing if there are neither times nor settings."""
    clusters = usage["clusters"]
    if not any("workedSeconds" in row or row["resources"] or row["processes"] > 1 for row in clusters):
        return
    yield ""
    rows = [_format_row(cluster) for cluster in clusters]
    has_gpus = any(cluster["gpus"] for cluster in clusters)
    titles = [title for title in _TITLES if has_gpus or title != "GPUS HELD"]
    yield tables.table(titles, [[row[title] for title in titles] for row in rows])
    if count := usage["rounds"]:
        rounds = "1 round" if count == 1 else f"{count} rounds"
        yield f"The times cover {rounds} ({_format_seconds(usage['seconds'])})."
    if any(cluster.get("isMeasured") is False for cluster in clusters):
        yield "~ The edge has not told its working time, so the time until its reply counts."
    if usage["straggler"]:
        delay = _format_seconds(usage["stragglerDelaySeconds"])
        yield tables.plain(f"The straggler is {usage['straggler']}. It took {delay} longer than the median.")
    if names := usage["idleGpuClusters"]:
        yield tables.plain(
            f"The GPUs at {sentences.listed(names)} were idle most of the time. To free them between "
            "messages, set spec.client.stopAfterIdleSeconds."
        )


def _format_row(cluster: Mapping[str, Any]) -> dict[str, str]:
    worked = waited = held = gpu_hours = ""
    if "workedSeconds" in cluster:
        mark = "" if cluster["isMeasured"] else "~"
        worked = mark + _format_seconds(cluster["workedSeconds"])
        waited = mark + _format_seconds(cluster["waitedSeconds"])
        held = mark + _format_seconds(cluster["heldSeconds"]) if cluster["gpus"] else ""
        gpu_hours = f"{cluster['gpuHours']:.2f}" if cluster["gpus"] else ""
    cells = cluster["name"], str(cluster["processes"]), worked, waited, held, gpu_hours, cluster["resources"]
    return dict(zip(_TITLES, cells, strict=True))


def _format_seconds(seconds: float) -> str:
    if seconds < 120:
        return f"{seconds:.1f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.1f} h"
