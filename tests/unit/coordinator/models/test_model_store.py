"""The model store keeps whole models or none."""

import errno
import os
import pathlib
import socket
import sys
import threading

import pytest

from coordinator.models import model_store
from tests.fakes import power, system_calls


def store(directory: pathlib.Path) -> str:
    """The training's URL in a directory."""
    return model_store.training_url(f"file://{directory}/", "cardiology", "hospitals")


def save(url: str, number: int, model: bytes = b"m") -> str:
    return model_store.save(f"{url}/{number}", {model_store.MODEL: model, model_store.CARD: b"{}"})


def test_a_round_without_a_card_does_not_count(tmp_path: pathlib.Path) -> None:
    """A half-written or half-removed round is not listed."""
    url = store(tmp_path)
    save(url, 1)
    (tmp_path / "cardiology" / "hospitals" / "2").mkdir()
    assert model_store.list_rounds(url) == [1]


@pytest.mark.parametrize(
    ("url", "want"),
    [
        ("models/here", "write it as a URL"),
        ("file://models/here", "three slashes"),
        ("nosuch://bucket", "no package that is installed where this runs knows nosuch://"),
        ("pvc://models", "a PVC is for clusters"),
        ("memory://models", "memory, a code host or the web keeps no models"),
        ("simplecache::file:///models", "chained with ::"),
        ("ftp://[fd00", "Invalid IPv6 URL"),
    ],
)
def test_unusable_urls_are_refused(url: str, want: str) -> None:
    """The message shows the right form of the URL."""
    with pytest.raises(model_store.InvalidStoreError, match=want):
        model_store.list_rounds(url)


def test_odd_file_names_are_refused(tmp_path: pathlib.Path) -> None:
    """A file cannot leave its directory."""
    with pytest.raises(model_store.BlobError, match="not a plain file name"):
        model_store.save(f"{store(tmp_path)}/1", {model_store.CARD: b"", "../x": b""})


def test_a_package_that_is_missing_is_said_by_the_check(monkeypatch: pytest.MonkeyPatch) -> None:
    """The aggregator checks this before the first round, so no training is wasted."""
    monkeypatch.setitem(sys.modules, "obstore.fsspec", None)
    key = model_store.Key({"AWS_ACCESS_KEY_ID": b"id", "AWS_SECRET_ACCESS_KEY": b"key"})
    with pytest.raises(model_store.InvalidStoreError, match=r"obstore is not installed where this runs; use"):
        model_store.check("s3://bucket/a/b", key)


@pytest.mark.parametrize(
    ("scheme", "module", "package"),
    [("gs", "gcsfs", "gcsfs"), ("sftp", "paramiko", "paramiko"), ("smb", "smbclient", "smbprotocol")],
)
def test_the_missing_package_is_named(
    monkeypatch: pytest.MonkeyPatch, scheme: str, module: str, package: str
) -> None:
    """Whichever fsspec wants for the scheme, and also where a Secret is given."""
    monkeypatch.setitem(sys.modules, module, None)
    want = f": {package} is not installed where this runs; use an image"
    with pytest.raises(model_store.PackageMissing, match=want) as raised:
        model_store.check(f"{scheme}://host/models", model_store.Key({"options.json": b"{}"}))
    assert raised.value.package == package


def test_a_password_in_the_url_is_refused_and_not_repeated() -> None:
    """A manifest cannot have one; a hub's own store is looked at here, too."""
    with pytest.raises(
        model_store.InvalidStoreError, match=r"store sftp://host/models: a user, a pass"
    ) as raised:
        model_store.check("sftp://me:hush@host/models")
    assert "hush" not in str(raised.value)


def test_a_server_that_does_not_answer_is_a_store_that_failed() -> None:
    """Some of fsspec's classes connect in their constructor, and raise errors of other types."""
    with socket.socket() as occupied:
        occupied.bind(("127.0.0.1", 0))  # not listening, so connections are refused
        with pytest.raises(model_store.StoreFailed, match=r"ConnectionRefusedError: .*Connection refused"):
            model_store.check(f"ftp://127.0.0.1:{occupied.getsockname()[1]}/models")


def test_a_server_that_takes_calls_and_says_nothing_is_not_waited_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """fsspec's class for WebHDFS has no timeout."""
    monkeypatch.setattr(model_store, "OTHERS_CHECK_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"webhdfs://127.0.0.1:{silent.getsockname()[1]}/models"
        with pytest.raises(model_store.StoreFailed, match="no answer within 0 s; check its address"):
            model_store.check(url)
        before = threading.active_count()
        for _ in range(3):
            with pytest.raises(model_store.StoreFailed, match="no answer within 0 s; check its address"):
                model_store.save(f"{url}/a/b/1", {model_store.MODEL: b"model", model_store.CARD: b"{}"})
        assert threading.active_count() <= before + 1, "they do not add up"


def test_a_directory_that_may_not_be_written_to_is_said_by_the_check(tmp_path: pathlib.Path) -> None:
    """There is a file in the directory's place, because a missing permission would not stop root."""
    (tmp_path / "models").touch()
    with pytest.raises(model_store.StoreFailed, match="models may not be written to"):
        model_store.check(f"file://{tmp_path}/models/a/b")
    model_store.check(f"file://{tmp_path}/others/a/b")
    assert [path.name for path in tmp_path.iterdir()] == ["models"]


def test_options_of_other_stores_come_from_one_key() -> None:
    """What is wrong with them is said without quoting them."""
    url = "webhdfs://127.0.0.1:1/models/a/b"
    for text, want in {
        b"{secret": "options.json is not a JSON object",
        b'["secret"]': "options.json is not a JSON object",
        b'{"protocol": "file", "user": "secret"}': "options.json has a protocol, which the store's URL says",
        b'{"kerberos": true, "user": "secret"}': "is not what fsspec's class for webhdfs:// takes",
    }.items():
        with pytest.raises(model_store.InvalidStoreError, match=want) as error:
            model_store.check(url, model_store.Key({"options.json": text}))
        assert "secret" not in str(error.value).replace("Secret", "")


def test_models_of_version_0_6_are_as_old_as_their_cards(tmp_path: pathlib.Path) -> None:
    """They have no lineage. A later model is newer, also in a copy of the store with other times."""
    url = store(tmp_path)
    for number, card, stored_at in ((40, b"{}", 100), (3, b"damaged", 200), (2, b'{"lineage": 7}', 300)):
        model_store.save(f"{url}/{number}", {model_store.CARD: card})
        os.utime(tmp_path / f"cardiology/hospitals/{number}/card.json", (stored_at, stored_at))
    for number, stored_at in ((1, 50), (5, 40)):
        model_store.add(url, b'{"round": %d}' % number, {})
        os.utime(tmp_path / f"cardiology/hospitals/{number}/card.json", (stored_at, stored_at))
    assert model_store.list_rounds(url) == [40, 3, 2, 1, 5]


def test_what_an_interrupted_process_has_left_goes_with_the_next_model(tmp_path: pathlib.Path) -> None:
    url, directory = store(tmp_path), tmp_path / "cardiology/hospitals"
    for name in (".1.99.new", "1", ".12.99.new"):
        (directory / name).mkdir(parents=True)
        (directory / name / "part").touch()
    with pytest.raises(FileNotFoundError):
        model_store.save(f"{url}/1", {model_store.CARD: b"{}", model_store.MODEL: tmp_path / "missing"})
    assert [path.name for path in directory.iterdir()] == [".12.99.new"]


def test_a_deletion_that_is_interrupted_leaves_no_model_with_missing_files(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    url = save(store(tmp_path), 1)
    system_calls.fail(monkeypatch, "scandir", errno.EIO)
    with pytest.raises(OSError, match="Input/output"):
        model_store.delete(url)
    monkeypatch.undo()
    assert model_store.list_rounds(store(tmp_path)) == []


def test_a_deleted_model_leaves_no_file(tmp_path: pathlib.Path) -> None:
    model_store.delete(save(store(tmp_path), 1))
    assert not list((tmp_path / "cardiology/hospitals").iterdir())


def test_a_power_failure_leaves_a_whole_model_or_none(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Once it is stored, the aggregator deletes its journal."""
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    save(store(disk.root), 1, b"weights")
    disk.acknowledge(1)
    for image, acknowledged in disk.images:
        if acknowledged or model_store.list_rounds(store(image)):
            assert model_store.read(f"{store(image)}/1", model_store.MODEL) == b"weights"
            assert model_store.read(f"{store(image)}/1", model_store.CARD) == b"{}"


def test_a_leftover_that_cannot_be_removed_costs_no_model(tmp_path: pathlib.Path, monkeypatch) -> None:
    """On NFS, the open files of a process on a lost node keep its directory."""
    (tmp_path / "cardiology/hospitals/.1.0.new").mkdir(parents=True)
    system_calls.fail(monkeypatch, "rmdir", errno.EBUSY)
    save(store(tmp_path), 1)
    assert model_store.list_rounds(store(tmp_path)) == [1]


def test_a_failed_clean_up_does_not_hide_a_full_disk(tmp_path: pathlib.Path, monkeypatch) -> None:
    system_calls.fail(monkeypatch, "rename", errno.ENOSPC)
    system_calls.fail(monkeypatch, "rmdir", errno.EBUSY)
    with pytest.raises(OSError, match="No space"):
        save(store(tmp_path), 1)
