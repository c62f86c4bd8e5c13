"""Tests for what an edge offers and where a client finds it."""

import errno
import hashlib
import json
import os
import pathlib
import stat

import pytest

from edge_agent.agent.datasets import offers
from federation.api import dataset as api
from federation.api import manifests
from federation.runtime import interface, processes
from tests.fakes import system_calls


def make_dataset(volume: dict, name: str = "heart", **spec: object) -> api.EdgeDataset:
    return api.EdgeDataset.model_validate(
        {
            "metadata": {"name": name, "namespace": "default"},
            "spec": {"name": "heart-disease", "volume": volume, **spec},
        }
    )


CONFIG_MAP = manifests.ConfigMap.model_validate(
    {
        "metadata": {"name": "rows", "namespace": "default"},
        "data": {"rows.csv": "1,2"},
        "binary_data": {"rows.npy": b"\x00"},
    }
)


def test_only_what_the_owner_declares_is_offered() -> None:
    """Name, examples and labels; nothing without a declaration."""
    volume = {"hostPath": {"path": "/srv/heart"}}
    (offer,) = offers.read([make_dataset(volume, declare={"examples": 303}, labels={"kind": "table"})], [])
    assert (offer.name, offer.examples, offer.labels) == ("heart-disease", 303, {"kind": "table"})
    (offer,) = offers.read([make_dataset(volume)], [])
    assert offer.examples is None


def test_a_host_path_is_used_in_place(tmp_path: pathlib.Path) -> None:
    """Nothing is copied; $(MOUNT_PATH) becomes the real place, other types stay."""
    volume = {"hostPath": {"path": str(tmp_path)}}
    config = {"data-path": "$(MOUNT_PATH)/x.csv", "fold": 3, "scale": True}
    (offer,) = offers.read([make_dataset(volume, nodeConfig=config)], [])
    location = offers.place(offer, tmp_path / "placed")
    assert location == tmp_path
    assert offers.node_config(offer, location) == {"data-path": f"{tmp_path}/x.csv", "fold": 3, "scale": True}
    assert not (tmp_path / "placed").exists()


def test_a_missing_host_path_says_so(tmp_path: pathlib.Path) -> None:
    """Who, where, and what to do."""
    (offer,) = offers.read([make_dataset({"hostPath": {"path": str(tmp_path / "no")}})], [])
    with pytest.raises(
        offers.DatasetUnavailable, match=r"heart-disease is stored at .*, which does not exist; ask its owner"
    ):
        offers.place(offer, tmp_path)


def test_a_config_map_is_written_read_only(tmp_path: pathlib.Path) -> None:
    """Text and bytes, 0400 in 0500, written once; other content goes to another place."""
    (offer,) = offers.read([make_dataset({"configMap": {"name": "rows"}})], [CONFIG_MAP])
    location = offers.place(offer, tmp_path / "placed")
    assert {path.name: path.read_bytes() for path in location.iterdir()} == {
        "rows.csv": b"1,2",
        "rows.npy": b"\x00",
    }
    assert stat.S_IMODE(location.stat().st_mode) == 0o500
    assert {stat.S_IMODE(path.stat().st_mode) for path in location.iterdir()} == {0o400}
    assert offers.place(offer, tmp_path / "placed") == location
    changed = CONFIG_MAP.model_copy(update={"data": {"rows.csv": "3,4"}})
    (changed_offer,) = offers.read([make_dataset({"configMap": {"name": "rows"}})], [changed])
    assert offers.place(changed_offer, tmp_path / "placed") != location
    processes.remove_tree(tmp_path / "placed")
    assert not (tmp_path / "placed").exists()


UNAVAILABLE = {
    "a config map that is not there": ({"configMap": {"name": "gone"}}, "ConfigMap gone"),
    "a claim": ({"persistentVolumeClaim": {"claimName": "c"}}, "volume of kind persistentVolumeClaim"),
    "a bucket": ({"s3": {"url": "s3://b/p"}}, "volume of kind s3"),
}


@pytest.mark.parametrize("case", UNAVAILABLE)
def test_what_a_simulation_does_not_have_is_unavailable(case: str, tmp_path: pathlib.Path) -> None:
    """One sentence that names the volume and the next step."""
    volume, want = UNAVAILABLE[case]
    (offer,) = offers.read([make_dataset(volume)], [CONFIG_MAP])
    assert offer.unavailable is not None
    assert want in offer.unavailable
    with pytest.raises(offers.DatasetUnavailable):
        offers.place(offer, tmp_path)


def test_of_two_data_sets_with_one_name_the_first_counts() -> None:
    """Whatever the order of the files."""
    first = make_dataset({"hostPath": {"path": "/a"}}, name="a")
    two = make_dataset({"hostPath": {"path": "/b"}}, name="b")
    assert offers.read([two, first], []) == offers.read([first], [])


def test_a_place_for_results_is_told_to_clients(tmp_path: pathlib.Path) -> None:
    """Without one, what an app leaves is removed with the training."""
    volume = {"hostPath": {"path": str(tmp_path)}}
    (offer,) = offers.read([make_dataset(volume, results={"hostPath": {"path": "/srv/kept"}})], [])
    assert offer.results == pathlib.Path("/srv/kept")
    (offer,) = offers.read([make_dataset(volume)], [])
    assert offer.results is None


ON_THE_HOST = {"hostPath": {"path": "/srv/heart"}}
IN_A_CONFIG_MAP = {"configMap": {"name": "rows"}}


def move_to_namespace(dataset: api.EdgeDataset, namespace: str | None) -> api.EdgeDataset:
    metadata = dataset.metadata.model_copy(update={"namespace": namespace})
    return dataset.model_copy(update={"metadata": metadata})


@pytest.mark.parametrize("namespace", [None, "clinic"])
def test_the_namespace_decides_before_the_name_which_dataset_counts(namespace: str | None) -> None:
    first = move_to_namespace(make_dataset({"hostPath": {"path": "/b"}}, name="b"), namespace)
    (offer,) = offers.read([make_dataset({"hostPath": {"path": "/a"}}, name="a"), first], [])
    assert offer.directory == pathlib.Path("/b")


def test_a_config_map_of_another_namespace_is_not_used(tmp_path: pathlib.Path) -> None:
    (offer,) = offers.read([move_to_namespace(make_dataset(IN_A_CONFIG_MAP), "clinic")], [CONFIG_MAP])
    with pytest.raises(offers.DatasetUnavailable, match="does not exist in namespace clinic"):
        offers.place(offer, tmp_path)


def test_an_offer_has_the_declared_schema_the_columns_and_the_last_reload() -> None:
    digest = f"sha256:{'ab' * 32}"
    dataset = make_dataset(ON_THE_HOST, declare={"schemaDigest": digest}, columns={"person": "patient"})
    dataset.metadata.annotations["hanse.dev/reload"] = "monday"
    (offer,) = offers.read([dataset], [])
    assert (offer.schema_digest, offer.reload) == (digest, "monday")
    assert json.loads(offer.node_config["hanse.columns"])["person"] == "patient"


def test_results_on_a_claim_are_no_directory_for_a_process() -> None:
    dataset = make_dataset(ON_THE_HOST, results={"persistentVolumeClaim": {"claimName": "kept"}})
    assert offers.read([dataset], [])[0].results is None


def test_an_invalid_label_is_withheld_and_the_owner_is_told() -> None:
    dataset = make_dataset(ON_THE_HOST, labels={"region": "north", "my ward" + "s" * 70: "icu"})
    assert offers.read([dataset], [])[0].labels == {"region": "north"}
    (sentence,) = offers.list_ignored(dataset.spec)
    assert f"the label 'my ward{'s' * 56}':" in sentence


def test_a_long_reserved_key_is_shortened_for_the_owner() -> None:
    (sentence,) = offers.list_ignored(make_dataset(ON_THE_HOST, nodeConfig={"hanse." + "k" * 70: 1}).spec)
    assert f"cannot set hanse.{'k' * 57}, so" in sentence


def test_a_reserved_key_is_reported_once_and_an_equal_limit_not_at_all() -> None:
    dataset = make_dataset(
        ON_THE_HOST,
        nodeConfig={"hanse.columns": "{}", "minimum-persons": 9},
        columns={"person": "patient"},
        disclosure={"minimumPersons": 9, "personsPerTerm": 4},
    )
    (sentence,) = offers.list_ignored(dataset.spec)
    assert "cannot set hanse.columns" in sentence


def test_the_owner_is_told_that_a_budget_per_row_does_not_protect_a_person() -> None:
    dataset = make_dataset(ON_THE_HOST, columns={"person": "patient"}, privacy={"unit": "Record"})
    (sentence,) = offers.list_ignored(dataset.spec)
    assert "holds per row" in sentence


@pytest.mark.parametrize(("demands_masks", "added"), [(True, {"hanse.masked": True}), (False, {})])
def test_an_app_is_told_only_of_masks_that_the_owner_demands(demands_masks: bool, added: dict) -> None:
    offer = offers.Offer("rows", node_config={"fold": 3})
    adapted = offers.adapt_to_training(offer, None, demands_masks=demands_masks)
    assert adapted == offers.Offer("rows", node_config={"fold": 3, **added})


def test_the_size_is_that_of_the_files_wherever_they_are(tmp_path: pathlib.Path) -> None:
    (tmp_path / "scans").mkdir()
    (tmp_path / "scans/first").write_bytes(bytes(300))
    (tmp_path / "labels.csv").write_bytes(bytes(20))
    assert offers.size_of(offers.Offer("rows", directory=tmp_path)) == 320
    assert offers.size_of(offers.Offer("rows", files={"a": b"123", "b": b"45"})) == 5
    assert offers.size_of(offers.Offer("rows", mounted_bytes=7)) == 7


def test_the_size_of_more_than_200_files_is_unknown(tmp_path: pathlib.Path) -> None:
    offer = offers.Offer("rows", directory=tmp_path)
    for number in range(200):
        (tmp_path / str(number)).write_bytes(b"x")
    assert offers.size_of(offer) == 200
    (tmp_path / "last").write_bytes(b"x")
    assert offers.size_of(offer) is None


def test_the_size_on_a_failing_disk_is_unknown(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "rows.csv").write_bytes(b"x")
    system_calls.fail(monkeypatch, "stat", errno.EIO, lambda path: str(path).endswith("rows.csv"))
    assert offers.size_of(offers.Offer("rows", directory=tmp_path)) is None


def test_a_complete_copy_stays_and_an_incomplete_one_is_written_again(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    offer = offers.Offer("rows", files={"rows.csv": b"1,2", "labels.csv": b"ill"})
    location = offers.place(offer, tmp_path / "edge/datasets")
    assert stat.S_IMODE(location.parent.stat().st_mode) == 0o700
    with (location / "rows.csv").open() as opened:
        offers.place(offer, tmp_path / "edge/datasets")
        assert os.fstat(opened.fileno()).st_nlink == 1, "a running client has lost its file"

    location.chmod(0o700)
    (location / "labels.csv").unlink()
    location.chmod(0o500)
    # The mode would not stop a test that runs as root.
    system_calls.fail(monkeypatch, "unlink", errno.EACCES, lambda *_: not location.stat().st_mode & 0o200)
    assert (offers.place(offer, tmp_path / "edge/datasets") / "labels.csv").read_bytes() == b"ill"


def test_empty_files_and_empty_config_maps_are_placed(tmp_path: pathlib.Path) -> None:
    for data in ({"rows.csv": ""}, {}):
        config_map = CONFIG_MAP.model_copy(update={"data": data, "binary_data": {}})
        (offer,) = offers.read([make_dataset(IN_A_CONFIG_MAP)], [config_map])
        assert {path.name: path.read_text() for path in offers.place(offer, tmp_path).iterdir()} == data


def test_the_digest_of_files_stays_the_same_across_releases() -> None:
    """Revisions store it, so a different one would restart clients as if their data had changed."""
    hashes = b"".join(hashlib.sha256(part).digest() for part in (b"a", b"1", b"b", b"2"))
    assert offers.digest_files({"b": b"2", "a": b"1"}) == hashlib.sha256(hashes).hexdigest()[:16]


def test_named_files_are_the_paths_below_the_mount() -> None:
    node_config = {"train": "$(MOUNT_PATH)/a/train.csv", "test": "/data/test.csv", "out": "/srv/x", "fold": 3}
    assert offers.named_files(offers.Offer("rows", node_config=node_config)) == ("a/train.csv",)
    mount = interface.Mount(pathlib.PurePosixPath("/data"), {"emptyDir": {}})
    mounted = offers.Offer("rows", node_config=node_config, mount=mount)
    assert offers.named_files(mounted) == ("a/train.csv", "test.csv")
