"""The tables of docs/contribute/benchmarks.md: ratios first, then figures, targets and the machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from tests.bench import figures

BEGIN = "<!-- made by make bench: begin -->"
END = "<!-- made by make bench: end -->"

MB = 1_000_000
SMALL, LARGE, HUGE = 1 * MB, 100 * MB, 1000 * MB

CHANNEL_LIMIT_RATIOS = {SMALL: 1.5, LARGE: 1.2}
MEMORY_LIMIT_MODELS, CLIENT_MEMORY_LIMIT_MODELS = 1.5, 2.2
GATE_LIMIT_SECONDS_PER_GB, GATE_LIMIT_MB = 3.0, 110
PROCESSES_LIMIT_SECONDS = 0.1
FLATNESS_LIMIT_RATIO = 1.10
FIRST_ROUND_LIMIT_SECONDS = 8.0
TWENTY_ROUNDS_LIMIT_SECONDS = 3.0
GROWTH_LIMITS = {"seconds": 1.25, "memory": 1.5}
"""Flower keeps the metrics of every round, which is about 2 kB for each."""
CHANGE_LIMIT_SECONDS = 0.005

Results = Mapping[str, Any]
"""What `python -m tests.bench -o json` prints: see `tests.bench.__main__`."""


def targets(results: Results) -> list[figures.Target]:
    """Every target, with what was measured beside it."""
    hanse, channel = results["round_seconds"]["hanse"], results["round_seconds"]["channel"]
    memory = results["aggregator_peak_bytes"]
    goals = [
        figures.Target(
            f"a round at {size // MB} MB, against the bare channel",
            limit,
            _ratio(_median(hanse, size), _median(channel, size)),
            "times",
        )
        for size, limit in CHANNEL_LIMIT_RATIOS.items()
    ]
    gate: Mapping[str, float] = next(
        (entry for entry in results["gate"] if entry["model_bytes"] == LARGE), {}
    )
    goals += [
        figures.Target(
            "a gate's processor time", GATE_LIMIT_SECONDS_PER_GB, gate.get("seconds_per_gb"), "s/GB"
        ),
        figures.Target("a gate's memory", GATE_LIMIT_MB, _times(gate.get("peak_bytes"), 1 / MB), "MB"),
    ]
    several = results["many_processes"]
    goals.append(
        figures.Target(
            f"a round with {several.get('clients', 'many')} client processes on this machine",
            PROCESSES_LIMIT_SECONDS * 1000,
            _times(_middle(several or None), 1000),
            "ms",
        )
    )
    for owner, limit, peaks in (
        ("the aggregator's", MEMORY_LIMIT_MODELS, memory),
        ("a client's", CLIENT_MEMORY_LIMIT_MODELS, results["client_peak_bytes"]),
    ):
        goals.append(figures.Target(f"{owner} memory for a model of 100 MB", limit, _models(peaks), "models"))
    goals.append(
        figures.Target(
            "the same from 2 to 32 clients, 10 MB model",
            FLATNESS_LIMIT_RATIO,
            _flatness(memory, 10 * MB),
            "times",
        )
    )
    hospitals = results["hospitals"]
    first, twenty = hospitals.get("first_round_seconds"), hospitals.get("rounds_seconds")
    goals.append(
        figures.Target("from the command to the first round", FIRST_ROUND_LIMIT_SECONDS, _middle(first), "s")
    )
    goals.append(
        figures.Target("twenty rounds of the hospitals", TWENTY_ROUNDS_LIMIT_SECONDS, _middle(twenty), "s")
    )
    grown = results["growth"]
    for name, text in (("short_rounds", "short rounds"), ("many_clusters", "rounds of many clusters")):
        for key, limit in GROWTH_LIMITS.items():
            goals.append(
                figures.Target(
                    f"{key} of late {text}, against early ones",
                    limit,
                    grown[name][key] if name in grown else None,
                    "times",
                )
            )
    goals.append(
        figures.Target(
            "a change at a hub with 100 trainings and 1,000 clusters",
            CHANGE_LIMIT_SECONDS * 1000,
            _times(results["change_seconds"], 1000),
            "ms",
        )
    )
    return goals


def markdown(results: Results) -> str:
    """The part of docs/contribute/benchmarks.md between the markers."""
    lines = ["## Ratios", "", *_ratios(results), "", "## Targets", ""]
    lines += ["| target | limit | measured | |", "| --- | ---: | ---: | --- |"]
    for target in targets(results):
        measured = "" if target.value is None else f"{_number(target.value)} {target.unit}"
        lines.append(
            f"| {target.text} | {_number(target.limit)} {target.unit} | {measured} | {target.verdict} |"
        )
    lines += ["", "## Seconds a round", "", *_rounds(results), "", "## Peak memory of the aggregator", ""]
    lines += ["| model | clients | peak |", "| ---: | ---: | ---: |"]
    for entry in results["aggregator_peak_bytes"]:
        lines.append(
            f"| {entry['model_bytes'] // MB} MB | {entry['clients']} | {entry['peak_bytes'] / MB:.0f} MB |"
        )
    lines += ["", "## The hospitals", "", *_hospitals(results["hospitals"]), "", "## The machine", ""]
    lines += [f"- {name}: {value}" for name, value in results["machine"].items()]
    if results["left_out"]:
        lines += ["", "Left out in this run:", ""]
        lines += [f"- {omission}" for omission in results["left_out"]]
    return "\n".join(lines)


def put_between_markers(page: str, part: str) -> str:
    """Return the page with `part` between its markers; raises ValueError if they are not there."""
    before, begin, tail = page.partition(BEGIN)
    _, end, after = tail.partition(END)
    if not begin or not end:
        raise ValueError(f"the page has no {BEGIN} or no {END}")
    return f"{before}{BEGIN}\n\n{part}\n\n{END}{after}"


def _ratios(results: Results) -> list[str]:
    """How many times as long as Hanse the peers take, at each size; and Hanse against the channel."""
    rounds = results["round_seconds"]
    lines = ["| | 1 MB | 100 MB | 1 GB |", "| --- | ---: | ---: | ---: |"]
    for text, numerator, denominator in (
        ("stock Flower's round / Hanse's round", "flower", "hanse"),
        ("Hanse's round / the bare channel's time", "hanse", "channel"),
        ("Hanse's round / without journal and kept replies", "hanse", "nothing_kept"),
        ("Hanse's round / without the history of rounds", "hanse", "not_recorded"),
    ):
        cells = [
            _ratio(_median(rounds[numerator], size), _median(rounds[denominator], size))
            for size in (SMALL, LARGE, HUGE)
        ]
        lines.append(
            f"| {text} | {' | '.join('' if cell is None else f'{_number(cell)}' for cell in cells)} |"
        )
    return lines


def _rounds(results: Results) -> list[str]:
    words = {
        "hanse": "Hanse, mutual TLS",
        "nothing_kept": "the same without journal and kept replies",
        "not_recorded": "the same without the history of rounds",
        "flower": "stock Flower, TLS without client certificates",
        "channel": "bare grpc.aio, mutual TLS",
    }
    lines = ["| | model | median | lowest | highest | rounds |", "| --- | ---: | ---: | ---: | ---: | ---: |"]
    for name, text in words.items():
        for entry in results["round_seconds"][name]:
            cells = " | ".join(_seconds(entry[key]) for key in ("median", "lowest", "highest"))
            lines.append(f"| {text} | {entry['model_bytes'] // MB} MB | {cells} | {entry['number']} |")
    for entry in results["gate"]:
        size, mean = entry["model_bytes"] // MB, _seconds(entry["round_seconds"])
        lines.append(f"| one gate's processor time, mean | {size} MB | {mean} | | | |")
    return lines


def _hospitals(hospitals: Mapping[str, Any]) -> list[str]:
    lines = ["| | median | lowest | highest |", "| --- | ---: | ---: | ---: |"]
    for key, text in (
        (
            "first_round_seconds",
            "`hanse simulate simulations/hospitals`, from the command to the first round",
        ),
        ("rounds_seconds", "its 20 rounds"),
        ("flower_simulation_round_seconds", "one round in Flower's own simulation (Ray), the first excluded"),
        ("flower_simulation_first_round_seconds", "the first round there, which starts Ray's workers"),
    ):
        if (entry := hospitals.get(key)) is not None:
            cells = " | ".join(_seconds(entry[name]) for name in ("median", "lowest", "highest"))
            lines.append(f"| {text} | {cells} |")
    return lines


def _median(entries: Sequence[Mapping[str, Any]], model_bytes: int) -> float | None:
    return next((entry["median"] for entry in entries if entry["model_bytes"] == model_bytes), None)


def _middle(entry: Mapping[str, Any] | None) -> float | None:
    return None if entry is None else float(entry["median"])


def _ratio(numerator: float | None, denominator: float | None) -> float | None:
    return None if numerator is None or denominator is None else numerator / denominator


def _times(value: float | None, factor: float) -> float | None:
    return None if value is None else value * factor


def _models(peaks: Sequence[Mapping[str, Any]]) -> float | None:
    """Return how many models more a process holds with a large model than with a small one."""
    highest = {
        size: max((entry["peak_bytes"] for entry in peaks if entry["model_bytes"] == size), default=None)
        for size in (SMALL, LARGE)
    }
    small, large = highest[SMALL], highest[LARGE]
    return None if small is None or large is None else (large - small) / (LARGE - SMALL)


def _flatness(memory: Sequence[Mapping[str, Any]], model_bytes: int) -> float | None:
    peaks = {entry["clients"]: entry["peak_bytes"] for entry in memory if entry["model_bytes"] == model_bytes}
    return _ratio(peaks.get(32), peaks.get(2))


def _seconds(value: float) -> str:
    return f"{value * 1000:.1f} ms" if value < 1 else f"{value:.2f} s"


def _number(value: float) -> str:
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"
