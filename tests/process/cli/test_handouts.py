"""`hanse handout` for the templates that predict. `test_study` has that of a study."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

import hanse
from federation.api import dataset, meta
from hanse.apps.analytics import offered_columns
from tests.fakes import handouts
from tests.process import running
from tests.process.cli.handout_steps import simulate, type_command

pytestmark = [pytest.mark.process, pytest.mark.slow]


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("handouts")
    project = hanse.new(place / "wear", template="sklearn")
    assert "run `hanse simulate" in type_command(place, "handout", project, "--purpose", "Wear", status=2)
    site = project / "edges/north/site.yaml"
    site.write_text(site.read_text().replace("    partition-id", "    minimum-persons: 1\n    partition-id"))
    simulate(place, project)
    return project


@pytest.fixture
def project(simulated: Path) -> Path:
    shutil.rmtree(simulated / "handout", ignore_errors=True)
    return simulated


def test_each_owner_gets_the_columns_a_tight_rule_and_four_commands(project: Path) -> None:
    type_command(
        project.parent,
        "handout",
        project,
        "a",
        "b",
        "c",
        "d",
        "--masks",
        "--purpose",
        "Wear",
        "--fixed-limits",
    )

    text = (project / "handout/owners/b.yaml").read_text()
    data, policy = (document["spec"] for document in yaml.safe_load_all(text))
    assert data["columns"] == {"allow": ["age", "condition", "load", "temperature"]}
    assert data["nodeConfig"]["split-seed"] == 1
    assert "minimum-persons" not in text, "the simulated owner has lowered it"
    (rule,) = policy["rules"]
    assert (rule["approval"], rule["privacy"]) == ("Manual", {"secureAggregation": {"knownMembers": 4}})
    (model,) = project.parent.glob("hanse-runs/*/model.safetensors")
    assert {*load_file(model)} < {*rule["release"]["arrays"]} and "eachRoundMetrics" not in rule["release"]
    assert "integerMetrics" not in rule["release"], "an edge on 0.13.0 would refuse the file"
    assert text.count("#     hanse ") == 4
    assert "hanse gate trust a=KEY c=KEY d=KEY" in text
    training = yaml.safe_load((project / "handout/training.yaml").read_text())["spec"]
    assert (training["purpose"], training["clusters"]["minimum"]) == ("Wear", 4)
    selector = meta.LabelSelector.model_validate(training["clusters"]["selector"])
    assert [name for name in "abcde" if selector.matches({meta.CLUSTER_LABEL: name})] == list("abcd")
    (project / "handout/options.json").unlink()  # as in a handout of 0.13.0
    assert "exists already" in type_command(project.parent, "handout", project, status=2)


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ((), "state it with --purpose"),
        (("../a", "--purpose", "Wear"), "is not a valid cluster name"),
        (("a", "b", "--masks", "--purpose", "Wear"), "minimum"),
        (("--masks", "--compare", "--purpose", "Wear"), "omit --compare"),
        (("a", "--compare", "--purpose", "Wear"), "needs 2 to 63 clusters"),
    ],
)
def test_a_faulty_request_writes_nothing(project: Path, words: tuple[str, ...], sentence: str) -> None:
    assert sentence in type_command(project.parent, "handout", project, *words, status=2)
    assert not (project / "handout").exists()


def test_more_edges_than_a_selector_lists_are_selected_by_a_label(project: Path) -> None:
    names = [f"site-{number}" for number in range(65)]
    printed = type_command(project.parent, "handout", project, *names, "--purpose", "Wear")
    ((listed, key, value),) = re.findall(r"kubectl label edgeclusters (.*) (\S+)=(\w+)", printed)
    clusters = yaml.safe_load((project / "handout/training.yaml").read_text())["spec"]["clusters"]
    selector = meta.LabelSelector.model_validate(clusters["selector"])
    assert listed.split() == names and selector.matches({key: value})
    assert not selector.matches({meta.CLUSTER_LABEL: "stranger"})


def test_other_settings_need_another_simulation(project: Path, tmp_path: Path) -> None:
    training = shutil.copytree(project, tmp_path / "wear") / "training.yaml"
    training.write_text(training.read_text().replace('ignore: ""', "ignore: age"))
    refusal = type_command(project.parent, "handout", training.parent, "--purpose", "Wear", status=2)
    assert 'had spec.app.runConfig.ignore "" (the project has "age")' in " ".join(refusal.split())
    (run,) = project.parent.glob("hanse-runs/wear-*")
    refusal = type_command(tmp_path, "handout", training.parent, "--purpose", "Wear", "--run", run, status=2)
    assert "spec.app.runConfig.ignore" in refusal and "--run" not in refusal


def test_an_owner_who_tests_a_handout_reads_what_the_hub_can_learn(project: Path) -> None:
    type_command(project.parent, "handout", project, "a", "b", "--purpose", "Wear")
    files = ("-f", project / "handout", "--policy", project / "handout/owners/a.yaml")

    printed = " ".join(type_command(project.parent, "policy", "test", *files, "--examples", 100).split())

    assert "It uses only the columns age, condition, load, temperature." in printed
    assert "runs the hub can compute individuals' values" in printed


def test_overrides_are_handed_out_and_one_for_a_simulated_edge_is_named(project: Path) -> None:
    file = project / "training.yaml"
    original = file.read_text()
    training = yaml.safe_load(original)
    overrides = [
        {"selector": {"matchLabels": {"hanse.dev/cluster": name}}, "resources": {"limits": {"cpu": "2"}}}
        for name in ("a", "north")
    ]
    training["spec"]["client"] = {"overrides": overrides}
    file.write_text(yaml.safe_dump(training))
    try:
        printed = type_command(project.parent, "handout", project, "a", "b", "c", "--purpose", "Wear")
    finally:
        file.write_text(original)
    assert "overrides[1] selects none" in printed and "overrides[0]" not in printed
    handed_out = yaml.safe_load((project / "handout/training.yaml").read_text())
    assert handed_out["spec"]["client"]["overrides"] == overrides


@pytest.mark.promise("Random parts of one table simulate, but a real edge in other units does not train")
def test_each_edge_of_a_handout_checks_its_own_table(tmp_path: Path) -> None:
    draw = np.random.default_rng(7)
    is_attack = draw.random(600) < 0.5
    sizes = np.where(is_attack, draw.gamma(9, 2000, 600), draw.gamma(9, 30, 600)).round()
    rows = [f"{size},{'attack' if flag else 'normal'}" for size, flag in zip(sizes, is_attack, strict=True)]
    (tmp_path / "t.csv").write_text("\n".join(["Bytes,kind", *rows]))
    answers = {"person": "none", "time": "none"}
    project = hanse.new(tmp_path / "flows", partition=tmp_path / "t.csv", edges=2, dirichlet=0.01, **answers)
    card = simulate(tmp_path, project)

    type_command(tmp_path, "handout", project, "--purpose", "Flows")

    text = (project / "handout/owners/edge-1.yaml").read_text()
    data = next(yaml.safe_load_all(text))
    assert data["spec"]["columns"] == {"allow": ["bytes", "kind"]} and "random-part" not in text
    spec, annotations = dataset.EdgeDatasetSpec.model_validate(data["spec"]), data["metadata"]["annotations"]
    warnings = {
        edge.name: offered_columns.compare(annotations, spec, edge / "data")
        for edge in project.glob("edges/edge-*")
    }
    ((edge, (warning,)),) = [item for item in warnings.items() if item[1]]
    assert "Bytes seems to be in different units" in warning
    run = running.simulate(tmp_path, handouts.accept(project, card["examples"]), "--keep", tmp_path / "real")
    assert run.report["state"] == "Failed" and "Bytes" not in run.report["message"]
    assert "Bytes seems to be in different units" in (tmp_path / f"real/logs/{edge}.client.log").read_text()
