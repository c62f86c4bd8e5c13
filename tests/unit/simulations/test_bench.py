"""The benchmark's own arithmetic: a table is only worth reading if it says what was measured."""

import os
import signal

import pytest

from tests.bench import __main__ as bench
from tests.bench import figures, memory, methods, parts, report, rounds, runner
from tests.bench.figures import MB
from tests.bench.realistic import comparison, sampled


def verdicts(run: parts.Run) -> dict[str, str]:
    return {target.text: target.verdict for target in run.targets}


@pytest.mark.parametrize(
    ("size", "baseline", "fast", "slow", "text"),
    [
        (MB, rounds.FLOOR, 1.6, 1.8, "a round at 1 MB, against the lower bound with a relay"),
        (100 * MB, rounds.FLOOR, 1.2, 1.3, "a round at 100 MB, against the lower bound with a relay"),
    ],
)
def test_a_slow_round_misses_its_target(
    size: int, baseline: str, fast: float, slow: float, text: str
) -> None:
    for seconds, verdict in ((fast, "met"), (slow, "not met")):
        run = parts.Run()
        rounds.judge(
            run, {(rounds.HANSE, size): figures.spread([seconds]), (baseline, size): figures.spread([1])}
        )
        assert verdicts(run)[text] == verdict


def test_the_highest_peak_decides_about_memory() -> None:
    run = parts.Run()
    memory.judge(run, {(MB, 2): 130 * MB, (100 * MB, 2): 270 * MB, (100 * MB, 8): 279 * MB}, {})
    assert verdicts(run)["the aggregator's memory for a model of 100 MB"] == "not met"


def test_the_systems_take_turns_and_have_medians_with_their_spread() -> None:
    turns = comparison.list_turns(3)
    assert all(len({*turns[place::3]}) == len({*turns[3 * place : 3 * place + 3]}) == 3 for place in range(3))
    cells = comparison.summarize(
        [(comparison.Round(seconds, 6, 1e6, 2e6), 10**9) for seconds in (42, 30, 31)]
    )
    assert cells[0] == "31.00 s (30.00 s to 42.00 s)"
    assert cells[3:] == ["1.0 MB", "2.0 MB", "1000.0 MB", "3"]


def test_a_realistic_round_follows_the_slower_site() -> None:
    """In the second round, the other site is the slower one. The lines need 2 s and a round trip."""
    times = ((1, 0, 28), (1, 1, 30), (2, 33, 64), (2, 34, 62))
    trainings = [{"round": number, "began": began, "ended": ended} for number, began, ended in times]
    samples = [
        comparison.Sample(at, down * MB, up * MB)
        for at, down, up in ((0.5, 50, 0), (1.1, 90, 0), (33.1, 110, 20), (34.1, 120, 20))
    ]

    measured = comparison.round_of(trainings, samples)

    assert measured == comparison.Round(seconds=34, other_seconds=3, down_bytes=15 * MB, up_bytes=10 * MB)
    assert measured.own_seconds == pytest.approx(0.98)


def test_sampled_rounds_are_compared_at_the_most_edges() -> None:
    measured = {
        (1000, sampled.LOOP): (10, 20, 0.5),
        (1000, sampled.FLOWER): (16, 50, 2.0),
        (1000, sampled.HANSE): (12, 60, 1.5),
        (100, sampled.FLOWER): (11, 40, 1.0),
        (100, sampled.HANSE): (10, 30, 1.2),
    }
    run = parts.Run()
    sampled.judge(
        run, {key: sampled.Result(figures.spread([each]), *rest) for key, (each, *rest) in measured.items()}
    )
    assert [target.value for target in run.targets] == pytest.approx([0.75, 1.2, 0.75, 1 / 3, 1.2])
    assert list(verdicts(run).values()) == ["met", "not met", "met", "met", "not met"]


def test_what_was_not_measured_is_not_called_met() -> None:
    run = parts.Run()
    rounds.judge(run, {})
    memory.judge(run, {}, {})
    assert set(verdicts(run).values()) == {"not measured"}


def test_a_part_without_new_figures_keeps_its_figures_and_their_date() -> None:
    def measured(date: str, seconds: float | None) -> parts.Run:
        return parts.Run(machine={"date": date}, targets=[figures.Target("a wait", 5, seconds, "s")])

    all_parts = [parts.Part(name, name.title(), 1, print) for name in ("gate", "memory", "start")]
    page = report.updated("", all_parts, {part.name: measured("Monday", 4) for part in all_parts})
    runs = {"memory": measured("Friday", 6), "start": measured("Friday", None)}

    _, skipped, repeated, failed = report.updated(page, all_parts, runs).split("## ")

    assert all("| 4 s |" in section and "Monday" in section for section in (skipped, failed))
    assert "| 6 s |" in repeated and "Friday" in repeated
    assert report.updated(page, all_parts, {}) == page


def test_the_page_has_the_method_and_only_the_output_has_targets() -> None:
    run = parts.Run(targets=[figures.Target("a wait", 5, 6, "s")])
    part = parts.Part("tables", "Tables", 1, print)

    page = report.updated("", [part], {"tables": run})

    assert methods.BY_PART["tables"] in page and "| a wait | 6 s |" in page
    assert "not met" not in page
    assert "| a wait | 5 s | 6 s | not met |" in report.output(part, run)


def test_each_part_has_a_section_in_the_manual() -> None:
    assert {part.name for part in bench.PARTS} == set(methods.BY_PART)


def test_figures_of_a_busy_machine_are_printed_and_stay_out_of_the_page() -> None:
    part = parts.Part("gate", "Gate", 1, print)
    run = parts.Run(targets=[figures.Target("a wait", 5, 6, "s")], is_disturbed=True)

    assert "a wait" not in report.updated("", [part], {"gate": run})
    assert "a wait" in report.output(part, run) and "other work" in report.output(part, run)


def test_the_time_of_a_single_run_is_printed_and_stays_out_of_the_page() -> None:
    part = parts.Part("gate", "Gate", 1, print)
    single = figures.Target("a transfer", 5, 6, "s", is_single=True)
    run = parts.Run(targets=[figures.Target("a wait", 5, 6, "s"), single])

    page = report.updated("", [part], {"gate": run})

    assert "a wait" in page and "a transfer" not in page
    assert "a transfer" in report.output(part, run)


def fail_twice(run: parts.Run) -> None:
    with run.step("first"):
        raise KeyError("port")
    run.target("a wait", 5, 4, "s")
    raise OSError("no space")


def crash(run: parts.Run) -> None:
    os.kill(os.getpid(), signal.SIGKILL)


@pytest.mark.full
def test_failures_of_a_part_are_reported_with_what_it_has_measured() -> None:
    crashed, failed = (
        runner.measure(parts.Part("part", "Part", 1, measure), quick=True, timeout_seconds=600)
        for measure in (crash, fail_twice)
    )
    assert crashed.failures == ["its process ended without a result"]
    assert failed.failures == ["first: KeyError: 'port'", "OSError: no space"]
    assert verdicts(failed) == {"a wait": "met"}
