"""A simulation's directory: read, changed by options, written again."""

import json
import random
from pathlib import Path

import hypothesis
import pytest
import yaml
from hypothesis import strategies as st

from federation.api import manifests
from federation.api.errors import ManifestError
from federation.apps import bundle
from hanse.apps import on_clusters
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import scenario
from tests.process import federations

HOSPITALS = Path(__file__).resolve().parents[5] / "simulations" / "hospitals"


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Three edges; the first two hold the parts of one dataset."""
    edges = {
        "a": {"partition-id": 0, "num-partitions": 2},
        "b": {"partition-id": 1, "num-partitions": 2},
        "c": {"file": "x"},
    }
    path = federations.SimulationFiles(edges).write(tmp_path / "scenario")
    cluster = {
        "apiVersion": federations.API,
        "kind": "EdgeCluster",
        "metadata": {"name": "a"},
        "spec": {"acceptance": "Accepted", "labels": {"region": "north"}},
    }
    federations.write_yaml(path / "clusters.yaml", cluster)
    return path


def test_hospitals_can_be_read() -> None:
    """The example that ships is a scenario of four edges."""
    plan = scenario.read(HOSPITALS)

    assert plan.title == "cardiology/hospitals"
    assert [edge.name for edge in plan.edges] == ["budapest", "cleveland", "long-beach", "zurich"]
    assert plan.app_directory == HOSPITALS / "app"


def test_read(directory: Path) -> None:
    """Training, clusters and edges by name; the app's path is absolute."""
    plan = scenario.read(directory)

    assert plan.title == "lab/tiny"
    assert [edge.name for edge in plan.edges] == ["a", "b", "c"]
    assert [cluster.name for cluster in plan.clusters] == ["a"]
    assert [dataset.spec.name for edge in plan.edges for dataset in edge.datasets] == ["numbers"] * 3
    assert plan.app_directory == directory / "app"


def test_manifests_may_be_json(directory: Path) -> None:
    before = scenario.read(directory)
    for file in [*directory.glob("*.yaml"), *directory.glob("edges/*/*.yaml")]:
        file.with_suffix(".json").write_text("\n".join(map(json.dumps, yaml.safe_load_all(file.read_text()))))
        file.unlink()
    assert scenario.read(directory) == before


def test_objects_that_a_simulation_does_not_use_are_named(directory: Path) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "mlflow"}}
    for place in (directory, directory / "edges/a"):
        federations.write_yaml(place / "secret.yaml", secret)
    plan = scenario.read(directory)
    assert plan.notes == (f"{directory}: a simulation does not use Secret mlflow",)
    assert "Secret mlflow" in plan.edges[0].notes[0]

    federations.write_yaml(directory / "edges/a/secret.yaml", secret | {"kind": "EdgePolcy"})
    with pytest.raises(SimulationError, match="did you mean"):
        scenario.read(directory)


def test_without_a_training_the_error_says_what_was_read(directory: Path) -> None:
    (directory / "kustomization.yaml").write_text("resources: [clusters.yaml]")
    with pytest.raises(SimulationError, match=r"found none; .*training\.yaml is not read; add it"):
        scenario.read(directory)
    (directory / "kustomization.yaml").unlink()
    (directory / "training.yaml").rename(directory / "training.YAML")
    with pytest.raises(SimulationError, match=r"found none in clusters\.yaml; .* \.yml or \.json"):
        scenario.read(directory)


def test_two_trainings(directory: Path) -> None:
    """A simulation runs exactly one; the sentence names both."""
    second = federations.training_manifest()
    second["metadata"]["name"] = "other"
    federations.write_yaml(directory / "other.yaml", second)

    with pytest.raises(SimulationError, match=r"exactly one FederatedTraining, found .*other"):
        scenario.read(directory)


def test_policy_on_the_hub(directory: Path) -> None:
    """What belongs to an edge is refused on the hub, with the place where it belongs."""
    (directory / "edges" / "a" / "policy.yaml").rename(directory / "policy.yaml")

    with pytest.raises(
        SimulationError, match="EdgePolicy house-rules belongs to an edge; move it to edges/NAME/"
    ):
        scenario.read(directory)


def test_training_on_an_edge(directory: Path) -> None:
    """What belongs to the hub is refused on an edge."""
    (directory / "training.yaml").rename(directory / "edges" / "a" / "training.yaml")
    federations.write_yaml(directory / "training.yaml", federations.training_manifest())

    with pytest.raises(SimulationError, match="FederatedTraining tiny belongs to the hub"):
        scenario.read(directory)


def test_cluster_without_an_edge(directory: Path) -> None:
    """A cluster that no directory stands for is refused with the edges' names."""
    text = (directory / "clusters.yaml").read_text().replace("name: a", "name: z")
    (directory / "clusters.yaml").write_text(text)

    with pytest.raises(
        SimulationError, match=r"EdgeCluster z has no directory edges/z; the edges are a, b, c"
    ):
        scenario.read(directory)


def test_settings(directory: Path) -> None:
    """Values are YAML; fields that are not there yet are made; the original stays as it was."""
    plan = scenario.read(directory)
    changed = scenario.with_settings(
        plan,
        [
            "spec.clusters.minimum=1",
            'spec.round.minimumFraction="0.5"',
            "spec.app.runConfig.rounds=7",
            "spec.app.runConfig.optimiser.rate=0.5",
            "spec.clusters.selector.matchLabels.region=north",
            "spec.clusters.selector.matchLabels.release=1.10",
            "spec.client.resources.limits.cpu=0.5",
            "spec.client.resources.limits.example.com/gpu=1",
            "spec.app.runConfig.rate=1e-3",
            "spec.app.runConfig.at=12:30",
        ],
    )

    assert changed.training.spec.clusters.minimum == 1
    assert changed.training.spec.round.minimum_fraction == "0.5"
    assert changed.training.spec.app.run_config == {
        "rounds": 7, "optimiser.rate": 0.5, "rate": 0.001, "at": "12:30",
    }  # fmt: skip
    assert changed.training.spec.clusters.selector.match_labels == {"region": "north", "release": "1.10"}
    assert changed.training.spec.client.resources.limits["cpu"] == "0.5"
    assert plan.training.spec.clusters.minimum == 2
    assert scenario.with_settings(plan, []) is plan


def test_what_a_run_is_made_of(directory: Path) -> None:
    """The app's own run config with the manifest's changes, whether or not the run makes a model."""
    plan = scenario.with_settings(
        scenario.read(directory), ["spec.app.runConfig.rounds=7", "spec.client.image=example.org/app:1"]
    )
    made_of = scenario.configuration(plan)
    assert made_of["runConfig"]["rounds"] == 7
    assert made_of["runConfig"]["fraction-evaluate"] == 1.0, "a default of the app"
    assert made_of["appDigest"] == bundle.pack(directory / "app").digest
    assert made_of["images"] == {"client": "example.org/app:1"}
    assert made_of["versions"].keys() == {"hanse", "flwr", "python"}


@pytest.mark.parametrize(
    ("setting", "want"),
    [
        ("spec.clusters.minimum", "write it as spec.path=value"),
        ("metadata.name=x", "write it as spec.path=value"),
        ("clusters.minimum=1", "write spec.clusters.minimum=1 for the training's field"),
        ("spec.dataset=[1", "the value is not YAML"),
        ("spec.dataset.name=x", "dataset has no fields"),
    ],
)
def test_settings_that_cannot_be_read(setting: str, want: str, directory: Path) -> None:
    with pytest.raises(ManifestError, match=want) as caught:
        scenario.with_settings(scenario.read(directory), [setting])
    assert setting in str(caught.value)


@pytest.mark.parametrize(
    "setting", ["spec.clusters.minimun=1", "spec.clusters.minimum=0", "spec.clusters.maximum=1"]
)
def test_settings_are_validated(setting: str, directory: Path) -> None:
    """What a manifest may not say, a setting may not say."""
    with pytest.raises(ManifestError):
        scenario.with_settings(scenario.read(directory), [setting])


def test_copies_of_edges(directory: Path) -> None:
    """Additional edges are copies of the existing ones in turn, with the same labels. The dataset is
    partitioned again.
    """
    plan = scenario.with_edges(scenario.read(directory), 5)

    assert [edge.name for edge in plan.edges] == ["a", "b", "c", "a-2", "b-2"]
    assert {cluster.name: cluster.spec.labels for cluster in plan.clusters} == {
        "a": {"region": "north"},
        "a-2": {"region": "north"},
    }
    configs = [edge.datasets[0].spec.node_config for edge in plan.edges]
    assert [(config.get("partition-id"), config.get("num-partitions")) for config in configs] == [
        (0, 5),
        (1, 5),
        (None, None),
        (3, 5),
        (4, 5),
    ]


@pytest.mark.parametrize("number", [0, -1, 1001])
def test_numbers_of_edges_that_cannot_be(number: int, directory: Path) -> None:
    """Between 1 and 1000."""
    with pytest.raises(SimulationError, match="between 1 and 1000"):
        scenario.with_edges(scenario.read(directory), number)


@pytest.fixture(scope="module")
def hospitals() -> scenario.Scenario:
    return scenario.read(HOSPITALS)


@hypothesis.given(number=st.integers(1, 60))
def test_names_of_copies_are_distinct(hospitals: scenario.Scenario, number: int) -> None:
    """Invariant: any number of edges gives as many different names, each a valid cluster's name."""
    plan = scenario.with_edges(hospitals, number)

    assert len({edge.name for edge in plan.edges}) == number
    assert {cluster.name for cluster in plan.clusters} == {edge.name for edge in plan.edges}


def test_copies_do_not_take_an_edges_name(tmp_path: Path) -> None:
    """An edge that is called as a copy would be keeps its name; the copy gets another."""
    federations.SimulationFiles({name: {} for name in ("a", "a-2")}).write(tmp_path / "scenario")

    plan = scenario.with_edges(scenario.read(tmp_path / "scenario"), 4)

    names = [edge.name for edge in plan.edges]
    assert len(set(names)) == 4, names
    assert names[:2] == ["a", "a-2"]


@pytest.mark.parametrize(
    ("changes", "want"),
    [
        ({}, None),
        ({"key": "other"}, "configMap: tiny-app has no key other; `hanse app build` makes one"),
        ({"name": "nobody"}, "configMap: nobody is none of the manifests in "),
        ({"digest": "sha256:" + "0" * 64}, "tiny-app holds sha256:.* and spec.app.digest pins sha256:0000"),
    ],
)
def test_app_in_a_config_map(
    changes: dict[str, str], want: str | None, directory: Path, tmp_path: Path
) -> None:
    """What clusters take is taken here, too; else one sentence."""
    (manifest,) = yaml.safe_load_all((directory / "training.yaml").read_text())
    app, training = on_clusters.training(manifest, bundle.pack(directory / "app"))
    training["spec"]["app"]["digest"] = changes.pop("digest", training["spec"]["app"]["digest"])
    training["spec"]["app"]["source"]["configMap"] |= changes
    (directory / "training.yaml").write_text(yaml.safe_dump_all([app, training]))
    plan = scenario.read(directory)

    if want is not None:
        with pytest.raises(SimulationError, match=want), scenario.unpacked(plan, tmp_path):
            pass
        return
    with scenario.unpacked(plan, tmp_path) as plan:
        assert plan.app_directory is not None
        assert bundle.pack(plan.app_directory) == bundle.pack(directory / "app")


def test_written_manifests_read_back(directory: Path, tmp_path: Path, rng: random.Random) -> None:
    """What is written for the hub and an edge is what was read; the app's path becomes absolute."""
    plan = scenario.read(directory)
    edge = rng.choice(plan.edges)
    scenario.write_hub(plan, tmp_path / "hub.yaml")
    scenario.write_edge(edge, tmp_path / "edge")

    documents = list(yaml.safe_load_all((tmp_path / "hub.yaml").read_text()))
    assert documents[0]["spec"]["app"]["source"]["path"] == str(directory / "app")
    assert [document["kind"] for document in documents] == ["FederatedTraining", "EdgeCluster"]
    read = manifests.load_directory(tmp_path / "edge")
    assert [resource.manifest() for resource in read] == [resource.manifest() for resource in edge.resources]
    assert (tmp_path / "edge").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "hub.yaml").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("name", ["lr", "optimizer.momentum"])
def test_bare_setting_is_one_of_the_app(name: str, directory: Path) -> None:
    plan = scenario.with_settings(scenario.read(directory), [f"{name}=0.25"])

    assert plan.training.spec.app.run_config[name] == 0.25


def test_hint_for_the_rounds_of_a_strategy_works(directory: Path) -> None:
    plan = scenario.with_settings(scenario.read(directory), ["spec.strategy={name: FedAvg, rounds: 9}"])
    with pytest.raises(ManifestError) as caught:
        scenario.with_settings(plan, ["rounds=4"])

    hint = str(caught.value).partition("write ")[2].split()[0]
    assert scenario.with_settings(plan, [hint]).training.spec.strategy.rounds == 4
