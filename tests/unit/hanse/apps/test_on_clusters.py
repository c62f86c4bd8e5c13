"""A training with an app beside it becomes what clusters take: the command and the simulation agree."""

from __future__ import annotations

import base64
import copy
from pathlib import Path

import pytest
import yaml
from typer import testing

from federation.api import manifests
from federation.apps import bundle, errors
from hanse.apps import on_clusters
from hanse.cli import root
from hanse.simulation.clusters import objects
from hanse.simulation.local import scenario
from tests.fakes import resources

HOSPITALS = Path(__file__).parents[4] / "simulations/hospitals"
PACKED = bundle.Bundle(b"PK of an app", "sha256:" + "ab" * 32)


APP = {"source": {"path": "app"}, "runConfig": {"rounds": 3}}


def test_the_app_is_in_a_config_map_and_pinned() -> None:
    """Source and digest change, the rest stays, and what was given is not touched."""
    original = resources.training(app=APP)
    before = copy.deepcopy(original)
    app, converted = on_clusters.training(original, PACKED)
    assert original == before
    assert converted["spec"] == {
        "app": {
            "source": {"configMap": {"name": "hospitals-app", "key": "app.fab"}},
            "runConfig": {"rounds": 3},
            "digest": PACKED.digest,
        },
        "dataset": "heart-disease",
    }
    assert (app["metadata"]["name"], app["metadata"]["namespace"]) == ("hospitals-app", "cardiology")
    assert app["metadata"]["annotations"] == {"hanse.dev/app-digest": PACKED.digest}
    assert base64.b64decode(app["binaryData"]["app.fab"]) == PACKED.data


def test_without_a_namespace_both_are_in_default() -> None:
    """`default` is not created, because every cluster has it. A status in the manifest is removed."""
    app, converted = on_clusters.training(
        {**resources.training(namespace="", app=APP), "status": {"phase": "Running"}}, PACKED
    )
    assert app["metadata"]["namespace"] == converted["metadata"]["namespace"] == "default"
    assert "status" not in converted
    assert on_clusters.namespace("default") == []
    assert [manifest["metadata"]["name"] for manifest in on_clusters.namespace("cardiology")] == [
        "cardiology"
    ]


def test_an_app_that_no_config_map_holds_is_refused() -> None:
    """As many bytes as an API server takes are taken, one more is refused with what to do."""
    most = bundle.Bundle(bytes(on_clusters.MAXIMUM_BYTES), PACKED.digest)
    on_clusters.config_map(most, "app")
    with pytest.raises(errors.BundleTooLarge, match=r"1048577 bytes, .* put it into an image"):
        on_clusters.config_map(bundle.Bundle(most.data + b"1", PACKED.digest), "app")


def test_the_command_and_the_simulation_make_the_same_objects(tmp_path: Path) -> None:
    """`hanse app manifests` prints what `hanse simulate --on bare` applies, and it reads as manifests do.

    The example's packed training is that, too. The namespace is in neither: `kubectl delete -f` would delete
    all other trainings there, and the claim with the models.
    """
    printed = testing.CliRunner().invoke(root.app, ["app", "manifests", str(HOSPITALS / "training.yaml")])
    assert printed.exit_code == 0, printed.output
    before, simulated = objects.hub(scenario.read(HOSPITALS))
    want = [manifest for manifest in before if manifest["kind"] == "ConfigMap"] + [simulated]
    assert [document for document in yaml.safe_load_all(printed.stdout) if document] == want
    assert [
        document
        for document in yaml.safe_load_all((HOSPITALS / "packed/training.yaml").read_text())
        if document
    ] == want
    create = "on a hub without this namespace, first run: hanse teams create cardiology\n"
    assert printed.stderr == f"hanse: {create}"
    (tmp_path / "printed.yaml").write_text(printed.stdout)
    assert {resource.kind for resource in manifests.load_file(tmp_path / "printed.yaml")} >= {
        "FederatedTraining"
    }
