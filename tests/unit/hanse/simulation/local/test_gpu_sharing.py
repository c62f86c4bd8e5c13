"""A simulation distributes the GPUs among its clients."""

import collections
from pathlib import Path
from typing import Any

import pytest

from federation.api.training import FederatedTraining
from federation.runtime import variables
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import gpu_sharing, pools, scenario
from tests.process import federations

CUDA = "CUDA_VISIBLE_DEVICES"
TRAINING = FederatedTraining.model_validate(federations.training_manifest())


def arrange(counts: list[int], bound: int | None = None, runs: int = 1, **changes: Any) -> pools.Layout:
    requests = {f"e{number}": count for number, count in enumerate(counts)}
    gpus = gpu_sharing.plan(requests, {CUDA: "4,5,7,-1,2"}, bound, runs, {})
    options: dict[str, Any] = {"wants_pool": None, "drilled": (), "cores": 64} | changes
    return pools.arrange([scenario.Edge(name, ()) for name in requests], TRAINING, gpus=gpus, **options)


def list_devices(layout: pools.Layout, lane: int = 0) -> list[str | None]:
    return [names.get(CUDA) for names in layout.gpus.assign(layout.first_edges, lane).values()]


def test_each_client_gets_the_next_gpus() -> None:
    assert list_devices(arrange([2, 0, 1, 1, 8])) == ["4,5", "-1", "7", "4", "5,7,4"]
    assert list_devices(arrange([1], runs=2), lane=1) == ["5"]
    assert list_devices(arrange([0, 0])) == [None, None]


@pytest.mark.parametrize(("bound", "runs"), [(1, 1), (2, 1), (2, 2), (5, 3)])
def test_no_gpu_has_more_processes_than_the_bound(bound: int, runs: int) -> None:
    layout = arrange([2, 0, *[1] * 10], bound, runs, with_ranks={"e0"})
    assert [edge.name for edge in layout.separate] == ["e0"] and layout.pooled == 11
    load = collections.Counter(
        device
        for lane in range(runs)
        for devices in list_devices(layout, lane)
        for device in devices.split(",")
    )
    assert load == {"4": bound, "5": bound, "7": bound, "-1": runs}


def test_a_bound_that_cannot_hold_is_refused() -> None:
    with pytest.raises(SimulationError, match="3 of the 4 places"):
        arrange([1] * 4, 1, wants_pool=False)
    assert len(arrange([1] * 4, 2, wants_pool=False).separate) == 4
    with pytest.raises(SimulationError, match="no client asks for a GPU"):
        arrange([0], 1)


def test_without_a_variable_the_driver_lists_the_gpus(tmp_path: Path) -> None:
    environment = {"PATH": str(tmp_path)}
    assert "get none" in gpu_sharing.plan({"a": 1}, environment, 1, 1, {}).describe()[0]
    (tmp_path / "nvidia-smi").write_text("#!/bin/sh\necho 0; echo 1\n")
    (tmp_path / "nvidia-smi").chmod(0o755)
    assert gpu_sharing.plan({"a": 1}, environment, 1, 1, {}).devices == ("0", "1")


def test_more_ranks_than_gpus_are_refused_until_a_step_is_taken() -> None:
    with pytest.raises(SimulationError, match=f"processes to 1 in spec.client, or set {CUDA}= to use CPUs"):
        gpu_sharing.plan({"a": 2}, {CUDA: "0"}, None, 1, {"a": 2})
    assert gpu_sharing.plan({"a": 2}, {CUDA: "0"}, None, 1, {}).assign(["a"], 0) == {"a": {CUDA: "0"}}
    assert gpu_sharing.plan({"a": 2}, {CUDA: ""}, None, 1, {"a": 2}).assign(["a"], 0) == {"a": {}}

    with pytest.raises(SimulationError, match="or ask for a GPU for each rank"):
        gpu_sharing.plan({"a": 1}, {CUDA: "0,1"}, None, 1, {"a": 2})
    assert gpu_sharing.plan({"a": 2}, {CUDA: "0,1"}, None, 1, {"a": 2}).assign(["a"], 0)["a"][CUDA] == "0,1"


def test_ranks_that_ask_for_no_gpu_see_none_unless_there_is_one_for_each() -> None:
    too_few = gpu_sharing.plan({"a": 0}, {CUDA: "0"}, None, 1, {"a": 2})
    assert too_few.assign(["a"], 0) == {"a": {CUDA: "-1"}} and "run on CPUs" in too_few.describe()[0]
    for devices in ("", "0,1"):
        unchanged = gpu_sharing.plan({"a": 0}, {CUDA: devices}, None, 1, {"a": 2})
        assert unchanged.assign(["a"], 0) == {"a": {}} and not unchanged.describe()


def test_settings_of_libraries_are_passed_on_but_no_credentials() -> None:
    settings = dict.fromkeys(
        ("TF_CPP_MIN_LOG_LEVEL", "XLA_FLAGS", "TOKENIZERS_PARALLELISM", "HSA_XNACK"), "1"
    )
    credentials = dict.fromkeys(("NVIDIA_API_KEY", "KERAS_HUB_TOKEN", "HF_TOKEN"), "x")
    credentials["TORCH_INDEX"] = "https://me:word@index.example"
    assert variables.inherited(settings | credentials | {"TF_VAR_db": "x"}) == settings
    assert variables.list_withheld(settings | credentials) == sorted(credentials)
