"""An owner's commands for the file of a handout, against a real API server."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge.datasets import offered, proposals, updates
from tests.fakes import terminal
from tests.fakes.terminal import Terminal

cluster = terminal.cluster

pytestmark = pytest.mark.controlplane

RULE = {"name": "trial", "datasets": ["trial"], "approval": "Manual"}
KEYS = [f"sha256:{digit * 64}" for digit in "abc"]


@pytest.fixture
def namespace(cluster: Terminal, request: pytest.FixtureRequest) -> str:
    name = f"owner-{abs(hash(request.node.name))}"
    cluster.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return name


def offer(cluster: Terminal, namespace: str, place: Path, documents: list[dict]) -> str:
    """Return the refusal."""
    (place / "data").mkdir(exist_ok=True)
    (place / "data/rows.csv").write_text("age\n63\n")
    (place / "bern.yaml").write_text(yaml.safe_dump_all(documents))
    options = ("--from", place / "bern.yaml", "--examples", "100", "-n", namespace)
    ended = cluster.hanse("datasets", "offer", "trial", place / "data", *options)
    assert ended.exit_code == 2
    assert cluster.get("EdgeDataset", "trial", namespace) is None
    return ended.stderr


@pytest.mark.promise("The file of a handout cannot allow a training without its owner's approval")
@pytest.mark.parametrize(
    ("data", "rule", "fault"),
    [
        ({}, RULE | {"approval": "Automatic"}, "does not wait for your approval"),
        ({}, {"name": "trial", "approval": "Manual"}, "concerns other datasets"),
        ({}, RULE | {"datasets": ["trial", "other"]}, "concerns other datasets"),
        ({"name": "other"}, RULE, "is about the dataset other"),
        ({"results": {"persistentVolumeClaim": {"claimName": "x"}}}, RULE, "lets clients write"),
    ],
)
def test_a_file_that_asks_for_more_is_refused(
    cluster: Terminal, namespace: str, tmp_path: Path, data: dict, rule: dict, fault: str
) -> None:
    assert fault in offer(
        cluster, namespace, tmp_path, proposals.Proposal("trial", data, rule).to_manifests()
    )


def test_a_file_chooses_neither_the_volume_nor_annotations(tmp_path: Path) -> None:
    documents = proposals.Proposal("trial", {}, RULE).to_manifests(Path("/srv/other"))
    documents[1]["metadata"]["annotations"] = {"note": "approved"}
    (tmp_path / "bern.yaml").write_text(yaml.safe_dump_all(documents))
    text = json.dumps(proposals.read(tmp_path / "bern.yaml", "trial").to_manifests())
    assert "/srv/other" not in text and "approved" not in text


def test_only_the_claim_of_an_interrupted_offer_is_used_again(
    cluster: Terminal, namespace: str, tmp_path: Path
) -> None:
    documents = proposals.Proposal("trial", {}, RULE).to_manifests()
    for _ in range(2):
        assert "join first" in offer(cluster, namespace, tmp_path, documents)
    unlabelled = {"metadata": {"labels": None}}
    cluster.do(lambda api: api.patch("PersistentVolumeClaim", "trial-data", namespace, unlabelled))
    assert "apps would read all its files" in offer(cluster, namespace, tmp_path, documents)


def test_an_update_keeps_an_edit_that_was_made_while_the_owner_was_asked(
    cluster: Terminal, namespace: str
) -> None:
    def propose(*columns: str) -> list[dict]:
        return proposals.Proposal("trial", {"columns": {"allow": list(columns)}}, RULE).to_manifests()

    def plan() -> tuple[offered.Offered, updates.Update]:
        found = offered.find(session, None, namespace, "trial")
        return found, updates.plan(found.documents, updates.record(propose("age", "zip", "crp")), {})

    def read_columns() -> list[str]:
        return cluster.get("EdgeDataset", "trial", namespace)["spec"]["columns"]["allow"]

    session, documents = Session(kubeconfig=cluster.kubeconfig), propose("age", "zip")
    documents[0]["metadata"]["annotations"] = {updates.ANNOTATION: updates.record(documents)}
    cluster.put(*(item | {"metadata": item["metadata"] | {"namespace": namespace}} for item in documents))
    shown = plan()
    edit = {"spec": {"columns": {"allow": ["age"]}}}
    cluster.do(lambda api: api.patch("EdgeDataset", "trial", namespace, edit))

    with pytest.raises(Refused, match="edited meanwhile; repeat the command"):
        offered.replace(session, *shown)
    assert read_columns() == ["age"]

    shown = plan()
    approval = {"metadata": {"annotations": {"note": "approved meanwhile"}}}
    cluster.do(lambda api: api.patch("EdgePolicy", "trial", namespace, approval))
    offered.replace(session, *shown)
    assert read_columns() == ["age", "crp"]
    assert cluster.get("EdgePolicy", "trial", namespace)["metadata"]["annotations"]["note"]


def test_keys_are_stored_beside_earlier_ones(cluster: Terminal, namespace: str) -> None:
    def trust(*entries: str) -> str:
        return cluster.hanse("gate", "trust", *entries, "-n", namespace).output

    assert "your gate knows bern" in trust(f"bern={KEYS[0]}")
    assert "has the key of another edge" in trust(f"chur={KEYS[0]}")
    assert "want NAME=KEY" in trust(f"sion={KEYS[1]}", "chur=sha256:abc")
    assert "your gate knows bern, chur" in trust(f"chur={KEYS[1]}")
    assert "had another key" in trust(f"bern={KEYS[2]}")
    stored = cluster.get("ConfigMap", "hanse-known-members", namespace)
    assert stored["data"] == {"bern": KEYS[2], "chur": KEYS[1]}
