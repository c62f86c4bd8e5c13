"""The example of `make simulate`, beside the same app in Flower's simulation engine."""

from __future__ import annotations

from tests.bench import figures, hanse, parts, stock


def _measure(run: parts.Run) -> None:
    trainings, timings = [], {}
    for _ in range(1 if run.quick else 3):
        with run.step("Hanse") as directory:
            trainings.append(hanse.hospitals(directory))
    if trainings:
        rounds = figures.spread([training.rounds_seconds for training in trainings])
        run.target("twenty rounds of the hospitals", 3, rounds.median, "s")
        timings = {"twenty rounds": rounds}
    if not run.quick:
        with run.step("Flower's own simulation (Ray)") as directory:
            lines = stock.simulation(directory, hanse.HOSPITALS, nodes=4, rounds=20, timeout_seconds=120)
            timings["one round in Flower's own simulation (Ray)"] = figures.after_the_first(lines)
    run.table(
        ("", "median", "lowest", "highest"), ((text, *timing.durations) for text, timing in timings.items())
    )


PART = parts.Part("hospitals", "The hospitals", 45, _measure)
