"""What every kind of model store must do: a directory here, and S3-compatible and other storage elsewhere."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import pathlib
from collections.abc import Iterator

import pytest

from coordinator.models import model_store
from tests.fakes import s3, webhdfs

KINDS = ["files", "webhdfs", pytest.param("s3", marks=[pytest.mark.process, pytest.mark.slow])]


@dataclasses.dataclass
class Place:
    """A training's URL in a store, and what opens it."""

    url: str
    key: model_store.Key = model_store.NO_KEY

    def save(self, number: int, model: bytes = b"m") -> str:
        return model_store.save(
            f"{self.url}/{number}", {model_store.CARD: b"{}", model_store.MODEL: model}, self.key
        )

    def add(self, number: int, sha256: str, uid: str = "uid", **fields: object) -> str:
        card = json.dumps({"round": number, "sha256": sha256, "uid": uid, **fields}).encode()
        return model_store.add(self.url, card, {model_store.MODEL: sha256.encode()}, self.key)


server = s3.server


@pytest.fixture(scope="module")
def other_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[webhdfs.Server]:
    with webhdfs.serve(tmp_path_factory.mktemp("webhdfs")) as server:
        yield server


@pytest.fixture(params=KINDS)
def place(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> Place:
    """Give each kind in turn, empty."""
    if request.param == "files":
        return Place(model_store.training_url(f"file://{tmp_path}/store", "cardiology", "hospitals"))
    if request.param == "webhdfs":
        storage: webhdfs.Server = request.getfixturevalue("other_server")
        return Place(
            model_store.training_url(f"{storage.url}/{tmp_path.name}", "cardiology", "hospitals"),
            model_store.Key(storage.secret()),
        )
    server: s3.Server = request.getfixturevalue("server")
    prefix = hashlib.sha256(str(tmp_path).encode()).hexdigest()[:12]
    store = f"s3://{s3.BUCKET}/{prefix}/"
    return Place(model_store.training_url(store, "cardiology", "hospitals"), model_store.Key(server.secret()))


def test_saved_files_are_read_back(place: Place, tmp_path: pathlib.Path) -> None:
    """Bytes and files arrive whole; one that is larger than a part, too."""
    model = b"0123456789abcdef" * (25 * 2**20 // 16) + b"end"
    source = tmp_path / "source"
    source.write_bytes(model)
    saved = model_store.save(
        f"{place.url}/7", {model_store.MODEL: source, model_store.CARD: b"{}"}, place.key
    )
    assert saved == f"{place.url}/7"
    assert model_store.read(saved, model_store.CARD, place.key) == b"{}"
    model_store.fetch(saved, model_store.MODEL, tmp_path / "fetched", place.key)
    assert (tmp_path / "fetched").read_bytes() == model


@pytest.mark.promise("A stored model never changes")
def test_a_stored_model_is_not_replaced(place: Place) -> None:
    url = place.save(1, b"first")
    with pytest.raises(model_store.BlobError, match="never replaced"):
        place.save(1, b"second")
    assert model_store.read(url, model_store.MODEL, place.key) == b"first"


def test_files_of_an_interrupted_upload_do_not_join_the_next_model(
    place: Place, tmp_path: pathlib.Path
) -> None:
    url = f"{place.url}/1"
    files = {model_store.CARD: b"{}", "a.txt": b"old", model_store.MODEL: tmp_path / "missing"}
    with pytest.raises(FileNotFoundError):
        model_store.save(url, files, place.key)
    assert model_store.read(place.save(1, b"new"), model_store.MODEL, place.key) == b"new"
    with pytest.raises(FileNotFoundError):
        model_store.read(url, "a.txt", place.key)


def test_a_model_that_cannot_be_read_leaves_no_round(place: Place, tmp_path: pathlib.Path) -> None:
    """The card comes last, so a half-written round does not count."""
    files = {model_store.CARD: b"{}", model_store.MODEL: tmp_path / "missing"}
    with pytest.raises(FileNotFoundError):
        model_store.save(f"{place.url}/1", files, place.key)
    assert model_store.list_rounds(place.url, place.key) == []


def test_prune_keeps_the_newest_by_number(place: Place) -> None:
    """Ten comes after nine; the newest always stays."""
    for number in (2, 9, 10):
        place.save(number)
    assert model_store.prune(place.url, 2, place.key, in_use=()) == [2]
    assert model_store.prune(place.url, 0, place.key, in_use=()) == [9]
    assert model_store.list_rounds(place.url, place.key) == [10]
    with pytest.raises(FileNotFoundError):
        model_store.read(f"{place.url}/9", model_store.MODEL, place.key)


def test_an_unfinished_training_displaces_no_model_of_a_later_round(place: Place) -> None:
    for number in (1, 2, 3, 40):
        place.save(number)
    assert model_store.prune(place.url, 1, place.key, latest=3, in_use=()) == [1, 2]
    assert model_store.list_rounds(place.url, place.key) == [3, 40]


def test_each_other_model_of_a_round_gets_another_name(place: Place) -> None:
    """After a restore, the same training can end with another model. A repeated attempt stores nothing."""
    names = [place.add(20, "a"), place.add(20, "b"), place.add(20, "a"), place.add(20, "a", uid="other")]
    names += [
        place.add(20, "a", files={"plot.png": 3}),
        place.add(20, "a", kept={"rounds": 30}),
        place.add(9, "a"),
    ]
    assert names == ["20", "20-2", "20", "20-3", "20-4", "20-5", "9"]
    assert model_store.read(f"{place.url}/20", model_store.MODEL, place.key) == b"a"


def test_prune_deletes_what_was_stored_first_and_its_name_is_not_used_again(place: Place) -> None:
    names = [place.add(3, "a"), place.add(3, "b"), place.add(40, "c"), place.add(40, "d")]
    assert names == ["3", "3-2", "40", "40-2"]
    assert model_store.prune(place.url, 2, place.key, in_use={"3"}) == [3]
    assert model_store.list_rounds(place.url, place.key) == [3, 40, 40]
    assert place.add(1, "e", kept={"metric": "loss", "rounds": 40}) == "1"
    assert model_store.prune(place.url, 1, place.key, in_use=()) == [3, 40, 40]
    assert [place.add(40, "f"), place.add(3, "g")] == ["40-3", "3-3"]


def test_short_tries_displace_no_longer_training(place: Place) -> None:
    """The second long training has kept its first round as the best."""
    place.add(20, "long")
    place.add(1, "best", kept={"metric": "loss", "rounds": 20})
    for name in "abc":
        place.add(2, name)
        model_store.prune(place.url, 1, place.key, in_use=())
    assert model_store.list_rounds(place.url, place.key) == [20, 1, 2]
    place.add(20, "third")
    assert model_store.prune(place.url, 3, place.key, in_use=()) == []
    place.add(20, "fourth")
    assert model_store.prune(place.url, 3, place.key, in_use=()) == [20]


def test_nothing_saved_is_an_empty_list(place: Place) -> None:
    """A training without models has no rounds, and nothing to remove."""
    assert model_store.list_rounds(place.url, place.key) == []
    assert model_store.prune(place.url, 1, place.key, in_use=()) == []


def test_a_missing_file_is_just_missing(place: Place) -> None:
    """It is not the store that failed."""
    with pytest.raises(FileNotFoundError):
        model_store.read(f"{place.url}/3", model_store.MODEL, place.key)


def test_the_check_leaves_nothing(place: Place) -> None:
    """A store that can be used stays as it was."""
    model_store.check(place.url, place.key)
    assert model_store.list_rounds(place.url, place.key) == []
    place.save(1)
    model_store.check(place.url, place.key)
    assert model_store.list_rounds(place.url, place.key) == [1]


def test_a_try_displaces_older_tries_beyond_a_longer_training(place: Place) -> None:
    """A failure in round 3 has trained two rounds, and a card of an early version lacks `rounds`."""
    place.add(2, "failed", kept={"rounds": 3})
    place.add(1, "early", kept={"metric": "loss"})
    place.add(20, "long")
    place.add(2, "try")
    assert model_store.prune(place.url, 1, place.key, in_use=()) == [2, 1]
