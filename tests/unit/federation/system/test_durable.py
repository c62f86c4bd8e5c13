"""What is asked of a disk before anybody waits for it."""

import os
import pathlib
import shutil
from collections.abc import Callable

import pytest

from federation.system import durable
from tests.fakes import system_calls


def test_what_memory_has_of_a_file_is_forgotten(tmp_path: pathlib.Path) -> None:
    """The file's content stays the same. The function does not block on a pipe, and raises an error for a
    missing file.
    """
    file, pipe = tmp_path / "file", tmp_path / "pipe"
    file.write_bytes(b"abc")
    os.mkfifo(pipe)
    for path in (file, pipe, tmp_path):
        durable.forget_cached(path)
    assert file.read_bytes() == b"abc"
    with pytest.raises(FileNotFoundError):
        durable.forget_cached(tmp_path / "none")


def write_version(place: pathlib.Path, text: str) -> None:
    with durable.replacing(place) as fresh:
        fresh.mkdir()
        for name in ("card", "model"):
            (fresh / name).write_text(text)


def read_version(place: pathlib.Path) -> list[str]:
    return [path.read_text() for path in sorted(durable.locate(place).glob("*"))]


def test_a_replaced_directory_is_whole_wherever_its_writer_dies(tmp_path: pathlib.Path) -> None:
    """Copy the volume before each step that changes a name. The next writer starts from each copy."""
    volume, images = tmp_path / "volume", []
    volume.mkdir()
    write_version(volume / "lab.heart", "first")

    def copy_before(step: Callable[..., None]) -> Callable[..., None]:
        def run(*arguments: object, **options: object) -> None:
            images.append(shutil.copytree(volume, tmp_path / f"image-{len(images)}"))
            step(*arguments, **options)

        return run

    with pytest.MonkeyPatch.context() as patch:
        for name in ("rename", "replace", "unlink", "rmdir"):
            patch.setattr(os, name, copy_before(getattr(os, name)))
        write_version(volume / "lab.heart", "second")

    assert list(volume.iterdir()) == [volume / "lab.heart"]
    assert not all((image / "lab.heart").exists() for image in images), "one is between the renames"
    for image in images:
        assert durable.list_names(image) == ["lab.heart"]
        assert read_version(image / "lab.heart") in (["first"] * 2, ["second"] * 2)
        deleted = shutil.copytree(image, tmp_path / f"deleted-{image.name}")
        durable.remove(deleted / "lab.heart")
        assert durable.list_names(deleted) == []
        write_version(image / "lab.heart", "third")
        assert list(image.iterdir()) == [image / "lab.heart"]
        assert read_version(image / "lab.heart") == ["third"] * 2


@pytest.mark.linux
def test_a_removed_directory_does_not_return_after_a_power_cut(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_version(tmp_path / "lab.heart", "first")
    synced_listings = []
    system_calls.before(monkeypatch, "fsync", lambda _: synced_listings.append(list(tmp_path.iterdir())))

    durable.remove(tmp_path / "lab.heart")

    assert synced_listings == [[]]
