"""What someone who knows kubectl types first."""

import json
from pathlib import Path
from typing import Any

import pytest

from federation.system import version
from tests.fakes import resources, terminal
from tests.unit.hanse.cli.training import hub_terminals
from tests.unit.hanse.cli.training.hub_terminals import ContextTerminal

hub = hub_terminals.hub

TRAINING = "FederatedTraining"


def training(name: str, namespace: str = "cardiology", phase: str = "Running", **spec: Any) -> dict[str, Any]:
    running = {"type": "Running", "status": "True", "reason": "RoundInProgress"}
    status = {"phase": phase, "round": {"current": 3}, "conditions": [running] if phase == "Running" else []}
    return resources.training(name, namespace, status=status, **spec)


def cluster(name: str, region: str) -> dict[str, Any]:
    connected = {"type": "Connected", "status": "False", "reason": "LinkLost", "message": "Gone\x1b[2J."}
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeCluster",
        "metadata": {"name": name},
        "spec": {"acceptance": "Accepted"},
        "status": {
            "agentLabels": {"region": region},
            "conditions": [connected | {"lastTransitionTime": "2026-01-01T00:00:00Z"}],
            "joinedAt": "2026-01-01T00:00:00Z",
            "datasets": [{"name": f"of-{name}", "examples": 1200, "rules": ["Trainings may send anything."]}],
        },
    }


def test_get_shows_the_named_trainings_or_all(hub: ContextTerminal) -> None:
    hub.put(training("first"), training("second"), training("third", "oncology"))

    assert hub.hanse("trainings", "get").stdout == hub.hanse("trainings", "list").stdout
    one = json.loads(hub.hanse("trainings", "get", "second", "-o", "json").stdout)
    assert one["training"] == "cardiology/second"
    rows = hub.hanse("trainings", "get", "first", "oncology/third").stdout.splitlines()
    assert [row.split()[:2] for row in rows[1:]] == [["cardiology", "first"], ["oncology", "third"]]


def test_the_names_of_selected_trainings_can_be_passed_to_delete(hub: ContextTerminal) -> None:
    labelled = training("trial", "oncology")
    labelled["metadata"]["labels"] = {"tier": "test"}
    hub.put(training("first"), labelled)

    names = hub.hanse("trainings", "list", "-A", "-l", "tier in (test,dev)", "-o", "name").stdout.split()

    assert names == ["oncology/trial"]
    assert hub.hanse("trainings", "delete", *names, "-y").exit_code == 0
    assert hub.hanse("trainings", "get", "-A", "-o=name").stdout == "cardiology/first\n"
    assert hub.hanse("trainings", "get", "-l", "tier", "-o", "name").output == ""


def test_clusters_and_datasets_are_chosen_by_name_or_label(hub: ContextTerminal) -> None:
    hub.put(cluster("kiel", "europe"), cluster("lima", "america"))

    assert hub.hanse("clusters", "list", "-l", "region!=europe", "-o", "name").stdout == "lima\n"
    assert json.loads(hub.hanse("clusters", "get", "kiel", "-o", "json").stdout)["name"] == "kiel"
    assert hub.hanse("datasets", "get", "-l", "region=europe", "-o", "name").stdout == "of-kiel\n"
    assert hub.hanse("datasets", "get", "of-lima", "-o", "name").stdout == "of-lima\n"


def test_describe_shows_a_cluster_without_the_control_characters_of_its_edge(hub: ContextTerminal) -> None:
    hub.put(cluster("kiel", "europe"))

    text = hub.hanse("clusters", "describe", "kiel").stdout

    for fact in ("region=europe", "LinkLost", "of-kiel (1,200 examples)", "may send anything", "2026-01-01"):
        assert fact in text
    assert "\x1b" not in text
    document = json.loads(hub.hanse("clusters", "describe", "kiel", "-o", "json").stdout)
    assert document["conditions"][0]["reason"] == "LinkLost"


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        ("trainings get nobody", "there is no training cardiology/nobody"),
        ("trainings get first -A", "pass it as NAMESPACE/NAME"),
        ("trainings get first -l a=b", "exclude each other"),
        ("trainings list -l a=(", "--selector"),
        ("clusters get nobody", "there is no cluster 'nobody'"),
        ("clusters describe nobody", "there is no cluster 'nobody'"),
        ("datasets get nobody", "there is no dataset 'nobody'"),
        ("token get hanse_abcdefgh.secret", "there is no token 'abcdefgh';"),
        ("checkpoints get nobody", "nobody"),
        ("runs get nobody", "nobody"),
        ("get clusters", "as in `hanse clusters get`"),
        ("describe ft first", "as in `hanse trainings describe`"),
    ],
)
def test_get_refuses_what_it_cannot_find(hub: ContextTerminal, typed: str, cause: str) -> None:
    result = hub.hanse(*typed.split())

    assert (result.exit_code, result.stdout) == (2, "")
    assert cause in result.stderr


def read_stop(hub: ContextTerminal) -> object:
    stored = hub.get(TRAINING, "first")
    assert stored is not None
    return stored["spec"].get("stop")


def test_stop_sets_the_field_and_can_be_repeated(hub: ContextTerminal) -> None:
    hub.put(training("first"))

    for _ in range(2):
        assert hub.hanse("trainings", "stop", "first").exit_code == 0
        assert read_stop(hub) is True


def test_the_deletion_of_a_suspended_training_advises_a_stop_that_needs_no_consent(
    hub: ContextTerminal,
) -> None:
    hub.put(training("first", phase="Suspended", suspend=True))

    advice = hub.hanse("trainings", "delete", "first").stderr.partition("first run `hanse ")[2]

    assert hub.hanse(*advice.partition("`")[0].split()).exit_code == 0
    assert read_stop(hub) is True


def test_stop_does_not_discard_rounds_unasked_if_no_model_can_be_stored(hub: ContextTerminal) -> None:
    stuck = training("first")
    stuck["status"]["conditions"][0]["reason"] = "StorageFull"
    hub.put(stuck)
    assert "trainings stop" not in hub.hanse("trainings", "delete", "first").stderr

    refused = hub.hanse("trainings", "stop", "first")

    assert refused.exit_code == 2 and "hanse trainings describe cardiology/first" in refused.stderr
    assert not read_stop(hub)
    assert hub.hanse("trainings", "stop", "first", "-y").exit_code == 0
    assert read_stop(hub) is True


def test_stop_leaves_a_failed_training_ready_for_a_retry(hub: ContextTerminal) -> None:
    hub.put(training("first", phase="Failed"))

    assert "already ended (Failed)" in hub.hanse("trainings", "stop", "first", "-y").stderr
    assert not read_stop(hub)


@pytest.mark.parametrize(
    ("image", "want"),
    [("registry:5000/hanse/coordinator:0.9.0", "0.9.0"), ("hanse/coordinator@sha256:12", None), ("", None)],
)
def test_version_shows_the_hubs_if_it_is_known(hub: ContextTerminal, image: str, want: str | None) -> None:
    if image:
        metadata = {"name": "hanse-coordinator", "namespace": "hanse-system"}
        spec = {"template": {"spec": {"containers": [{"name": "coordinator", "image": image}]}}}
        hub.put({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})

    result = hub.hanse("version", "-o", "json")

    assert (result.exit_code, json.loads(result.stdout)) == (0, {"client": version.VERSION, "hub": want})
    assert ("the hub's version is unknown" in result.stderr) == (want is None)
    assert hub.hanse("version", "--client").output == f"Client Version: {version.VERSION}\n"


@pytest.fixture
def laptop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No kubeconfig, and one simulation with a log of three lines."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "missing"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hanse-runs/first/logs").mkdir(parents=True)
    (tmp_path / "hanse-runs/first/logs/aggregator.log").write_text("one\ntwo\nthree\n")


@pytest.mark.usefixtures("laptop")
def test_version_needs_no_cluster() -> None:
    assert terminal.hanse("version").output == f"Client Version: {version.VERSION}\n"


@pytest.mark.usefixtures("laptop")
def test_only_commands_about_runs_point_to_simulations() -> None:
    assert "models list" in terminal.hanse("training", "list").stderr
    refusal = terminal.hanse("tokens", "list").stderr
    assert "there is no kubeconfig" in refusal and "models list" not in refusal


@pytest.mark.usefixtures("laptop")
@pytest.mark.parametrize(("tail", "count"), [("-1", 3), ("0", 3), ("2", 2)])
def test_tail_shows_all_lines_for_minus_one_and_zero(tail: str, count: int) -> None:
    assert len(terminal.hanse("logs", "--tail", tail).stdout.splitlines()) == count
