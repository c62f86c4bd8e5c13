"""The CPU time and the memory of a gate that forwards models."""

from __future__ import annotations

from tests.bench import figures, hanse, parts
from tests.bench.figures import MB


def _measure(run: parts.Run) -> None:
    rows = []
    seconds_per_gb = peak_mb = None
    for size, rounds in ((MB, 4),) if run.quick else ((MB, 60), (100 * MB, 8)):
        with run.step(f"{size // MB} MB") as directory:
            # A fork's memory would include that of its server.
            training = hanse.no_op(
                directory,
                clients=2,
                model_bytes=size,
                rounds=rounds,
                timeout_seconds=300,
                has_forks=False,
            )
            peaks = [peak for name, peak in training.peak_bytes.items() if name.endswith(".gate")]
            rows.append((f"{size // MB} MB", figures.duration(training.gate_seconds / len(peaks) / rounds)))
            if size == 100 * MB:
                seconds_per_gb, peak_mb = training.gate_seconds / training.moved_bytes * 1e9, max(peaks) / MB
    run.target("a gate's CPU time", 3.0, seconds_per_gb, "s/GB")
    run.target("a gate's memory", 110, peak_mb, "MB")
    run.table(("model", "one gate's CPU time for a round"), rows)


PART = parts.Part("gate", "The gate", 40, _measure)
