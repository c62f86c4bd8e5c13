"""The report claims a gain only if its interval supports it, and says what it does not know."""

import dataclasses
import html
import json
import re
from collections.abc import Mapping
from pathlib import Path

import pytest

from coordinator.models.run_outcome import Outcome
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.models import round_history
from federation.models.round_history import Reply
from hanse.common.session.session import Session
from hanse.projects.reports import (
    alone_in_simulation,
    fairness,
    report_comparison,
    report_page,
    report_sentence,
)
from hanse.projects.reports.model_matrix import EvaluatedModel, Matrix, Rivals
from tests.fakes import histories, resources

TRAINED = 400
USE = {
    "task": "classification: predicts kind, one of 2 classes",
    "columns": [{"names": ["beak", "wing"], "used": True}, {"names": ["id"], "used": False}],
}


def replies(rows: int, metric: str = "accuracy", **values: float) -> dict[str, Reply]:
    def metrics(value: float) -> dict[str, float]:
        return {metric: value} | ({"mse": 1.5 * value**2} if metric == "mae" else {})

    return {name: Reply("Reported", examples=rows, metrics=metrics(value)) for name, value in values.items()}


def run_of(directory: Path, evaluations: Mapping[str, Reply]) -> Record:
    phase = round_history.measurements_document(round_history.Phase(clusters=evaluations))
    examples = dict.fromkeys(evaluations, TRAINED)
    card = {"round": 1, "sha256": histories.SHA256, "examples": examples, "data_use": USE}
    (directory / "card.json").write_text(json.dumps(card | {"kept_metrics": {"Evaluate": phase}}))
    training = resources.training("study", "lab", app={"source": {"path": "app"}}, dataset="birds")
    return Record(Training(training | {"status": {"phase": "Completed"}}), "run", directory)


def words(matrix: Matrix) -> str:
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", report_page.html(matrix))).split())


def compared(directory: Path, rows: int, metric: str = "accuracy") -> Matrix:
    own = {
        "bern": EvaluatedModel(replies(rows, metric, bern=0.7, chur=0.5)),
        "chur": EvaluatedModel(replies(rows, metric, bern=0.8, chur=1)),
    }
    return Matrix(run_of(directory, replies(rows, metric, bern=0.9, chur=0.9)), Rivals(own))


def test_the_first_sentence_says_what_is_predicted_and_who_gains(tmp_path: Path) -> None:
    assert report_sentence.summarize(compared(tmp_path, 100)) == (
        "Compared with training alone, by accuracy on each cluster's own rows, 1 of 2 clusters gains "
        "(bern), 1 loses (chur) and 0 show no clear difference. "
        "The loss is at chur, where the federated model's accuracy differs by -0.100 (95 % interval -0.174 "
        "to -0.042). "
        "The model predicts kind (one of 2 classes) from beak and wing, with accuracy 0.900 (95 % interval "
        "0.851 to 0.934) on 200 evaluation rows of all clusters; on these rows it is better than the own "
        "model of bern."
    )


def test_the_largest_loss_has_its_size_and_each_cluster_its_verdict(tmp_path: Path) -> None:
    """The interval of 0.9 - 1.0 on 100 rows is Newcombe's, from Wilson's 0.826 to 0.945 and 0.963 to 1."""
    alone = {"bern": 0.5, "chur": 1.0, "sion": 0.95}
    rivals = Rivals({name: EvaluatedModel(replies(100, **{name: value})) for name, value in alone.items()})
    matrix = Matrix(run_of(tmp_path, replies(100, bern=0.9, chur=0.9, sion=0.6, zug=0.7)), rivals)
    assert "largest loss is at sion, where the federated model's accuracy differs by -0.350" in words(matrix)
    clusters = json.loads(json.dumps(report_comparison.list_verdicts(matrix)))
    assert [cluster["verdict"] for cluster in clusters] == ["Better", "Worse", "Worse", "NotCompared"]
    chur = clusters[1]
    assert (chur["name"], chur["rows"], chur["federated"]["value"], chur["alone"]["value"]) == (
        "chur",
        100,
        0.9,
        1,
    )
    assert chur["difference"]["interval"] == pytest.approx([-0.174, -0.042], abs=0.001)


def test_a_task_in_other_words_is_quoted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(USE, "task", "classification: tells images of cat, dog apart")
    assert report_sentence.describe(compared(tmp_path, 100)).startswith(
        "The model (classification: tells images of cat, dog apart) has been trained, with accuracy 0.900"
    )


def test_no_release_is_blamed_for_an_edge_that_holds_out_nobody(tmp_path: Path) -> None:
    run = run_of(tmp_path, replies(100, bern=0.9) | replies(0, chur=0))
    page = words(Matrix(run, Rivals({"bern": EvaluatedModel(replies(100, bern=0.7))})))
    assert "It has evaluated no row" in page and "may withhold all metrics" not in page


@pytest.mark.promise("A report claims no gain that its intervals do not support")
def test_the_same_figures_from_few_rows_prove_nothing(tmp_path: Path) -> None:
    summary = report_sentence.summarize(compared(tmp_path, 5))
    assert "0 of 2 clusters gain, 0 lose and 2 show no clear difference (bern and chur)." in summary
    assert summary.endswith("it is not clearly better than any cluster's own model.")


def test_a_lower_error_is_better(tmp_path: Path) -> None:
    sentence = report_sentence.summarize(compared(tmp_path, 2000, "mae"))
    assert "1 of 2 clusters gains (chur), 1 loses (bern)" in sentence


def test_a_metric_without_an_interval_gets_a_matrix_and_no_verdict(tmp_path: Path) -> None:
    page = words(compared(tmp_path, 100, "dose"))
    assert "1 of 2 clusters has a higher value (bern), 1 has a lower value (chur)" in page
    assert "bern alone 0.600 0.700 0.500" in page
    assert "is better" not in page


def with_cases(**values: float) -> dict[str, Reply]:
    """As under an egress policy, the count of examples is the declared one."""
    spread = {
        "hanse.sd.dice": 0.1,
        "hanse.cases.dice": 12,
        "hanse.sd.dice/liver": 0.1,
        "hanse.cases.dice/liver": 8,
    }
    return {
        name: Reply("Reported", examples=TRAINED, metrics={"dice": value, "dice/liver": 1 - value, **spread})
        for name, value in values.items()
    }


def test_any_mean_with_a_spread_gets_verdicts_also_if_the_user_chooses_it(tmp_path: Path) -> None:
    run = run_of(tmp_path, with_cases(bern=0.6, chur=0.6, sion=0.6))
    own_values = {"bern": 0.85, "chur": 0.82, "sion": 0.62}
    rivals = Rivals({name: EvaluatedModel(with_cases(**{name: value})) for name, value in own_values.items()})

    assert (
        words(Matrix(run, rivals))
        .partition(" lab/study ")[2]
        .partition(". ")[0]
        .endswith(
            "by dice on each cluster's own rows, 0 of 3 clusters gain, 2 lose (bern and chur) and 1 shows "
            "no clear difference (sion)"
        )
    )
    assert "2 of 3 clusters gain (bern and chur)" in report_sentence.answer(Matrix(run, rivals, "dice/liver"))
    assert "on 36 evaluation rows" in report_sentence.describe(Matrix(run, rivals))


def test_a_wide_matrix_continues_below_so_that_a_print_has_every_column(tmp_path: Path) -> None:
    values = {f"site-{number:02}": 0.5 for number in range(14)}
    rivals = Rivals({name: EvaluatedModel(replies(100, **values)) for name in values})

    page = report_page.html(Matrix(run_of(tmp_path, replies(100, **values)), rivals))

    headers = [re.findall('scope="col">([^<]*)', table) for table in page.split("<table>")]
    parts = [header[1:] for header in headers if header[:1] == ["model"]]
    assert max(map(len, parts)) <= 6
    assert [name for part in parts for name in part] == ["all clusters", *values]


def test_the_size_that_a_gate_declares_makes_no_interval(tmp_path: Path) -> None:
    page = words(compared(tmp_path, TRAINED))
    assert "1 of 2 clusters has a better value (bern), 1 has a worse value (chur)" in page
    assert (
        "differs by +0.200 at bern and -0.100 at chur, but without an interval, that may be chance." in page
    )
    assert "There are no intervals for bern, chur" in page


def test_missing_cells_have_their_reasons_and_stay_out_of_sums(tmp_path: Path) -> None:
    own = {
        "bern": EvaluatedModel(replies(100, bern=0.5, chur=0.5), {"sion": "Its owner refuses."}),
        "sion": EvaluatedModel(problem="Its owner refuses."),
    }
    page = words(Matrix(run_of(tmp_path, replies(100, bern=0.9, chur=0.9, sion=0.1)), Rivals(own)))
    assert "on the rows of bern and chur it is better than the own model of bern" in page
    assert "and 2 were not compared (chur and sion)." in page
    assert "sion has no figure for the model “bern alone”. Its owner refuses." in page
    assert "No model “sion alone”. Its owner refuses." in page


def test_an_own_model_that_a_gate_has_held_back_is_named_in_the_first_sentence(tmp_path: Path) -> None:
    own = {"bern": EvaluatedModel(replies(100, bern=0.5, chur=0.5), limits=("Clipped",))}
    matrix = Matrix(run_of(tmp_path, replies(100, bern=0.9, chur=0.9)), Rivals(own))
    assert report_sentence.answer(matrix).endswith("; the rules of bern have held back its own model.")
    assert "“bern alone” could be better without its gate: updates reach release.clipNorm" in words(matrix)


@pytest.mark.parametrize(("recorded", "is_unknown"), [({}, True), ({"gate_notices": {}}, False)])
def test_the_report_of_an_older_model_says_that_it_knows_nothing_of_gates(
    tmp_path: Path, recorded: dict, is_unknown: bool
) -> None:
    run = run_of(tmp_path, replies(100, bern=0.9, chur=0.9))
    card = tmp_path / "card.json"
    card.write_text(json.dumps(json.loads(card.read_text()) | recorded))
    assert ("did not record what the owners' rules held back" in words(Matrix(run, Rivals({})))) == is_unknown


def confusion(*counts: int) -> Reply:
    names = [f"confusion/{actual}/{predicted}" for actual in ("ill", "well") for predicted in ("ill", "well")]
    metrics = dict(zip(names, counts, strict=True)) | {"accuracy": (counts[0] + counts[3]) / sum(counts)}
    return Reply("Reported", examples=sum(counts), metrics=metrics)


@pytest.mark.promise(
    "A report says so if a model does not beat the commonest class, or never predicts a class"
)
@pytest.mark.parametrize(
    ("counts", "clause"),
    [
        (
            (0, 10, 0, 90),
            "does not beat always predicting the commonest class, well (0.900), and it never predicts the "
            "class ill;",
        ),
        ((2, 8, 1, 89), "does not clearly beat always predicting the commonest class, well (0.900);"),
        ((10, 0, 0, 90), "it beats always predicting the commonest class, well (0.900);"),
    ],
)
def test_the_first_sentence_compares_with_the_commonest_class(
    tmp_path: Path, counts: tuple, clause: str
) -> None:
    run = run_of(tmp_path, {"bern": confusion(*counts), "chur": confusion(*counts)})
    assert clause in report_sentence.summarize(Matrix(run, Rivals()))


def test_the_top_names_who_has_failed_and_what_has_changed_the_figures(tmp_path: Path) -> None:
    run = run_of(tmp_path, replies(100, bern=0.9, chur=0.9))
    card = json.loads((tmp_path / "card.json").read_text())
    card |= {"round": 2, "protection": {"masks": True, "noise_at": ["bern"]}}
    card["data_use"]["warnings"] = ["wing is in <inches> at chur."]
    (tmp_path / "card.json").write_text(json.dumps(card))
    outcomes = [("Reported", "Reported", "AppFailed"), ("Reported", "DeadlineMissed", "AppFailed")]
    with (tmp_path / round_history.FILE).open("w") as history:
        for number, own in enumerate(outcomes, start=1):
            phase = round_history.Phase(
                clusters=dict(zip(("bern", "chur", "sion"), map(Reply, own), strict=True))
            )
            print(round_history.to_line(round_history.Round(number, phases={"Train": phase})), file=history)

    top = words(Matrix(run, Rivals())).partition("Result")[0]

    for text in (
        "chur failed in 1 of 2 rounds (DeadlineMissed)",
        "sion took part in no round (AppFailed), so the model has not learned from its rows.",
        "The updates were masked",
        "Noise for differential privacy was added at bern",
        "wing is in <inches> at chur.",
    ):
        assert text in top


def test_a_recall_from_two_rows_has_a_warning(tmp_path: Path) -> None:
    evaluations = {
        "bern": confusion(18, 5, 2, 0),
        "chur": confusion(20, 0, 0, 0),
        "sion": confusion(20, 1, 1, 20),
    }
    page = words(Matrix(run_of(tmp_path, evaluations), Rivals()))
    assert "bern has too few evaluation rows to judge the class well (only 2)." in page
    assert "chur has no evaluation row of the class well" in page
    assert "0.000 only 2 rows" in page
    assert not re.search(r"\bsion has", page)


def test_the_figures_of_release_020_are_shown_if_the_data_are_gone(tmp_path: Path) -> None:
    run = run_of(tmp_path, replies(100, bern=0.9, chur=0.9))
    clusters = {"bern": {"metrics": {"accuracy": 0.6}}, "chur": {"metrics": {"accuracy": 0.9}}}
    (tmp_path / "alone.json").write_text(
        json.dumps({"sha256": histories.SHA256, "copies": 2, "clusters": clusters})
    )

    page = words(Matrix(run, alone_in_simulation.compare(Session(), run, None, is_asked=False)))

    assert "1 of 2 clusters gains (bern)" in page
    assert "An earlier version of Hanse has measured this model only on the rows of its own cluster." in page


@pytest.mark.parametrize(
    ("with_state", "shared_model", "is_personalized"),
    [
        ([], {}, False),
        (["bern"], {}, True),
        (["bern"], {"doubt": ""}, False),
        ([], {"doubt": "it is worse"}, True),
    ],
)
def test_a_personalized_model_is_compared_only_where_it_was_trained(
    tmp_path: Path, with_state: list[str], shared_model: dict, is_personalized: bool
) -> None:
    matrix, card = compared(tmp_path, 100), tmp_path / "card.json"
    card.write_text(json.dumps(json.loads(card.read_text()) | {"evaluated_with_state": with_state}))
    run = dataclasses.replace(matrix.run, report=Outcome(state="Completed", sharedModel=shared_model))
    page = words(Matrix(matrix.run, fairness.drop_unfair_figures(run, matrix.rivals)))
    assert "1 of 2 clusters gains (bern)" in page
    assert ("better than the own model" not in page) == is_personalized
    assert ("may keep personal layers" in page) == is_personalized
