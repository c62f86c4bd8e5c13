"""An InferenceService that KServe understands."""

from __future__ import annotations

import dataclasses
import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from coordinator.operator.model_services import inference_service, service_objects
from coordinator.operator.storage import package_mounts
from federation.api import service
from federation.runtime import pods
from federation.serving import server_objects

ROOT = Path(__file__).resolve().parents[5]
PYTHON = ROOT / ".venv-model-clients" / "bin" / "python"
SETTINGS = service_objects.ServiceSettings(
    pods.Platform(), "hanse-aggregator", "hanse/coordinator", "hanse-system"
)


def plan(uri: str) -> service_objects.RunnableService:
    model = service.ModelInService(training="hospitals", version="20", uri=uri, secret_name="key")
    spec = service.ModelServiceSpec(
        model=service.ServedModel(training="hospitals"), replicas=service.Replicas(minimum=2, maximum=5)
    )
    return service_objects.RunnableService("cardiology", "hospitals", "", spec, model, "hanse/coordinator")


def test_kserve_runs_the_pods_of_a_model_service() -> None:
    """The container that answers has KServe's name, and its limits are those of a ModelService."""
    manifest = inference_service.build_manifest(plan("pvc://hanse-models/cardiology/hospitals/20"), SETTINGS)
    predictor = manifest["spec"]["predictor"]
    assert (predictor["minReplicas"], predictor["maxReplicas"]) == (2, 5)
    assert [container["name"] for container in predictor["containers"]] == ["kserve-container"]
    assert predictor["containers"][0]["securityContext"]["readOnlyRootFilesystem"]


def test_the_mode_has_the_name_that_kserve_knew_before_0_16() -> None:
    manifest = inference_service.build_manifest(plan("s3://models/hospitals/20"), SETTINGS)
    assert manifest["metadata"]["annotations"]["serving.kserve.io/deploymentMode"] == "RawDeployment"


@pytest.mark.parametrize("uri", ["pvc://hanse-models/cardiology/hospitals/20", "s3://models/hospitals/20"])
def test_only_the_hubs_image_writes_the_packages_and_it_sees_the_model(uri: str) -> None:
    model = plan(uri).model.model_copy(update={"package_claim": "hanse-models"})
    planned = dataclasses.replace(plan(uri), model=model, image="theirs")
    pod = inference_service.build_manifest(planned, SETTINGS)["spec"]["predictor"]

    def access(container: dict[str, Any], path: object) -> list[bool]:
        return [not m["readOnly"] for m in container["volumeMounts"] if m["mountPath"] == str(path)]

    *fetching, probe, building, server = *pod["initContainers"], *pod["containers"]
    assert [container["name"] for container in fetching] == ["fetch"] * uri.startswith("s3")
    assert [(c["image"], access(c, package_mounts.STORE)) for c in (probe, building, server)] == [
        ("theirs", []),
        ("hanse/coordinator", [True]),
        ("theirs", [False]),
    ]
    assert access(building, server_objects.MODEL) == [False] and "kserve-hospitals" in building["command"]
    claims = [
        volume["persistentVolumeClaim"] for volume in pod["volumes"] if "persistentVolumeClaim" in volume
    ]
    assert claims == [{"claimName": "hanse-models"}]


@pytest.mark.full
@pytest.mark.parametrize("uri", ["pvc://hanse-models/cardiology/hospitals/20", "s3://models/hospitals/20"])
def test_the_classes_of_kserve_know_every_field(uri: str) -> None:
    """KServe's controller has the same fields as its Python package."""
    if not PYTHON.exists():
        pytest.skip("python3 tools/environment.py .venv-model-clients model-clients")
    manifest = inference_service.build_manifest(plan(uri), SETTINGS)
    done = subprocess.run(
        [PYTHON, ROOT / "tests" / "fakes" / "kserve_types.py"],
        input=json.dumps(manifest), capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == manifest
