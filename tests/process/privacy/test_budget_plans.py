"""`hanse datasets budget --plan` on what `hanse new` creates."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from typer.testing import CliRunner

from hanse.cli import root

pytestmark = [pytest.mark.process, pytest.mark.slow]

OPTIONS = ("--epsilon", "3", "--runs", "1", "--set", "spec.app.runConfig.num-server-rounds=1")

KEEPS_ITS_DATA = """
first_data = {}

class Keeping(ClientApp):
    def __call__(self, message, context):
        data = context.node_config["data"]
        with open(CALLS, "a") as file:
            print("own" if first_data.setdefault(0, data) == data else "other", file=file)
        return super().__call__(message, context)

app.__class__ = Keeping
"""


def run(*words: object, code: int = 0) -> str:
    result = CliRunner().invoke(root.app, list(map(str, words)))
    assert result.exit_code == code, result.output
    return result.output


def plan(study: Path, *options: str, code: int = 0) -> str:
    return run("datasets", "budget", "--plan", study, *OPTIONS, *options, code=code)


def change_rule(study: Path, edge: str, fields: dict[str, Any], *config_maps: dict[str, Any]) -> None:
    file = study / "edges" / edge / "site.yaml"
    dataset, policy = yaml.safe_load_all(file.read_text())
    policy["spec"]["rules"][0] |= fields
    file.write_text(yaml.safe_dump_all([dataset, policy, *config_maps]))


@pytest.fixture
def study(tmp_path: Path) -> Path:
    run("new", tmp_path / "study")
    privacy = {"unit": "Record", "parts": 2, "metrics": [{"name": "error", "maximum": "10"}]}
    (tmp_path / "study/edges/privacy.yaml").write_text(json.dumps(privacy))
    return tmp_path / "study"


def test_a_plan_has_the_selected_clusters_and_the_hubs_data(study: Path) -> None:
    cluster = {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgeCluster", "spec": {"labels": {"ward": "a"}}}
    (study / "clusters.yaml").write_text(
        yaml.safe_dump_all(cluster | {"metadata": {"name": name}} for name in ("north", "south"))
    )
    with (study / "app/starter/server_app.py").open("a") as source:
        source.write("    assert len(grid.get_node_ids()) == 2\n")
        source.write("    open(context.node_config['data'] + '/data.csv').close()\n")
    settings = ("spec.clusters.selector.matchLabels.ward=a", "spec.server.data.path=edges/north")
    assert "weigh the same" in plan(study, *(f"--set={setting}" for setting in settings))


@pytest.mark.full
def test_a_plan_follows_the_release_of_a_rule_with_conditions(study: Path, tmp_path: Path) -> None:
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    (tmp_path / "board.key").write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    public = key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
    rule = {
        "approval": "Manual",
        "apps": {"signedBy": ["board"]},
        "release": {"arrays": ["*"], "maximumArrayBytes": "1"},
    }
    keys = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "hanse-signing-keys"}}
    change_rule(study, "north", rule, keys | {"data": {"board": public.decode()}})
    assert "Have the app signed" in plan(study, code=2)
    run("app", "sign", study / "app", "--key", tmp_path / "board.key")
    assert "maximumArrayBytes" in plan(study, code=2)


def test_each_edge_and_part_has_its_own_instance_of_the_app(study: Path) -> None:
    """An app may keep its data in a variable."""
    with (study / "app/starter/client_app.py").open("a") as source:
        source.write(f"CALLS = {str(study / 'calls')!r}{KEEPS_ITS_DATA}")
    plan(study)
    assert set((study / "calls").read_text().split()) == {"own"}


@pytest.mark.full
def test_a_plan_refuses_an_app_whose_thread_would_serve_all_edges(study: Path) -> None:
    with (study / "app/starter/client_app.py").open("a") as source:
        source.write(
            "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n"
        )
    assert "keeps the thread" in " ".join(plan(study, code=2).split())
