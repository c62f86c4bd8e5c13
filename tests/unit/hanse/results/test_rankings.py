"""Only comparable figures are ranked, and settings are compared by their mean over the seeds."""

import itertools

import pytest

from coordinator.models import run_outcome
from coordinator.models.runs import Notes, Record
from coordinator.models.training_view import Training
from hanse.api import calls
from hanse.api.results import Run, Runs
from hanse.results import rankings
from hanse.simulation import sweep_files

NUMBERS = itertools.count()


def run(accuracy, settings, *, code="a", phase="Evaluate", partition=None, states=(), **basis) -> Record:
    report = {
        "state": "Failed" if accuracy is None else "Completed",
        "metrics": [{"round": 1, "phase": phase, "values": {"accuracy": accuracy}}],
        "configuration": {"appDigest": code, "runConfig": settings},
        "basis": {"data": "rows", "asked": ["kiel", "riga"], "failed": {}} | basis,
        "partition": partition,
    }
    status = {"clusters": [{"name": name, "state": state} for name, state in dict(states).items()]}
    return Record(
        Training({"status": status}), simulation=f"run-{next(NUMBERS)}", report=run_outcome.read(report)
    )


def seeded(seed: str = "seed", **values_by_rate: list) -> list[Record]:
    return [
        run(value, {seed: number, "rate": rate})
        for rate, values in values_by_rate.items()
        for number, value in enumerate(values)
    ]


@pytest.mark.parametrize("seed", ["seed", "split-seed", "random_state", "spec.strategy.parameters.seed"])
def test_the_luckiest_run_does_not_win(seed: str) -> None:
    runs = seeded(seed, lucky=[0.95, 0.5, 0.5], steady=[0.8, 0.7, 0.9])
    steady, lucky = rankings.rank(runs).groups
    assert steady.settings == (("rate", "steady"),)
    assert (steady.mean, steady.deviation) == pytest.approx((0.8, 0.1))
    assert lucky.document()["runs"] == [record.run for record in runs[:3]]
    assert rankings.rank(runs, reverse=True).groups == [lucky, steady]


def test_settings_with_which_a_seed_fails_come_last() -> None:
    ranking = rankings.rank(seeded(broken=[None, float("nan")], fragile=[0.99, None], steady=[0.6, 0.6]))
    assert sweep_files.build_table(ranking) == [
        ["rate", "accuracy"],
        ["steady", "0.6000 ± 0.0000 (2)"],
        ["fragile", "0.9900 (1 of 2)"],
        ["broken", "no result"],
    ]
    assert sweep_files.format_markdown(ranking).count("has the state Failed") == 2


def test_a_run_of_a_sweep_that_ended_before_its_hub_started_is_not_pending() -> None:
    assert Record(Training({}), has_exited=True, notes=Notes(name="seed=2")).state == "Interrupted"


def test_python_gets_a_best_run_despite_a_failed_seed_or_other_data(capsys: pytest.CaptureFixture) -> None:
    runs = Runs(map(Run, seeded(fragile=[0.6, None, 0.7])))
    assert runs.best() is runs[2]
    assert "only 2 of 3 seeds" in "".join(capsys.readouterr())
    runs = Runs(
        Run(run(accuracy, {}, partition={"alpha": alpha})) for accuracy, alpha in ((0.9, 9), (0.6, 1))
    )
    assert runs.best() is runs[1]
    assert "only the runs with partition.alpha=1 are ranked" in "".join(capsys.readouterr())


def test_without_a_varying_seed_each_run_stands_alone() -> None:
    assert not rankings.rank(seeded(fast=[0.9], slow=[0.8])).has_seeds
    assert not rankings.rank(seeded("seedlings", fast=[0.9, 0.8])).has_seeds


@pytest.mark.parametrize(
    ("difference", "reason"),
    [
        ({"code": "b"}, "its code differs"),
        ({"data": "others"}, "its data differ"),
        ({"phase": "Train"}, "another phase, Train"),
        ({"phase": "ServerEvaluate"}, "another phase, ServerEvaluate"),
        ({"asked": ["kiel"]}, "measured without riga"),
        ({"asked": ["kiel", "oslo"]}, "other edges"),
        ({"failed": {"riga": "KeyError: age"}}, "riga failed in the measured round (KeyError: age)"),
    ],
)
def test_a_figure_with_another_key_is_left_out_with_the_reason(difference: dict, reason: str) -> None:
    runs = [run(0.7, {"rate": 1}), run(0.8, {"rate": 2}), run(0.99, {"rate": 3}, **difference)]
    ranking = rankings.rank(runs)
    assert ranking.best.runs == (runs[1],)
    (sentence,) = ranking.describe_left_out()
    assert sentence.startswith(runs[2].run) and reason in sentence
    assert ranking.sort_runs(runs[::-1]) == [runs[1], runs[0], runs[2]]


def test_a_failed_edge_counts_against_most_runs_but_not_against_all() -> None:
    failing = [run(0.9, {"rate": rate}, failed={"riga": "No."}) for rate in (1, 2)]
    assert not rankings.rank(failing).incomparable
    whole = run(0.5, {"rate": 3})
    assert rankings.rank([whole, *failing]).best.runs == (whole,)


def test_a_repeated_seed_counts_once() -> None:
    (group,) = rankings.rank([*seeded(one=[0.1, 0.6]), *seeded(one=[0.8])]).groups
    assert (group.mean, group.seeds) == (pytest.approx(0.7), 2)


def test_methods_are_ranked_within_each_partition_whose_parts_differ_by_seed() -> None:
    means = {(0.1, "=a|b"): 0.5, (0.1, "c"): 0.25, (10, "=a|b"): 0.625, (10, "c"): 0.75}
    runs = [
        run(
            mean + seed / 8,
            {"method": method, "seed": seed},
            partition={"alpha": alpha, "seed": seed},
            data=f"{alpha} {seed}",
            asked=[f"sampled-{seed}"],
        )
        for (alpha, method), mean in means.items()
        for seed in (-1, 0, 1)
    ]
    ranking = rankings.rank(runs)
    assert ranking.best is None and not ranking.incomparable
    assert [dict(group.settings)["method"] for group in ranking.winners] == ["=a|b", "c"]
    assert sweep_files.format_markdown(ranking).splitlines()[:3] == [
        "| method | partition.alpha=0.1 | partition.alpha=10 |",
        "| --- | --- | --- |",
        "| =a\\|b | 0.5000 ± 0.1250 (3) | 0.6250 ± 0.1250 (3) |",
    ]
    assert sweep_files.format_csv(ranking).splitlines()[:2] == [
        "partition.alpha,method,metric,mean,std,seeds,Evaluate.accuracy.mean,Evaluate.accuracy.std",
        "0.1,'=a|b,accuracy,0.5,0.125,3,0.5,0.125",
    ]


def test_a_sampled_evaluation_counts_with_a_note_and_an_absent_edge_does_not() -> None:
    runs = [
        run(0.9, {"rate": 1}, asked=["kiel"], states={"kiel": "Reported", "riga": "Completed"}),
        run(0.4, {"rate": 2}, asked=["riga"], states={"kiel": "Selected", "riga": "Reported"}),
        run(0.99, {"rate": 3}, asked=["kiel"], states={"kiel": "Reported", "riga": "Failed"}),
    ]
    ranking = rankings.rank(runs)
    assert ranking.best.runs == (runs[0],)
    assert ranking.incomparable == {runs[2].run: "it was measured without riga"}
    assert "In 2 of 2 runs, only a sample" in sweep_files.format_markdown(ranking)


def test_the_table_says_what_was_measured_and_the_csv_has_the_other_evaluation() -> None:
    record = run(0.4, {}, phase="ServerEvaluate")
    record.report.metrics.append({"round": 1, "phase": "Evaluate", "values": {"accuracy": 0.9}})
    record.report.rounds, record.report.dataUse = 1, {"warning": "No client has used its dataset."}
    ranking = rankings.rank([record])
    table = sweep_files.format_markdown(ranking)
    assert "from the server's evaluation in the last round" in table and "No client has used" in table
    assert sweep_files.format_csv(ranking).splitlines()[1] == "accuracy,0.4,,1,0.9,,0.4,"


def test_a_difference_within_the_spread_gets_a_note() -> None:
    (note,) = rankings.rank(seeded(fast=[0.7, 0.9], slow=[0.78, 0.79])).describe_caveats()
    assert "rate=fast and rate=slow" in note
    assert not rankings.rank(seeded(fast=[0.88, 0.9], slow=[0.78, 0.79])).describe_caveats()


def test_a_run_without_a_report_is_no_partition() -> None:
    killed = Record(Training({}), simulation="killed", has_exited=True)
    runs = [killed, *(run(0.5, {}, partition={"alpha": alpha}) for alpha in (0.1, 1))]
    ranking = rankings.rank(runs)
    assert len(ranking.partitions) == 2 and ranking.sort_runs(runs)[-1] is killed


def test_pythons_texts_keep_only_the_quotes_that_they_need() -> None:
    assert calls.yaml_values("method", ["fedavg", "no", "1e-3", "a: b", 2]) == [
        "fedavg",
        '"no"',
        '"1e-3"',
        '"a: b"',
        "2",
    ]


@pytest.mark.promise("A sweep over folds reports their mean, and never the easiest fold")
@pytest.mark.parametrize("fold", ["fold", "cv-fold", "fold_index"])
def test_folds_are_averaged_like_seeds(fold: str) -> None:
    ranking = rankings.rank(seeded(fold, lucky=[0.95, 0.5, 0.5], steady=[0.8, 0.7, 0.9]))
    assert sweep_files.build_table(ranking)[1] == ["steady", "0.8000 ± 0.1000 (3)"]
    assert sweep_files.describe_table(ranking).endswith("(number of folds)")


@pytest.mark.parametrize(
    ("setting", "values"),
    [
        *((setting, (0, 1)) for setting in ("folds", "k-fold", "n_fold", "scaffold", "bn-fold")),
        ("fold", (False, True)),
        ("fold", ("mean", "sum")),
        ("cv-fold", (5, 10)),
    ],
)
def test_a_setting_that_is_no_index_of_a_fold_is_ranked(setting: str, values: tuple) -> None:
    runs = [run(accuracy, {setting: value}) for accuracy, value in zip((0.6, 0.9), values, strict=True)]
    assert rankings.rank(runs).best.runs == (runs[1],)


def test_some_of_the_folds_are_averaged_too() -> None:
    assert rankings.rank([run(0.6, {"fold": 0}), run(0.8, {"fold": 3})]).best.mean == pytest.approx(0.7)


@pytest.mark.parametrize(("metrics", "warns"), [({"sensitivity": 0.1}, True), ({}, False)])
def test_accuracy_is_no_guide_to_a_threshold(metrics: dict, warns: bool) -> None:
    runs = [run(0.7, {"threshold": 0.1}), run(0.9, {"threshold": 0.9})]
    for record in runs:
        record.report.metrics[0]["values"] |= metrics
    assert ("finds few of them" in " ".join(rankings.rank(runs).describe_caveats())) == warns
