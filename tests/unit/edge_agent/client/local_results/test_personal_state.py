"""The state that a client stores with a model, for an app with `personal-state`."""

from __future__ import annotations

import json
import pathlib
import shutil

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict

from edge_agent.client import config as client_config
from edge_agent.client.local_results import kept_models, personal_evaluations
from federation.api.statuses import kept_models as words
from federation.apps import bundle
from federation.flower import host
from federation.models import personal_state, stored_models
from tests.fakes import personal_app


def fit_once(message: Message, context: Context) -> Message:
    """Fit the edge's level times the weight, and report what was fitted."""
    weight = message.content["arrays"]["weight"].numpy()
    if "own/part" not in context.state:
        context.state["own/part"] = ArrayRecord({"level": Array(weight * context.node_config["level"])})
    message.content["arrays"]["weight"] = Array(np.zeros(1))  # as an app that puts its own layers in
    metrics = MetricRecord({"auc": float(context.state["own/part"]["level"].numpy()[0])})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def fit_always(message: Message, context: Context) -> Message:
    context.state.clear()
    return fit_once(message, context)


class Edge:
    def __init__(self, place: pathlib.Path, app: pathlib.Path | None = None) -> None:
        host.prepare_process(1, 2)
        self.place, self.packed = place, bundle.pack(app or personal_app.write(place / "app"))
        (place / "bundle").mkdir()
        (place / "bundle/0").write_bytes(self.packed.data)

    def evaluate(self, version: int, level: float, app=fit_once, dataset: str = "heart", **fields) -> Message:
        """Start a client that evaluates the model whose weight is its version."""
        fields = {"has_personal_state": True, "metric": "auc"} | fields
        model = client_config.KeptModel(
            directory=self.place / "models", name=f"a.{version}", training="lab/a", **fields
        )
        config = client_config.ClientConfig(
            **dict.fromkeys(("cluster", "training_namespace", "training_name", "training_uid"), "x"),
            dataset=dataset,
            aggregator_address="127.0.0.1:9",
            aggregator_server_name="x",
            credential_directory=self.place,
            state_directory=self.place,
            termination_log=self.place / "last-words",
            app_bundle=self.place / "bundle",
            app_digest=self.packed.digest,
            node_config={"data": str(self.place / "data")},
            kept_model=model,
            only_evaluates=True,
        )
        message = Message(RecordDict({"arrays": ArrayRecord(self.arrays(version))}), 2, "evaluate")
        left_over = RecordDict({"own/part": ArrayRecord({"level": Array(np.full(1, -1.0))})})
        context = host.make_context(1, 2, {"level": level}, {}, left_over)
        return kept_models.for_services(app, config)(message, context)

    def arrays(self, version: int) -> dict[str, Array]:
        return {"weight": Array(np.full(1, float(version))), "columns": Array(np.zeros(1))}

    def read_report(self) -> tuple[dict[str, str], tuple[str, ...]]:
        return words.from_words((self.place / "last-words").read_text())

    def read_level(self, version: int, dataset: str = "heart") -> float:
        stored = stored_models.open_model(self.place / f"models/a.{version}")
        assert stored.arrays["weight"] == version
        state = personal_state.read(stored.directory / personal_state.FILE, stored.card["sha256"], dataset)
        return state["own/part"]["level"].item()


@pytest.fixture
def edge(tmp_path: pathlib.Path) -> Edge:
    edge = Edge(tmp_path)
    edge.evaluate(2, level=10)
    return edge


def test_each_version_is_measured_with_the_state_of_its_first_evaluation(edge: Edge) -> None:
    edge.evaluate(3, level=100, beside="a.2")
    measured, _ = edge.read_report()
    assert (measured["value"], measured["beside_value"], measured["has_state"]) == ("300.0", "20.0", "true")
    edge.evaluate(3, level=1000, beside="a.2", is_stored=True)
    assert edge.read_report()[0] == measured
    assert (edge.read_level(2), edge.read_level(3)) == (20, 300)


def test_an_evaluation_that_changes_its_copy_has_no_value(edge: Edge) -> None:
    edge.evaluate(3, level=100, app=fit_always, beside="a.2")
    measured, _ = edge.read_report()
    assert (measured["value"], measured["beside_value"], measured["changed_state"]) == (
        "300.0",
        "nan",
        "true",
    )
    edge.evaluate(2, level=100, app=fit_always, is_stored=True)
    measured, _ = edge.read_report()
    assert (measured["value"], measured["changed_state"]) == ("nan", "true")
    assert edge.read_level(2) == 20


def test_a_state_is_used_only_for_its_dataset(edge: Edge) -> None:
    edge.evaluate(3, level=100, dataset="lungs", beside="a.2")
    assert edge.read_report()[0]["beside_value"] == "nan"
    assert edge.evaluate(2, level=100, dataset="lungs", is_stored=True).has_error()
    with pytest.raises(stored_models.ModelUnreadable, match='not fitted on the dataset "lungs"'):
        edge.read_level(2, "lungs")


@pytest.mark.parametrize("damage", ["flipped", "empty", "of another version", "gone", "all gone"])
def test_a_damaged_state_is_reported_as_lost_and_not_fitted_again_in_silence(edge: Edge, damage: str) -> None:
    file = edge.place / "models/a.2" / personal_state.FILE
    edge.evaluate(3, level=10)
    contents = {
        "flipped": file.read_bytes()[:-1] + b"\x01",
        "empty": b"",
        "of another version": (edge.place / "models/a.3" / personal_state.FILE).read_bytes(),
    }
    file.unlink()
    if damage in contents:
        file.write_bytes(contents[damage])
    if damage == "all gone":
        shutil.rmtree(file.parent)
    assert "the hub will send it again" in edge.evaluate(2, level=100, is_stored=True).error.reason
    assert edge.read_report()[1] == ()


@pytest.mark.parametrize(
    ("record", "why"),
    [
        (ConfigRecord({"threshold": 0.3}), "store it as an ArrayRecord"),
        (ArrayRecord([np.array(["ill"])]), "only have arrays of numbers or booleans"),
    ],
)
def test_a_state_that_cannot_be_served_fails_the_evaluation(edge: Edge, record: object, why: str) -> None:
    def app(message: Message, context: Context) -> Message:
        context.state["more"] = record
        return fit_once(message, context)

    with pytest.raises(personal_evaluations.UnusableState, match=why):
        edge.evaluate(3, level=1, app=app)
    assert not (edge.place / "models/a.3").exists()


def test_further_ranks_keep_their_records_and_the_predictor_does_not_get_them(edge: Edge) -> None:
    def app(message: Message, context: Context) -> Message:
        context.state["hanse.dev/rank-1/part"] = ArrayRecord([np.arange(6).reshape(2, 3).T])
        context.state["hanse.dev/rank-1/hanse.dev/generators"] = ConfigRecord({"states": "x"})
        return fit_once(message, context)

    edge.evaluate(3, level=1, app=app)
    place = edge.place / "models/a.3"
    state = personal_state.read(
        place / personal_state.FILE, stored_models.read_card(place)["sha256"], "heart"
    )
    assert state["hanse.dev/rank-1/part"]["0"].tolist() == [[0, 3], [1, 4], [2, 5]]
    assert list(personal_state.select_for_predictor(state)) == ["own/part"]


def test_another_app_stores_no_state_and_a_model_of_a_table_gets_the_edges_headers(
    tmp_path: pathlib.Path,
) -> None:
    app = personal_app.write(tmp_path / "app", personal_app.PYPROJECT.replace("= true", "= false"))
    (app / "tiny/reader.py").write_text("from federation.tables import reading\n")
    (tmp_path / "data").mkdir()
    (tmp_path / "data/rows.csv").write_text("Bed No,age\n1,70\n")
    Edge(tmp_path, app).evaluate(2, level=10, has_personal_state=False)
    names = {file.name for file in (tmp_path / "models/a.2").iterdir()}
    assert names == {"app.fab", "card.json", "evaluation.json", "model.safetensors"}
    assert json.loads((tmp_path / "models/a.2/card.json").read_text())["table_columns"] == ["age", "bed no"]
