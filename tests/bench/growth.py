"""Whether late rounds of long trainings need more time or memory than early ones."""

from __future__ import annotations

from tests.bench import figures, hanse, many, parts


def _judge(run: parts.Run, subject: str, growth: figures.Growth) -> None:
    run.target(f"seconds of late {subject}, against early ones", 1.25, growth.seconds, "times")
    # Flower keeps about 2 kB of metrics for each round.
    run.target(f"memory of late {subject}, against early ones", 1.5, growth.memory, "times")


def _measure(run: parts.Run) -> None:
    short_rounds, clusters, rounds = (20, 5, 20) if run.quick else (3000, 300, 40)
    with run.step(f"{short_rounds} short rounds") as directory:
        training = hanse.no_op(
            directory, clients=2, model_bytes=10_000, rounds=short_rounds, timeout_seconds=300
        )
        _judge(run, "short rounds", figures.growth(training.rounds))
    with run.step(f"{rounds} rounds of {clusters} clusters") as directory:
        directory.mkdir()
        lines = many.rounds(directory, clients=clusters, number=rounds)
        _judge(run, "rounds of many clusters", figures.growth(lines))


PART = parts.Part("growth", "Long trainings", 120, _measure)
