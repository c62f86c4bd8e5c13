"""The peak memory of aggregator and clients, by the size of the model and the number of clients."""

from __future__ import annotations

from collections.abc import Mapping

from tests.bench import hanse, machine, parts
from tests.bench.figures import MB

_SIZES = ((MB, 2), (10 * MB, 2), (10 * MB, 32), (100 * MB, 2), (100 * MB, 8))

Peaks = Mapping[tuple[int, int], int]
"""Bytes, by model bytes and number of clients."""


def _models(peaks: Peaks) -> float | None:
    """Return how many models more a process holds with 100 MB than with 1 MB."""
    small, large = ([peaks[key] for key in peaks if key[0] == size] for size in (MB, 100 * MB))
    return (max(large) - max(small)) / (99 * MB) if small and large else None


def judge(run: parts.Run, aggregator: Peaks, client: Peaks) -> None:
    few, many = aggregator.get((10 * MB, 2)), aggregator.get((10 * MB, 32))
    run.target("the aggregator's memory for a model of 100 MB", 1.5, _models(aggregator), "models")
    run.target(
        "the same from 2 to 32 clients, 10 MB model", 1.1, many / few if few and many else None, "times"
    )
    run.target("a client's memory for a model of 100 MB", 2.2, _models(client), "models")


def _measure(run: parts.Run) -> None:
    aggregator, client = {}, {}
    for size, clients in _SIZES[:1] if run.quick else _SIZES:
        with run.step(f"{clients} clients, {size // MB} MB") as directory:
            # Each client holds a few models, and each edge needs about 200 MB besides.
            needed, available = clients * (200 * MB + 7 * size), machine.available_bytes()
            if available is not None and available < needed:
                raise hanse.BenchError(f"it needs {needed / 1e9:.0f} GB, and {available / 1e9:.0f} are free")
            peaks = hanse.no_op(
                directory, clients=clients, model_bytes=size, rounds=4, timeout_seconds=300
            ).peak_bytes
            aggregator[size, clients] = peaks["aggregator"]
            if clients == 2:  # more clients may share a process
                client[size, clients] = max(peak for name, peak in peaks.items() if name.endswith(".client"))
    judge(run, aggregator, client)
    run.table(
        ("model", "clients", "aggregator's peak"),
        (
            (f"{size // MB} MB", clients, f"{peak / MB:.0f} MB")
            for (size, clients), peak in aggregator.items()
        ),
    )


PART = parts.Part("memory", "Peak memory", 100, _measure)
