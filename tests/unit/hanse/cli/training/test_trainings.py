"""Trainings as kubectl users handle them, on an API server in this process."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import csv
import gzip
import hashlib
import io
import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer import testing

from coordinator.models.training_view import Training
from coordinator.operator.kube import round_history as stored
from federation.models import round_history
from hanse.cli import root
from hanse.cli.training import watch
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.results import earlier_runs
from tests.fakes import foreign_statuses, resources
from tests.unit.hanse.cli.training import hub_terminals
from tests.unit.hanse.cli.training.hub_terminals import ContextTerminal

hub = hub_terminals.hub

HOSPITALS = Path(__file__).parents[5] / "simulations/hospitals"


def in_second_round(
    name: str, namespace: str = "cardiology", phase: str = "Running", **spec: Any
) -> dict[str, Any]:
    status = {
        "phase": phase,
        "summary": {"round": "2/9", "clusters": "1/2", "metric": "auc=0.8", "reason": "Because"},
        "clusters": [{"name": "zurich", "state": "Lost", "message": "Its link broke."}],
    }
    return resources.training(name, namespace, status=status, **spec)


def test_the_end_of_a_training_that_begins_again_is_not_final(hub: ContextTerminal) -> None:
    """`hanse watch` after a change in Git waits for the training with that change."""
    ended = in_second_round("hospitals", phase="Completed", retrainPolicy="OnChange")
    ended["metadata"]["generation"] = 2

    async def phase() -> str | None:
        async with (
            Session(hub.kubeconfig).connected() as session,
            contextlib.aclosing(trainings.changes(session, "cardiology/hospitals")) as changes,
        ):
            return (await anext(changes)).status.phase

    for observed, want in ((1, None), (2, "Completed")):
        ended["status"]["observedGeneration"] = observed
        hub.put(ended)
        assert asyncio.run(phase()) == want


def test_the_json_of_a_training_is_documented() -> None:
    """docs/reference/commands.md lists the fields, on which programs rely."""
    assert watch.summary(Training({})).keys() == watch.FIELDS.keys()


def test_statuses_of_other_releases_are_listed_and_described(hub: ContextTerminal) -> None:
    for name, status in foreign_statuses.ALL.items():
        hub.put(resources.training(name, "cardiology", status=status))
        described = hub.hanse("trainings", "describe", name)
        assert (described.exit_code, "zurich" in described.stdout.lower()) == (0, True), described.output
    rows = hub.hanse("trainings", "list").stdout.splitlines()[1:]
    phases = dict(row.split()[:2] for row in rows)
    assert phases == {"newer": "Archived", "sparse": "Pending", "damaged": "Pending"}
    assert "tape://1" in hub.hanse("models", "list", "-o", "json").stdout
    newer = watch.summary(Training({"status": foreign_statuses.NEWER}))
    assert (newer["clusters"], newer["model"]) == (
        foreign_statuses.NEWER["clusters"],
        foreign_statuses.NEWER["model"],
    )


def test_trainings_are_listed_as_kubectl_lists_them(hub: ContextTerminal) -> None:
    """Those of the context's namespace, of another, or of all; a program gets JSON or YAML."""
    hub.put(in_second_round("hospitals"), in_second_round("prices", "shop"))
    (head, row) = hub.hanse("trainings", "list").stdout.splitlines()
    assert head.split() == ["NAME", "PHASE", "ROUND", "CLUSTERS", "METRIC", "AGE"]
    assert row.split()[:5] == ["hospitals", "Running", "2/9", "1/2", "auc=0.8"]
    for typed in (
        ("trainings", "list", "-n", "shop"),
        ("-n", "shop", "trainings", "list"),
        ("-n=shop", "training", "list"),
    ):
        assert "prices" in hub.hanse(*typed).stdout
    everything = hub.hanse("trainings", "list", "-A", "-o", "wide").stdout
    assert "cardiology   hospitals" in everything
    assert "heart-disease" in everything
    as_json = json.loads(hub.hanse("trainings", "list", "-o=json").stdout)
    assert [entry["training"] for entry in as_json] == ["cardiology/hospitals"]
    assert yaml.safe_load(hub.hanse("trainings", "list", "-oyaml").stdout) == as_json
    none = hub.hanse("trainings", "list", "-n", "empty")
    assert (none.exit_code, none.stdout) == (0, "")
    assert "there is no training in namespace empty" in none.stderr
    assert hub.hanse("-q", "trainings", "list", "-n", "empty").stderr == ""


def test_a_namespace_without_models_is_named(hub: ContextTerminal) -> None:
    """With the command that lists those of all namespaces, as for trainings."""
    hub.put(in_second_round("hospitals"))
    stderr = hub.hanse("models", "list").stderr
    assert "there is no model in namespace cardiology" in stderr
    assert "hanse models list -A" in stderr
    assert "hanse trainings list -A" in hub.hanse("models", "list", "-A").stderr


def test_verbose_shows_the_requests(hub: ContextTerminal) -> None:
    """On standard error; what a program reads stays as it is."""
    result = hub.hanse("trainings", "list", "-v", "-o", "json")
    assert json.loads(result.stdout) == []
    assert re.fullmatch(
        r"hanse: GET http://127.0.0.1:\d+/apis/\S+/namespaces/cardiology/\S+\n", result.stderr
    )
    assert hub.hanse("trainings", "list", "-o", "json").stderr == ""


@pytest.mark.parametrize(
    "phase, next_",
    [
        ("Suspended", "trainings resume"),
        ("Waiting", "watch"),
        ("Failed", "logs"),
        ("Completed", "trainings delete"),
    ],
)
def test_a_description_ends_with_the_next_step(hub: ContextTerminal, phase: str, next_: str) -> None:
    """For the cluster that was asked, and as it can be pasted."""
    hub.put(in_second_round("hospitals", phase=phase))
    for named in (("hospitals",), ("cardiology/hospitals",), ("ft/hospitals", "-n", "cardiology")):
        result = hub.hanse("trainings", "describe", *named, "--kubeconfig", str(hub.kubeconfig))
        assert result.exit_code == 0, result.output
        assert "zurich    Lost" in result.stdout
        last = shlex.split(result.stdout.splitlines()[-1])
        want = ["next", "hanse", *next_.split(), "cardiology/hospitals", "--kubeconfig", str(hub.kubeconfig)]
        assert last == want


def test_a_training_is_suspended_and_resumed(hub: ContextTerminal) -> None:
    """The command that undoes it is printed, and works."""
    hub.put(in_second_round("hospitals"))
    suspended = hub.hanse("trainings", "suspend", "hospitals")
    stored = hub.get("FederatedTraining", "hospitals")
    assert stored is not None and stored["spec"]["suspend"] is True
    undo = re.findall(r"hanse (trainings resume .*)", suspended.stdout)[0]
    assert "follow it with: hanse watch cardiology/hospitals" in hub.hanse(*shlex.split(undo)).stdout
    stored = hub.get("FederatedTraining", "hospitals")
    assert stored is not None and stored["spec"]["suspend"] is False
    hub.put(in_second_round("hospitals", phase="Completed"))
    late = hub.hanse("trainings", "suspend", "hospitals")
    assert late.exit_code == 2
    assert "has ended (Completed) and cannot be suspended" in late.stderr


def test_a_retry_raises_the_number_that_the_hub_has_seen(hub: ContextTerminal) -> None:
    resource = in_second_round("hospitals", phase="Failed")
    resource["status"]["retry"] = 2
    hub.put(resource)
    for _ in range(2):  # the hub has not seen the first
        retried = hub.hanse("trainings", "retry", "hospitals", "-o", "json")
        assert json.loads(retried.stdout) == {"training": "cardiology/hospitals", "retry": 3}
    assert (
        "run `hanse trainings retry cardiology/hospitals`"
        in hub.hanse("trainings", "resume", "hospitals").stderr
    )


@pytest.mark.parametrize(
    ("phase", "why"), [("Running", "only a failed training"), ("Failed", "the hub has not kept its state")]
)
def test_a_retry_that_cannot_work_is_refused(hub: ContextTerminal, phase: str, why: str) -> None:
    hub.put(in_second_round("hospitals", phase=phase))
    refused = hub.hanse("trainings", "retry", "hospitals")
    assert refused.exit_code == 2 and why in refused.stderr


@pytest.mark.parametrize(("current_round", "is_suspended"), [(0, True), (7, False)])
def test_suspend_does_not_discard_the_rounds_of_a_confidential_training(
    hub: ContextTerminal, current_round: int, is_suspended: bool
) -> None:
    resource = in_second_round("hospitals")
    resource["spec"] |= {"confidential": "Required", "model": {"store": "s3://models"}}
    resource["status"]["round"] = {"current": current_round}
    hub.put(resource)
    result = hub.hanse("trainings", "suspend", "hospitals")
    stored = hub.get("FederatedTraining", "hospitals")
    assert stored is not None and stored["spec"].get("suspend", False) is is_suspended
    assert is_suspended or "hanse trainings stop cardiology/hospitals" in result.stderr


def test_a_deletion_says_what_it_deletes_and_asks(hub: ContextTerminal) -> None:
    """Without a terminal only --yes deletes. The packed app goes too, if it is of this training alone."""
    annotations = {"annotations": {"hanse.dev/app-digest": "sha256:1"}}
    packed = {"name": "hospitals-app", "namespace": "cardiology", **annotations}
    app = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": packed}
    running = in_second_round("hospitals")
    running["status"]["round"] = {"current": 2}
    hub.put(app, running, in_second_round("others"))
    unconfirmed = hub.hanse("trainings", "delete", "hospitals")
    assert unconfirmed.exit_code == 2
    assert "training cardiology/hospitals (Running; its pods stop" in unconfirmed.stderr
    assert "its finished round 1, for which no model is stored" in unconfirmed.stderr
    assert "configmap cardiology/hospitals-app, its packed app" in unconfirmed.stderr
    assert hub.get("FederatedTraining", "hospitals")
    assert hub.hanse("trainings", "delete", "others", "--yes").exit_code == 0
    assert hub.get("ConfigMap", "hospitals-app"), "another training's"
    deleted = hub.hanse("trainings", "delete", "hospitals", "--yes", "-o", "json")
    assert json.loads(deleted.stdout) == {"deleted": ["cardiology/hospitals"]}
    assert hub.get("FederatedTraining", "hospitals") is None
    assert hub.get("ConfigMap", "hospitals-app") is None


def test_a_dry_run_applies_nothing(hub: ContextTerminal, monkeypatch: pytest.MonkeyPatch) -> None:
    """`client` needs no cluster and prints what kubectl accepts; `server` asks the hub."""
    dry_run = hub.hanse("apply", str(HOSPITALS), "--dry-run=server", "-n", "elsewhere")
    assert dry_run.exit_code == 0, dry_run.output
    assert "FederatedTraining hospitals would be applied" in dry_run.stdout
    assert hub.get("FederatedTraining", "hospitals", "elsewhere") is None
    monkeypatch.setenv("KUBECONFIG", "/nowhere")
    printed = testing.CliRunner().invoke(root.app, ["apply", str(HOSPITALS), "--dry-run", "-o", "json"])
    assert printed.exit_code == 0, printed.output
    listed = json.loads(printed.stdout)
    assert listed["kind"] == "List"
    assert [item["kind"] for item in listed["items"]] == ["ConfigMap", "FederatedTraining"]


@pytest.mark.parametrize("field", ["noiseMultiplier", "delta"])
def test_field_that_adds_no_noise_is_refused_only_in_a_new_training(hub: ContextTerminal, field: str) -> None:
    promise = "spec.privacy.differentialPrivacy"
    advised = ("apply", str(HOSPITALS), "--no-watch", "--set", f'{promise}.epsilon="3"')
    with_field = (*advised, "--set", f'{promise}.{field}="0.5"')

    refused = hub.hanse(*with_field)
    assert refused.exit_code == 2 and f"no noise would be added for {promise}.{field}." in refused.stderr
    assert "keep the rest of differentialPrivacy" in refused.stderr and "EdgeDataset" in refused.stderr
    assert hub.get("FederatedTraining", "hospitals") is None and hub.get("ConfigMap", "hospitals-app") is None

    assert hub.hanse(*advised).exit_code == 0
    stored = hub.get("FederatedTraining", "hospitals")
    stored["spec"]["privacy"]["differentialPrivacy"][field] = "0.5"
    hub.do(lambda api: api.patch("FederatedTraining", "hospitals", "cardiology", {"spec": stored["spec"]}))
    again = hub.hanse(*with_field)
    assert again.exit_code == 0, again.output


def test_one_command_packs_applies_and_watches(hub: ContextTerminal) -> None:
    """Applied again, it leaves what others changed: a suspended training stays suspended."""
    refused = hub.hanse("apply", str(HOSPITALS), "--timeout", "1s")
    assert "cardiology/hospitals is still Pending after 1 s" in refused.stderr
    stored = hub.get("FederatedTraining", "hospitals")
    assert stored is not None
    assert stored["spec"]["app"]["source"] == {"configMap": {"name": "hospitals-app", "key": "app.fab"}}
    assert hub.get("ConfigMap", "hospitals-app")
    assert hub.get("Namespace", "cardiology", "")
    hub.hanse("trainings", "suspend", "hospitals")
    again = hub.hanse(
        "apply",
        "-f",
        str(HOSPITALS / "training.yaml"),
        "--no-watch",
        "--set",
        "spec.round.deadlineSeconds=10m",
    )
    assert again.stdout == (
        "cardiology/hospitals is applied; follow it with: hanse watch cardiology/hospitals\n"
    )
    stored = hub.get("FederatedTraining", "hospitals")
    assert stored is not None
    assert (stored["spec"]["suspend"], stored["spec"]["round"]["deadlineSeconds"]) == (True, 600)
    elsewhere = hub.hanse("apply", str(HOSPITALS), "-n", "lab", "--no-watch", "-o", "json")
    assert json.loads(elsewhere.stdout) == {"applied": ["lab/hospitals"]}


@pytest.mark.parametrize(
    "typed, want",
    [
        ("trainings lst", "no such command 'lst'. Did you mean 'list'?"),
        ("watch", "missing argument 'TRAINING'"),
        (
            "watch hospitals --timeout soon",
            "'soon' is not a duration; write 90s, 10m, 2h, or a number of seconds",
        ),
        ("watch hospitals -o jsn", "'jsn' is not one of 'text', 'wide', 'json', 'yaml'"),
        ("watch hospitals --tail 3", "no such option: --tail"),
        ("simulate --num-supernodes 5", "no such option: --num-supernodes; did you mean --edges?"),
        ("simulate --lr=0.1", "write a setting of the app as --set spec.app.runConfig.lr=VALUE"),
        ("watch hospitals --context nowhere", "contexts has no nowhere; there is test"),
        ("watch a/hospitals -n b", "a/hospitals: -n b is a different namespace; omit one of the two"),
        ("trainings describe nothing", "there is no training cardiology/nothing"),
        ("trainings list --kubeconfig nowhere", "--kubeconfig nowhere: no such file"),
        ("apply", "specify one manifest, as in `hanse apply training.yaml`"),
        ("apply nowhere.yaml", "nowhere.yaml: no such file"),
        ("get pods", "no such command 'get'"),
    ],
)
def test_a_mistake_gets_one_sentence(hub: ContextTerminal, typed: str, want: str) -> None:
    """On standard error, in one line."""
    result = hub.hanse(*typed.split())
    assert result.exit_code == 2
    assert result.stdout == ""
    assert result.stderr.startswith("hanse: ")
    assert want in result.stderr
    assert result.stderr.count("\n") == 1


def test_the_rounds_of_a_simulation_by_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As `hanse models` names it."""
    monkeypatch.chdir(tmp_path)
    run = earlier_runs.RUNS / "heart-1"
    run.mkdir(parents=True)
    line = round_history.to_line(round_history.Round(1, seconds=1.25, phases={}))
    (run / round_history.FILE).write_text(f"{line}\n")
    result = testing.CliRunner().invoke(root.app, ["trainings", "rounds", "heart-1", "-o", "json"])
    assert json.loads(result.output) == [json.loads(line)]

    monkeypatch.setenv("KUBECONFIG", "absent")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    for missing, sentence in (("hanse-runs/heart-2", "no such simulation"), ("lab/heart", "no kubeconfig")):
        refused = testing.CliRunner().invoke(root.app, ["trainings", "rounds", missing])
        assert refused.exit_code == 2
        assert sentence in refused.output
        assert "hanse models list" in refused.output


def test_the_rounds_of_a_simulation_as_a_table_and_for_a_spreadsheet(tmp_path: Path) -> None:
    """Text from apps must not become a formula."""
    late = round_history.Reply("DeadlineExceeded", "=cmd()")
    counted = round_history.Reply("Reported", examples=120, metrics={"=loss": -0.5})
    phase = round_history.Phase(0.0, 1.0, metrics={"auc": 0.8}, clusters={"zurich": counted, "bern": late})
    line = round_history.to_line(round_history.Round(3, seconds=1.25, phases={"Train": phase}))
    (tmp_path / round_history.FILE).write_text(f"{line}\n")
    show = ("trainings", "rounds", str(tmp_path))
    text = testing.CliRunner().invoke(root.app, show)
    assert text.output.splitlines()[1].split() == [
        "3", "1.25", "1", "of", "2", "120", "auc=0.800", "bern", "(DeadlineExceeded)"
    ]  # fmt: skip
    assert json.loads(testing.CliRunner().invoke(root.app, [*show, "-o", "json"]).output) == [
        json.loads(line)
    ]
    csv_text = testing.CliRunner().invoke(root.app, [*show, "-o", "csv"]).output
    rows = list(csv.DictReader(io.StringIO(csv_text)))
    assert [(row["cluster"], row["outcome"], row["message"]) for row in rows] == [
        ("", "", ""),
        ("zurich", "Reported", ""),
        ("bern", "DeadlineExceeded", "'=cmd()"),
    ]
    assert rows[1]["'=loss"] == "-0.5"
    assert rows[0]["auc"] == "0.8"


def test_the_rounds_of_a_training_come_from_the_hub(hub: ContextTerminal) -> None:
    """Before the first round ends, there is a hint."""
    hub.put(
        {
            "apiVersion": "hanse.dev/v1alpha1",
            "kind": "FederatedTraining",
            "metadata": {"namespace": "cardiology", "name": "hospitals"},
            "spec": {},
        }
    )
    assert "has no finished round yet" in hub.hanse("trainings", "rounds", "hospitals").output
    uid = (hub.get("FederatedTraining", "hospitals") or {})["metadata"]["uid"]
    lines = "".join(f"{round_history.to_line(round_history.Round(number))}\n" for number in (1, 2))
    hub.put(
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"namespace": "cardiology", "name": stored.part_name(uid, 0)},
            "binaryData": {stored.KEY: base64.b64encode(gzip.compress(lines.encode())).decode()},
        }
    )
    result = hub.hanse("trainings", "rounds", "cardiology/hospitals", "-o", "json")
    assert [record["round"] for record in json.loads(result.output)] == [1, 2]


def test_the_rounds_of_an_older_aggregator_come_from_the_status(hub: ContextTerminal) -> None:
    older = in_second_round("hospitals")
    metrics = [{"round": number, "phase": "Train", "values": {"loss": f"0.{number}"}} for number in (6, 7, 8)]
    older["status"] |= {"round": {"current": 8}, "metrics": metrics}
    hub.put(older)
    result = hub.hanse("trainings", "rounds", "hospitals", "-o", "json")
    rounds = json.loads(result.stdout)
    assert [record["phases"]["Train"]["metrics"]["loss"] for record in rounds] == [0.6, 0.7]
    assert "has finished round 7" in result.stderr
    assert "older version" in result.stderr


def test_a_training_on_the_hub_comes_before_its_simulation(hub: ContextTerminal) -> None:
    run = earlier_runs.RUNS / "tried"
    run.mkdir(parents=True)
    (run / "card.json").write_text(json.dumps({"training": "cardiology/hospitals"}))
    describe = ("models", "describe", "cardiology/hospitals", "-o", "json")
    assert "is the simulation hanse-runs/tried" in hub.hanse(*describe).stderr
    assert "there is no training" in hub.hanse(*describe, "--context", "test").stderr
    hub.put(in_second_round("hospitals"))
    assert "has no model yet, it is Running" in hub.hanse(*describe).stderr


def test_a_report_is_made_of_the_stored_card(hub: ContextTerminal, tmp_path: Path) -> None:
    sha256 = hashlib.sha256(b"model").hexdigest()
    evaluation = {"clusters": {"ulm": {"outcome": "Reported", "metrics": {"auc": 0.75}}}}
    (tmp_path / "model.safetensors").write_bytes(b"model")
    (tmp_path / "card.json").write_text(
        json.dumps({"round": 2, "sha256": sha256, "kept_metrics": {"Evaluate": evaluation}})
    )
    status = {"phase": "Completed", "model": {"uri": tmp_path.as_uri(), "sha256": sha256, "round": 2}}
    hub.put(yaml.safe_load((HOSPITALS / "training.yaml").read_text()) | {"status": status})
    written = hub.hanse("report", "cardiology/hospitals")
    assert written.exit_code == 0, written.output
    page = (tmp_path / "hospitals-report.html").read_text()
    assert all(text in page for text in ("<td>0.750", "comparison with training alone", "hanse apply ."))


@pytest.mark.parametrize("command", ["watch", "trainings describe", "trainings rounds", "models describe"])
def test_a_user_of_one_namespace_learns_that_a_name_is_mistyped(hub: ContextTerminal, command: str) -> None:
    hub.put(*(in_second_round(f"brain-{number}") for number in range(12)), in_second_round("hospitals"))
    hub.server.only_namespace = "cardiology"
    refusal = hub.hanse(*command.split(), "cardiology/hospitls").stderr
    assert refusal.startswith("hanse: there is no training cardiology/hospitls; there are ")
    assert "cardiology/hospitals" in refusal


def test_lists_show_the_metric_that_chose_the_model(hub: ContextTerminal) -> None:
    values = dict.fromkeys(("accuracy", "auc", "f1", "loss", "youden_index"), "0.5")
    chosen = in_second_round(
        "hospitals", phase="Completed", model={"keep": {"metric": "youden_index", "mode": "Max"}}
    )
    chosen["status"] |= {
        "round": {"current": 1},
        "metrics": [{"round": 1, "phase": "Evaluate", "values": values}],
        "model": {"round": 1, "sha256": "0" * 64, "uri": "pvc://models/hospitals"},
    }
    hub.put(chosen)
    assert "youden_index=0.500" in hub.hanse("models", "list").stdout
    assert "youden_index=0.500" in hub.hanse("trainings", "rounds", "cardiology/hospitals").stdout
