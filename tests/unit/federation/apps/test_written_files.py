"""The files that a ServerApp writes, on their way to the model store and back."""

from __future__ import annotations

import zipfile
from pathlib import Path

import pytest

from federation.apps import written_files


def test_written_and_changed_files_come_back(tmp_path: Path) -> None:
    """The app's own files, bytecode and links do not. Equal files give equal archives."""
    app = tmp_path / "app"
    (app / "job/__pycache__").mkdir(parents=True)
    (app / "job/__pycache__/server.pyc").write_bytes(b"bytecode")
    (app / "job/server.py").write_bytes(b"the app")
    (app / "settings.json").write_bytes(b"[1]")
    (app / "sites 10:30.csv").write_bytes(b"1,2")
    (app / "link.csv").symlink_to("/etc/hostname")
    own = {"job/server.py": b"the app", "settings.json": b"[]"}

    packed = written_files.pack(app, own, tmp_path / "a.zip")
    written_files.pack(app, own, tmp_path / "b.zip")
    written_files.unpack(tmp_path / "a.zip", tmp_path / "out")

    assert packed.sizes == {"settings.json": 3, "sites 10:30.csv": 3}
    assert not packed.about_left_out()
    assert {path.name: path.read_bytes() for path in (tmp_path / "out").iterdir()} == {
        "settings.json": b"[1]",
        "sites 10:30.csv": b"1,2",
    }
    assert (tmp_path / "a.zip").read_bytes() == (tmp_path / "b.zip").read_bytes()


def test_above_the_limit_the_smallest_files_are_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A checkpoint in each round does not cost the table of results."""
    monkeypatch.setattr(written_files, "MAXIMUM_BYTES", 10)
    for name, size in (("a.pt", 20), ("b.pt", 9), ("results.csv", 3)):
        (tmp_path / name).write_bytes(bytes(size))
    packed = written_files.pack(tmp_path, {}, tmp_path.with_suffix(".zip"))
    assert packed.sizes == {"results.csv": 3}
    assert packed.about_left_out().endswith("it does not have b.pt and 1 more")


def test_an_app_that_wrote_nothing_has_no_archive(tmp_path: Path) -> None:
    """Its card lists no files."""
    (tmp_path / "app").mkdir()
    assert written_files.pack(tmp_path / "app", {}, tmp_path / "a.zip") == written_files.Packed()
    assert not (tmp_path / "a.zip").exists()


def test_an_archive_of_a_stranger_writes_only_below_its_directory(tmp_path: Path) -> None:
    """A model store may be written by others."""
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        archive.writestr("../../outside", b"x")
    written_files.unpack(tmp_path / "a.zip", tmp_path / "out" / "files")
    assert [str(path.relative_to(tmp_path)) for path in tmp_path.rglob("outside")] == ["out/files/outside"]
    (tmp_path / "b.zip").write_bytes(b"no archive")
    with pytest.raises(ValueError, match="damaged"):
        written_files.unpack(tmp_path / "b.zip", tmp_path / "other")
