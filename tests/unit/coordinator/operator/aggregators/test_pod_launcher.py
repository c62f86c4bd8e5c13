"""Tests for manifests with which the launcher must not start an aggregator."""

from __future__ import annotations

import pathlib
from typing import Any, cast

import pytest

from coordinator.operator import config
from coordinator.operator.aggregators import aggregator_workloads, pod_launcher
from coordinator.operator.planning import prerequisites, snapshot
from federation.api.training import read_status
from federation.runtime import interface
from tests.fakes import specs

SETTINGS = config.CoordinatorConfig(state_directory=pathlib.Path("/state"))

UNUSED: Any = cast(Any, None)
"""For dependencies that are not used, because the launcher refuses earlier."""


def launcher() -> pod_launcher.PodLauncher:
    return pod_launcher.PodLauncher(
        issuer=UNUSED,
        bundles=UNUSED,
        api=UNUSED,
        control_address=UNUSED,
        settings=SETTINGS,
        kubernetes=config.KubernetesConfig(namespace="federation-hub"),
        images=prerequisites.ServerImages("hanse/coordinator", ("*",)),
    )


@pytest.mark.parametrize("namespace", ["federation-hub", "kube-system"])
async def test_no_app_runs_beside_the_federations_keys(namespace: str) -> None:
    """A pod may have every Secret of its namespace mounted: spec.model.credentials could name the CA's."""
    spec = specs.spec(model={"store": "s3://bucket/models", "credentials": {"secretName": "hanse-ca"}})
    training = snapshot.Training(
        namespace, "thief", "uid", 1, spec, read_status({}), snapshot.App("sha256:" + "0" * 64)
    )
    with pytest.raises(interface.WorkloadNotStarted, match=f"namespace {namespace} is not for trainings"):
        await launcher().prepare_workload(training, 1)


def test_the_next_aggregator_counts_on() -> None:
    """It gets the number of bytes that earlier aggregators transferred from the status."""
    status = {"clusters": [{"name": "zurich", "bytesUp": 20, "bytesDown": 10}, {"name": "geneva"}]}
    training = snapshot.Training(
        "cardiology", "hospitals", "u1", 1, specs.spec(), read_status(status), snapshot.App("sha256:0")
    )
    settings = aggregator_workloads.build_config(
        training,
        1,
        SETTINGS,
        app_bundle=pathlib.Path("/app"),
        hub_address="127.0.0.1:1",
        credential_directory="/credentials",
        work_directory="/work",
        model_store="file:///models",
    )
    assert settings.transferred == {"zurich": (10, 20)}


def test_what_removes_a_journal_is_the_hubs_own_image() -> None:
    """Whichever image the training's aggregator had: it may be gone by then."""
    spec = specs.spec(server={"image": "registry.example/apps/cardiology:1"})
    training = snapshot.Training(
        "cardiology", "hospitals", "u1", 1, spec, read_status({}), snapshot.App("sha256:0")
    )
    assert launcher().cleanup(training).image == "hanse/coordinator"


def test_an_aggregator_can_tell_the_end_of_other_settings_from_its_own() -> None:
    def read_digest(**fields: Any) -> str:
        training = snapshot.Training(
            "cardiology",
            "hospitals",
            "u1",
            1,
            specs.spec(**fields),
            read_status({}),
            snapshot.App("sha256:0"),
        )
        places = {
            "credential_directory": "/credentials",
            "work_directory": "/work",
            "model_store": "file:///m",
        }
        settings = aggregator_workloads.build_config(
            training, 1, SETTINGS, app_bundle=None, hub_address="127.0.0.1:1", **places
        )
        return settings.spec_digest

    assert read_digest() == read_digest(suspend=True)
    assert read_digest() != read_digest(app={"runConfig": {"lr": 0.5}})
