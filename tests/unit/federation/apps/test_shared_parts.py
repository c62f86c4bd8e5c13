"""Environments share the files of their wheels and models, and a store counts them once."""

import os
import shutil
from pathlib import Path

import pytest

from federation.apps import contents, errors, installing, package_store
from federation.apps import lock as locks
from tests.fakes import wheels

PYTHON = contents.Target.here().python
LARGE = 100_000


def package(store: Path, name: str, files: dict[str, str] | None = None) -> locks.Package:
    return locks.Package(name, "1.0", (), (wheels.blob(store / "blobs", *wheels.wheel(name, files=files)),))


def build(store: Path, *packages: locks.Package, models: tuple[locks.LockedRepository, ...] = ()) -> Path:
    with package_store.Store(store).locked():
        return package_store.Store(store).build(contents.Contents(PYTHON, packages, models=models))


def find(environment: Path, name: str) -> Path:
    (file,) = environment.rglob(name)
    return file


def test_an_added_package_unpacks_and_compiles_nothing_else(tmp_path: Path) -> None:
    weights = wheels.blob(tmp_path / "blobs", "model.safetensors", b"weights")
    models = (locks.LockedRepository("org/tiny", "main", "c" * 40, (weights,)),)
    large = package(tmp_path, "large", {"large/core.py": "X = 1"})
    first = build(tmp_path, large, models=models)
    second = build(tmp_path, large, package(tmp_path, "small"), models=models)
    for name in ("core.py", "core.*.pyc", "model.safetensors"):
        assert find(first, name).samefile(find(second, name))
        assert not find(second, name).stat().st_mode & 0o222
    shutil.rmtree(first)
    assert find(second, "core.py").read_text() == "X = 1"


def test_a_changed_file_is_not_linked_again(tmp_path: Path) -> None:
    large = package(tmp_path, "large", {"large/core.py": "X = 1"})
    changed = find(build(tmp_path, large), "core.py")
    changed.chmod(0o644)
    changed.write_text("X = 22")
    assert find(build(tmp_path, large, package(tmp_path, "small")), "core.py").read_text() == "X = 1"


def test_a_wheel_that_replaces_anothers_file_changes_no_other_environment(tmp_path: Path) -> None:
    large = package(tmp_path, "large", {"large/core.py": "X = 1"})
    first = build(tmp_path, large)
    second = build(tmp_path, large, package(tmp_path, "patch", {"large/core.py": "X = 22"}))
    assert (find(first, "core.py").read_text(), find(second, "core.py").read_text()) == ("X = 1", "X = 22")
    shutil.rmtree(first)
    assert find(build(tmp_path, large, package(tmp_path, "small")), "core.py").read_text() == "X = 1"


def test_linked_files_count_for_the_limit_of_an_environment(tmp_path: Path) -> None:
    large = package(tmp_path, "large", {"large/table.txt": "x" * LARGE})
    neighbour = build(tmp_path, large)
    chosen = contents.Contents(PYTHON, (large,))
    with pytest.raises(errors.InvalidBlob, match="unpack to more than"):
        installing.build(
            chosen, tmp_path / "blobs", neighbour.with_name("new"), maximum_unpacked_bytes=LARGE // 2
        )


def test_a_store_counts_shared_files_once(tmp_path: Path) -> None:
    store, large = package_store.Store(tmp_path), package(tmp_path, "large", {"large/table.txt": "x" * LARGE})
    environments = [build(tmp_path, large, package(tmp_path, name)) for name in ("one", "two", "three")]
    shutil.rmtree(tmp_path / "blobs")
    os.utime(environments[0].with_suffix(".json"), (1, 1))
    with store.locked():
        assert store.shrink(2 * LARGE, ()) == 0
        assert LARGE < store.shrink(LARGE // 2, ()) < 2 * LARGE
    assert not any(environment.exists() for environment in environments)
