"""What is found wrong before anything starts."""

import dataclasses
import shutil
import socket
from collections import namedtuple
from pathlib import Path

import pytest

from federation.api import training
from federation.api.training import read_status
from federation.system import forkserver
from hanse.common.display import failure_report
from hanse.common.installed import bundled
from hanse.common.session.errors import SimulationError
from hanse.results import simulation_advice
from hanse.simulation.local import missing_files, preflight, scenario
from tests.process import federations

pytestmark = pytest.mark.usefixtures("forks")

Usage = namedtuple("Usage", "total used free")


@pytest.fixture
def plan(tmp_path: Path) -> scenario.Scenario:
    """Two edges."""
    return scenario.read(federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario"))


def check(plan: scenario.Scenario, port: int = 0) -> None:
    preflight.check(
        plan, results=plan.directory.parent / "results", port=port, fork_server=forkserver.given()
    )


def test_nothing_wrong(plan: scenario.Scenario) -> None:
    """A good scenario passes and leaves nothing."""
    before = sorted(plan.directory.parent.rglob("*"))
    check(plan)

    assert sorted(plan.directory.parent.rglob("*")) == before


@pytest.mark.parametrize(("release", "count"), [("{}", 1), ("{replyIntervalSeconds: 0}", 0)])
def test_a_release_that_slows_each_round_is_noted(tmp_path: Path, release: str, count: int) -> None:
    mine = shutil.copytree(Path(__file__).parents[5] / "simulations/hospitals", tmp_path / "mine")
    (mine / "edges/zurich/policy.yaml").write_text(
        "{apiVersion: hanse.dev/v1alpha1, kind: EdgePolicy, metadata: {name: filter, namespace: hanse}, "
        f"spec: {{rules: [{{name: filtered, release: {release}}}]}}}}"
    )

    notes = " ".join(preflight.notes(scenario.read(mine)))

    assert notes.count("an egress policy of zurich holds each reply back for up to 5 s") == count


def test_what_would_differ_on_a_cluster_is_noted(plan: scenario.Scenario) -> None:
    """Files that stay behind, and what an edge agent would not look for."""
    assert plan.app_directory is not None
    (plan.app_directory / "start.safetensors").write_bytes(b"")
    first, *further_notes = preflight.notes(plan)
    assert first.startswith("not packed: start.safetensors;")
    assert all("is in the namespace default" in note for note in further_notes)


def test_a_manifest_that_the_kustomization_lacks_is_noted(tmp_path: Path) -> None:
    mine = shutil.copytree(bundled.SIMULATIONS / "starter", tmp_path / "mine")
    (mine / "edges/north/keys.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: keys}}")
    (mine / "edges/north/labels.yaml").write_text("cat: 1")
    (note,) = preflight.notes(scenario.read(mine))
    assert "north/keys.yaml is not read" in note


def test_a_data_file_with_another_name_is_noted(tmp_path: Path) -> None:
    """Whoever replaces the example's data may forget one of the two places."""
    shutil.copytree(bundled.SIMULATIONS / "starter", tmp_path / "mine")
    assert preflight.notes(scenario.read(tmp_path / "mine")) == []
    north = tmp_path / "mine/edges/north"
    (north / "data.csv").rename(north / "wine.csv")
    kustomization = north / "kustomization.yaml"
    kustomization.write_text(kustomization.read_text().replace("data.csv", "wine.csv"))
    plan = scenario.read(tmp_path / "mine")
    note = (
        "edges/north/site.yaml, line 14: spec.nodeConfig.data of EdgeDataset samples names data.csv, and "
        "ConfigMap samples has wine.csv"
    )
    assert preflight.notes(plan) == [note]

    for error, reported, culprit in (
        ("FileNotFoundError: '/north/data.csv'", note, "EdgeDataset"),
        ("KeyError: 'age'", "KeyError: 'age'", "ClientApp"),
    ):
        cluster = {"name": "north", "state": "Failed", "reason": "ClientAppFailed", "message": error}
        failed = {"type": "Failed", "reason": "ClientAppFailed", "message": "The hub's words."}
        ending = {"cause": "It failed", "remedy": "correct the ClientApp"}
        status = read_status(
            {"phase": "Failed", "clusters": [cluster], "conditions": [failed], "ending": ending}
        )
        status = missing_files.explained(status, list(missing_files.find(plan)))
        status = simulation_advice.adapt_status(status)
        assert [cause.error_lines() for cause in failure_report.causes_in(status)] == [[reported]]
        assert status.condition("Failed").message.startswith(f"It failed; correct the {culprit}")


def test_where_the_variables_of_a_server_app_come_from(plan: scenario.Scenario) -> None:
    """A simulation has no Secrets, and a cluster needs those that the manifest names."""
    sources = {"envFrom": [{"secretRef": {"name": "tracker"}}, {"configMapRef": {"name": "places"}}]}
    spec = plan.training.spec.model_copy(update={"server": training.Server.model_validate(sources)})
    plan = dataclasses.replace(plan, training=plan.training.model_copy(update={"spec": spec}))
    local_note, cluster_note = preflight.notes(plan)[-1], preflight.notes(plan, on_clusters=True)[-1]
    assert "Secret tracker and ConfigMap places exist only on a cluster" in local_note
    assert "environment variables of this shell" in local_note
    assert "needs Secret tracker and ConfigMap places in the namespace" in cluster_note


@pytest.mark.parametrize("name", ["Zurich_1", "a.b", "a" * 64])
def test_an_edge_that_cannot_be_a_cluster(name: str, plan: scenario.Scenario) -> None:
    """Otherwise its agent would end at once, without a message to the user."""
    edges = (scenario.Edge(name, plan.edges[0].resources), *plan.edges[1:])
    with pytest.raises(SimulationError, match=f"edges/{name}: this is to be the name of a cluster"):
        check(dataclasses.replace(plan, edges=edges))


def test_results_where_no_models_can_be(plan: scenario.Scenario) -> None:
    """A store is a URL, in which some characters mean something else."""
    with pytest.raises(SimulationError, match="no place for models"):
        preflight.check(plan, results=plan.directory.parent / "what?" / "run", port=0)


def test_dataset_that_nobody_offers(plan: scenario.Scenario) -> None:
    """The message contains the requested dataset and the available ones."""
    with pytest.raises(SimulationError, match="no edge offers letters; they offer numbers"):
        check(scenario.with_settings(plan, ["spec.dataset=letters"]))


@pytest.mark.parametrize(
    ("settings", "want"),
    [
        (["spec.clusters.minimum=3"], "3 clusters are needed and there are 2 edges"),
        (
            ["spec.clusters.minimum=1", "spec.clusters.selector.matchLabels.region=moon"],
            "0 of 2 edges offer numbers and match the selector",
        ),
    ],
)
def test_quorum(settings: list[str], want: str, plan: scenario.Scenario) -> None:
    """The sentence has how many there are."""
    with pytest.raises(SimulationError, match=want):
        check(scenario.with_settings(plan, settings))


def test_a_selector_without_edges_and_without_a_minimum_gets_a_number(plan: scenario.Scenario) -> None:
    unmatched = scenario.with_settings(plan, ['spec.clusters={"selector": {"matchLabels": {"a": "b"}}}'])
    assert unmatched.training.spec.clusters.minimum is None
    with pytest.raises(SimulationError, match="1 clusters are needed and 0 of 2 edges"):
        check(unmatched)


def test_app_that_does_not_import(plan: scenario.Scenario) -> None:
    """Module, last line, and what to install."""
    (plan.directory / "app" / "tiny" / "client_app.py").write_text("import quantum_sauce\n")

    with pytest.raises(
        SimulationError, match=r"module tiny\.client_app .*No module named 'quantum_sauce'; install"
    ):
        check(plan)


def test_on_clusters_packages_are_in_images(plan: scenario.Scenario) -> None:
    """This machine need not have them. What the app's own directory lacks is missing there, too."""
    module = plan.directory / "app" / "tiny" / "client_app.py"
    where = plan.directory.parent / "results"
    module.write_text("import quantum_sauce\n")
    preflight.check(plan, results=where, port=0, on_clusters=True)
    module.write_text("import tiny.nothing\n")
    with pytest.raises(SimulationError, match=r"No module named 'tiny\.nothing'"):
        preflight.check(plan, results=where, port=0, on_clusters=True)


def test_an_app_is_imported_as_it_will_be(plan: scenario.Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    """From its own directory, without most of the user's variables, and without what is not packed."""
    package = plan.directory / "app" / "tiny"
    module = package / "client_app.py"
    works = module.read_text()
    (package / "sizes.yaml").touch()
    module.write_text(f"open('tiny/sizes.yaml').close()\n{works}")
    check(plan)

    monkeypatch.setenv("TINY_BACKEND", "fast")
    module.write_text(f"import os\nos.environ['TINY_BACKEND']\n{works}")
    with pytest.raises(SimulationError, match="KeyError: 'TINY_BACKEND'"):
        check(plan)

    (package / "shared.py").symlink_to(plan.directory / "shared.py")
    (plan.directory / "shared.py").touch()
    module.write_text(f"import tiny.shared\n{works}")
    with pytest.raises(SimulationError, match=r"tiny\.shared is not among the files that are packed"):
        check(plan)

    module.write_text("open(__file__ + '.txt')\n")
    with pytest.raises(SimulationError, match=f"No such file or directory: '{module}.txt'"):
        check(plan)


def test_app_without_a_server(tmp_path: Path) -> None:
    """An app that has no ServerApp needs a strategy in the manifest."""
    pyproject = federations.PYPROJECT.replace('serverapp = "tiny.server_app:app"\n', "")
    alone = federations.SimulationFiles(federations.honest(2), pyproject=pyproject).write(tmp_path / "alone")
    spec = {"strategy": {"name": "FedAvg", "rounds": 2}}
    helped = federations.SimulationFiles(federations.honest(2), spec, pyproject=pyproject).write(
        tmp_path / "helped"
    )

    with pytest.raises(SimulationError, match="no ServerApp and the training names no strategy"):
        check(scenario.read(alone))
    check(scenario.read(helped))


def test_port(plan: scenario.Scenario) -> None:
    """A port in use is named; a free one and 0 are fine."""
    with socket.create_server(("127.0.0.1", 0)) as occupied:
        port = occupied.getsockname()[1]
        with pytest.raises(SimulationError, match=f"--port {port}: the port is in use"):
            check(plan, port=port)
    check(plan, port=port)


def test_full_disk(plan: scenario.Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    """The sentence has what is free and what is needed."""
    monkeypatch.setattr(shutil, "disk_usage", lambda path: Usage(2**30, 2**30, 2**20))

    with pytest.raises(SimulationError, match="the disk is full: 1 MiB are free and 64 MiB are needed"):
        check(plan)


@pytest.mark.parametrize(
    ("name", "parameters", "want"),
    [
        (
            "FedAvg",
            {},
            "spec.strategy would make a ServerApp, and the app has its own; remove spec.strategy",
        ),
        ("FedUp", {}, "spec.strategy.name: FedUp is not a strategy; there are: .*FedAvg"),
        ("FedAvg", {"beta": 1}, "spec.strategy.parameters: FedAvg takes no beta; it takes fraction-train"),
        ("FedAvg", {"fraction-train": "0.5"}, "parameters.fraction-train: '0.5' is not a valid number"),
        ("FedAdam", {"train-metrics-aggr-fn": "m:f"}, "train-metrics-aggr-fn: 'm:f' is not callable"),
    ],
)
def test_strategies_that_cannot_be(name: str, parameters: dict[str, int], want: str, tmp_path: Path) -> None:
    """Beside a ServerApp of the app, or unknown, or with parameters that it does not take."""
    own = 'serverapp = "tiny.server_app:app"\n'
    pyproject = federations.PYPROJECT if "ServerApp" in want else federations.PYPROJECT.replace(own, "")
    spec = {"strategy": {"name": name, "rounds": 2, "parameters": parameters}}
    directory = federations.SimulationFiles(federations.honest(2), spec, pyproject=pyproject).write(
        tmp_path / "it"
    )

    with pytest.raises(SimulationError, match=want):
        check(scenario.read(directory))


@pytest.mark.parametrize(
    ("name", "advice"),
    [("held out.csv", "spec.server.image"), ("ignored.json", ".gitignore"), (".sizes.json", "rename")],
)
def test_a_file_that_exists_but_is_not_packed(name: str, advice: str, plan: scenario.Scenario) -> None:
    package = plan.directory / "app" / "tiny"
    (package / name).write_text("1")
    (package.parent / ".gitignore").write_text("ignored.json")
    (package / "client_app.py").write_text(
        f"import pathlib\npathlib.Path(__file__).with_name({name!r}).open()"
    )
    with pytest.raises(SimulationError, match=f"tiny/{name} exists but is not packed.*{advice}") as refusal:
        check(plan)
    assert str(refusal.value).startswith(f"{package / 'client_app.py'}:2: ")


def test_a_confidential_training_is_not_simulated(plan: scenario.Scenario) -> None:
    confidential = scenario.with_settings(
        plan, ["spec.confidential=Required", "spec.model.store=s3://models"]
    )
    with pytest.raises(SimulationError, match="needs AMD SEV-SNP"):
        check(confidential)
