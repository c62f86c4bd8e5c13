"""The owner of a machine removes rows during a training, and halts the edge."""

from __future__ import annotations

import json

import numpy as np
import pytest
from safetensors.numpy import load_file

from federation.audit import events
from tests.process import federations
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

COUNTING_ROWS = sites.CLIENT_APP.replace('np.float32(state["calls"])', "np.float32(rows)").replace(
    "def train(message, context):",
    """def train(message, context):
    global rows
    if "rows" not in globals():  # as most apps, it reads its file once
        rows = len(pathlib.Path(context.node_config["file"]).read_text().split())""",
)
RELEASE = {"release": {"arrays": ["*"], "replyIntervalSeconds": 0}}


@pytest.mark.promise("An owner can remove rows during a training, and audit log and card name the round")
@pytest.mark.promise("One command halts an edge, and its trainings go on afterwards")
@pytest.mark.parametrize("has_release", [False, True], ids=["seen by the agent", "reloaded under a release"])
def test_the_next_round_lacks_removed_rows(
    tmp_path_factory: pytest.TempPathFactory, has_release: bool
) -> None:
    place = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    (rows := place / "data" / "rows.csv").write_text("63\n" * 303)
    scenario = sites.write_training(place / "scenario", rounds=3, hold=2, client_app=COUNTING_ROWS)
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())
        dataset = federations.dataset(place / "data", {"file": "$(MOUNT_PATH)/rows.csv"})
        dataset["spec"]["declare"] = {"examples": 303}
        site.declare("data", dataset)
        site.declare(
            "rules", federations.policy([federations.allow_all() | (RELEASE if has_release else {})])
        )
        (state,) = site.held()
        first_client = set(site.sandboxes())

        (state / "seen.json").unlink()
        rows.write_text("63\n" * 100)
        if has_release:
            assert "it has numbers" in site.hanse("datasets", "reload", "other", status=2)
            assert "still declares 303" in site.hanse("datasets", "reload", "numbers")
            assert not first_client & set(site.sandboxes())
        site.held()

        if not has_release:
            assert site.document("policy", "stop", "--all")["trainings"] == [sites.TRAINING]
            assert not site.sandboxes()
            site.until(lambda: (hub.status()["phase"], hub.entry().get("reason")) == ("Waiting", "Halted"))
            assert "the edge is halted" in site.hanse("doctor")
            assert "--all --undo" in site.hanse("policy", "stop", sites.TRAINING, "--undo", status=2)
            site.hanse("policy", "stop", "--all", "--undo")
            assert "is not halted" in site.hanse("policy", "stop", "--all", "--undo", status=2)
        (state / "go").touch()
        site.until(lambda: hub.status()["phase"] == "Completed")

        assert np.all(load_file(hub.model())["bias"] == 303 + 100 + 100)
        (change,) = json.loads(hub.model().with_name("card.json").read_text())["data_changes"]
        # A gate that filters can vouch only for the messages that arrive after the change.
        assert change == {"cluster": "edge-1", "round": 3 if has_release else 2}
        lines = site.hanse("audit", "show", "-o", "json").splitlines()
        audited = [events.from_line(line.encode()).event for line in lines]
        assert [event.round for event in audited if event.reason == "DataChanged"] == [change["round"]]
