"""A dataset that is one folder of a PVC, and the warnings about datasets that share files."""

from __future__ import annotations

import dataclasses
import itertools
import pathlib
from typing import Any

import pytest

from edge_agent.agent.clients import setups
from edge_agent.agent.datasets import offers, volume_states
from edge_agent.agent.gate_control import revisions
from edge_agent.agent.owner import owner_objects
from edge_agent.client import folder_check
from edge_agent.policy import decision
from federation.api import meta
from federation.api.owner_rules import release
from federation.runtime import pods
from hanse.upkeep.doctor import dataset_checks, in_pod
from tests.fakes import client_pods
from tests.unit.edge_agent.agent.owner import owner_datasets

PRIVATE = {"privacy": {"unit": "Record", "epsilon": "1"}}
WHOLE = {"persistentVolumeClaim": {"claimName": "plant"}}


def folder(path: str, claim: str = "plant") -> dict[str, Any]:
    return {"persistentVolumeClaimFolder": {"claimName": claim, "subPath": path}}


def dataset(name: str, volume: dict[str, Any], **fields: Any) -> dict[str, Any]:
    manifest = owner_datasets.dataset(name, volume, **fields)
    manifest["spec"]["name"] = name
    return manifest


def offer_of(volume: dict[str, Any], *peers: dict[str, Any], **fields: Any) -> offers.Offer:
    owned = owner_objects.read([dataset("a", volume, **fields), *peers], [])
    return owner_objects.declared(owned, {}).offers[0]


def read_conditions(*manifests: dict[str, Any]) -> list[dict[str, meta.Condition]]:
    owned, found = owner_objects.read(manifests, []), volume_states.Volume(exists=True)
    assert not owned.unreadable
    statuses = (
        owner_objects.dataset_status(entry, owned, found, (), owner_datasets.NOW, connection_error="")
        for entry in owned.datasets
    )
    return [{condition.type: condition for condition in status.conditions} for status in statuses]


def test_a_folder_is_accepted_only_if_it_is_a_plain_path_within_the_volume() -> None:
    for length in range(6):
        for path in map("".join, itertools.product("a./", repeat=length)):
            is_plain = not {"", ".", ".."} & set(path.split("/"))
            assert bool(owner_objects.read([dataset("a", folder(path))], []).datasets) == is_plain, path
    for path in ("a\n", "a\x00b", "a" * 1025):
        assert owner_objects.read([dataset("a", folder(path))], []).unreadable


def test_the_client_and_its_check_mount_only_the_folder() -> None:
    spec = pods.pod(client_pods.make(offer=offer_of(folder("lines/a"))), pods.Platform())["spec"]
    (volume,) = (volume for volume in spec["volumes"] if "persistentVolumeClaim" in volume)
    assert volume["persistentVolumeClaim"] == {"claimName": "plant", "readOnly": True}
    (check,), (client,) = spec["initContainers"], spec["containers"]
    assert check["command"][-2:] == ["edge_agent.client.folder_check", "--folder=/data"]
    for container in (check, client):
        mounts = [mount for mount in container["volumeMounts"] if mount["name"] == volume["name"]]
        assert [(mount["subPath"], mount["readOnly"]) for mount in mounts] == [("lines/a", True)]


def test_a_folder_is_checked_under_an_egress_policy_too() -> None:
    allowed = decision.Allowed("rule", release=release.Release())
    workload = client_pods.make(allowed=allowed, offer=offer_of(folder("a")))
    (check,) = pods.pod(workload, pods.Platform())["spec"]["initContainers"]
    assert {"edge_agent.client.network_check", "--folder=/data"} <= set(check["command"])
    assert "/data" in [mount["mountPath"] for mount in check["volumeMounts"]]


def test_a_whole_claim_and_the_copies_of_a_private_folder_get_no_check() -> None:
    allowed = decision.Allowed("rule", {})
    for offer in (offer_of(WHOLE), offer_of(folder("a"), **PRIVATE)):
        assert client_pods.make(allowed=allowed, offer=offer).pod.check is None


def test_an_empty_folder_fails_the_check(tmp_path: pathlib.Path) -> None:
    data, log = tmp_path / "data", tmp_path / "log"
    assert in_pod.folder(str(data)) == {"state": "missing"}
    data.mkdir()
    assert in_pod.folder(str(data)) == {"state": "empty"}
    assert folder_check.main([f"--folder={data}", f"--termination-log={log}"]) == 1
    assert "DatasetUnavailable" in log.read_text() and "missing or empty" in log.read_text()
    (data / "rows.csv").touch()
    assert in_pod.folder(str(data)) == {"state": "filled"}
    assert folder_check.main([f"--folder={data}", f"--termination-log={log}"]) == 0


def test_a_folder_that_cannot_be_listed_is_left_to_the_app(tmp_path: pathlib.Path) -> None:
    (tmp_path / "file").touch()
    assert folder_check.check(tmp_path / "file", tmp_path / "log") == 0


def test_another_folder_is_other_data_with_the_same_budget(tmp_path: pathlib.Path) -> None:
    stored = revisions.Revisions(tmp_path)
    steps = [offer_of(volume, **PRIVATE) for volume in (WHOLE, folder("a"), folder("a"), folder("b"), WHOLE)]
    assert [stored.follow(client_pods.ASSIGNMENT, offer).number for offer in steps] == [0, 1, 1, 2, 3]
    assert {offer.protection.marks for offer in steps} == {("name/a/", "claim/plant/")}


def test_results_stay_off_the_claim_of_a_folder() -> None:
    assert "name another PVC in spec.results" in offer_of(folder("a"), results=WHOLE).unavailable
    assert owner_objects.read([dataset("a", folder("a"), results=folder("out"))], []).unreadable
    assert offer_of(folder("a"), results={"persistentVolumeClaim": {"claimName": "out"}}).unavailable is None


@pytest.mark.parametrize(
    ("first", "second", "overlaps"),
    [
        (WHOLE, WHOLE, True),
        (WHOLE, folder("a"), True),
        (folder("a/b"), folder("a"), True),
        (folder("a"), folder("b"), False),
        (folder("a"), folder("ab"), False),
        (folder("a"), folder("a", "plant-2"), False),
        (WHOLE, {"configMap": {"name": "plant"}}, False),
        ({"configMap": {"name": "rows"}}, {"configMap": {"name": "rows"}}, True),
        ({"hostPath": {"path": "/srv/x/../a/"}}, {"hostPath": {"path": "/srv/a/b"}}, True),
        ({"hostPath": {"path": "/srv/a"}}, {"hostPath": {"path": "/srv/ab"}}, False),
        ({"s3": {"url": "s3://plant"}}, {"s3": {"url": "s3://plant/a/"}}, True),
        (
            {"s3": {"url": "s3://plant"}},
            {"s3": {"url": "s3://plant", "endpoint": "https://s3.example"}},
            False,
        ),
    ],
)
def test_both_statuses_warn_of_an_overlap(first, second, overlaps) -> None:
    for status in read_conditions(dataset("a", first), dataset("b", second)):
        assert ("Overlapping" in status) == overlaps
        assert not overlaps or status["Overlapping"].reason == "FilesShared"


def test_an_exposed_private_dataset_comes_first_and_nothing_stops() -> None:
    manifests = dataset("a", WHOLE), dataset("b", folder("b")), dataset("c", folder("c"), **PRIVATE)
    statuses = read_conditions(*manifests)
    reasons = [status["Overlapping"].reason for status in statuses]
    assert reasons == ["PrivateFilesShared", "FilesShared", "PrivateFilesShared"]
    assert statuses[0]["Overlapping"].message.startswith('Private dataset "c" overlaps with "a"')
    assert "all 2 overlaps" in statuses[0]["Overlapping"].message
    assert "lists all" not in statuses[1]["Overlapping"].message
    assert {status["Overlapping"].status for status in statuses} == {"True"}
    assert {status["Ready"].status for status in statuses} == {"True"}
    specs = [entry.spec for entry in owner_objects.read(manifests, []).datasets]
    private, plain, _ = dataset_checks.describe_overlaps(specs)
    assert (private.result, plain.result) == ("warning", "warning")
    assert "without noise" in private.text and '"a" and "b"' in plain.text


def test_two_private_datasets_and_the_results_of_another_are_reported() -> None:
    (both,) = offer_of(WHOLE, dataset("b", WHOLE, **PRIVATE), **PRIVATE).warnings
    assert "weaker of the two" in both
    (results,) = offer_of(folder("a"), dataset("b", folder("b", "other"), results=WHOLE)).warnings
    assert results.startswith('The results of dataset "b" share a volume with the files of dataset "a"')
    elsewhere = {"persistentVolumeClaim": {"claimName": "out"}}
    assert not offer_of(folder("a"), dataset("b", folder("b"), results=elsewhere)).warnings


def test_a_new_overlap_replaces_no_client_and_its_end_removes_the_condition() -> None:
    alone, shared = offer_of(WHOLE), offer_of(WHOLE, dataset("b", WHOLE))
    assert shared.warnings and dataclasses.replace(shared, warnings=()) == alone
    assert setups.of_offer(shared) == setups.of_offer(alone)
    earlier, _ = read_conditions(dataset("a", WHOLE), dataset("b", WHOLE))
    status = {"conditions": [condition.manifest() for condition in earlier.values()]}
    assert "Overlapping" not in read_conditions(dataset("a", WHOLE) | {"status": status})[0]


@pytest.mark.parametrize(("volume", "warnings"), [(WHOLE, 1), (folder("b"), 0)], ids=["overlapping", "apart"])
def test_an_offer_carries_the_warning_about_an_overlap_for_the_review(volume: dict, warnings: int) -> None:
    owned = owner_objects.read([dataset("a", folder("a"), **PRIVATE), dataset("b", volume)], [])
    assert len(offers.read(owned.datasets, [])[0].warnings) == warnings
