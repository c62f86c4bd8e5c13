"""The seconds of a round with two clients, beside the floor, the bare channel and stock Flower.

Repetitions alternate between the systems, so that a busy minute affects all of them.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.bench import bare, figures, hanse, parts, stock
from tests.bench.figures import MB

FLOOR_LIMITS = {MB: 1.7, 100 * MB: 1.25}
"""Against the floor with a relay."""

HANSE, FLOOR, CHANNEL, FLOWER = "Hanse", "lower bound with a relay", "bare channel", "stock Flower"
NO_RELAY = "lower bound without a relay"
NO_GATES = "without gates (`--pool`)"

_ROUNDS_BY_SIZE = {MB: 60, 100 * MB: 8}

Timings = dict[tuple[str, int], figures.Spread]
"""By system and model bytes."""


def _hanse(
    directory: Path,
    *,
    model_bytes: int,
    rounds: int,
    timeout_seconds: float,
    has_gates: bool = True,
) -> list[dict[str, float]]:
    return hanse.no_op(
        directory,
        clients=2,
        model_bytes=model_bytes,
        rounds=rounds,
        timeout_seconds=timeout_seconds,
        has_gates=has_gates,
    ).rounds


_SYSTEMS: dict[str, Callable[..., list[dict[str, float]]]] = {
    HANSE: _hanse,
    NO_GATES: functools.partial(_hanse, has_gates=False),
    FLOOR: functools.partial(bare.no_op, program="tests.bench.floor", has_relays=True),
    NO_RELAY: functools.partial(bare.no_op, program="tests.bench.floor"),
    CHANNEL: functools.partial(bare.no_op, program="tests.bench.channel"),
    FLOWER: stock.no_op,
}


def _time(
    run: parts.Run, systems: Sequence[str], rounds_by_size: Mapping[int, int], repetitions: int = 1
) -> Timings:
    if run.quick:
        rounds_by_size, repetitions = {MB: 2}, 1
    samples: dict[tuple[str, int], list[float]] = {}
    for size, rounds in list(rounds_by_size.items()) * repetitions:
        for system in systems:
            with run.step(f"{system}, {size // MB} MB") as directory:
                lines = _SYSTEMS[system](directory, model_bytes=size, rounds=rounds, timeout_seconds=180)
                samples.setdefault((system, size), []).extend(line["seconds"] for line in lines[1:])
    return {key: figures.spread(seconds) for key, seconds in samples.items() if seconds}


def _ratio(timings: Timings, system: str, baseline: str, size: int) -> float | None:
    if (system, size) in timings and (baseline, size) in timings:
        return timings[system, size].median / timings[baseline, size].median
    return None


def _tabulate(run: parts.Run, timings: Timings) -> None:
    run.table(
        ("", "model", "median", "lowest", "highest", "rounds", "Hanse / this"),
        (
            (
                system,
                f"{size // MB} MB",
                *timing.durations,
                timing.number,
                figures.number(_ratio(timings, HANSE, system, size)),
            )
            for (system, size), timing in sorted(timings.items(), key=lambda entry: entry[0][1])
        ),
    )


def judge(run: parts.Run, timings: Timings) -> None:
    for size, limit in FLOOR_LIMITS.items():
        text = f"a round at {size // MB} MB, against the {FLOOR}"
        run.target(text, limit, _ratio(timings, HANSE, FLOOR, size), "times")


def _beside_others(run: parts.Run) -> None:
    timings = _time(run, (HANSE, NO_GATES, FLOOR), _ROUNDS_BY_SIZE, repetitions=2)
    try:
        timings |= _time(run, (NO_RELAY, CHANNEL), _ROUNDS_BY_SIZE)
        timings |= _time(run, (FLOWER,), dict.fromkeys(_ROUNDS_BY_SIZE, 4))
    finally:
        judge(run, timings)
        _tabulate(run, timings)


def _gigabyte(run: parts.Run) -> None:
    _tabulate(run, _time(run, (HANSE, FLOOR), {1000 * MB: 4}))


PART = parts.Part("rounds", "A round with two clients", 350, _beside_others)
GIGABYTE_PART = parts.Part("gigabyte", "A model of 1 GB", 200, _gigabyte)
