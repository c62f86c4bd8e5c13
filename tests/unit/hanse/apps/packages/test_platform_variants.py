"""What a lock holds for other Pythons and for machines without a GPU, and what Hanse says about versions."""

from __future__ import annotations

import dataclasses
import tomllib
from pathlib import Path

import pytest

from federation.apps import contents, errors, lock_summary
from federation.apps import lock as locks
from hanse.apps.packages import blobs, cache, locking, needs, resolver
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from tests.fakes import package_index
from tests.unit.hanse.apps import locked_apps
from tests.unit.hanse.apps.locked_apps import Notes, write_app

index, notes, session = locked_apps.index, locked_apps.notes, locked_apps.session


def taken(lock: locks.Lock, python: str = "3.11", *, has_gpu: bool = False) -> set[str]:
    chosen = contents.choose(lock, contents.Target.of_image("x86_64", python), {}, has_gpu=has_gpu)
    return {f"{package.name} {package.version}" for package in chosen.packages}


@pytest.mark.slow
@pytest.mark.promise("One lock serves edges with and without GPUs")
def test_an_edge_without_a_gpu_takes_the_builds_for_cpus(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    index.add("torch", "2.1", requires=["nvidia-blas", "triton", "curves"])
    index.add("xgboost", requires=["nvidia-nccl"])
    for name in ("nvidia-blas", "nvidia-nccl", "triton", "xgboost-cpu"):
        index.add(name)
    app = write_app(tmp_path, "torch", "xgboost")
    lock = locking.write(session, app)
    assert taken(lock) == {"torch 2.1", "nvidia-blas 1.0", "curves 1.0", "xgboost-cpu 1.0"}
    (advice,) = locking.remarks(lock, app)
    assert "that serve only GPUs" in advice and "xgboost" not in advice

    with package_index.running() as for_cpus:
        for_cpus.add("torch", "2.1+cpu", requires=["curves"])
        lines = advice[advice.index("[tool.hanse]") :].partition("https://")[0]
        lock = locking.write(
            session, write_app(tmp_path, "torch", "xgboost", more=f'{lines}http://{for_cpus.address}/simple"')
        )
        blobs.fetch(session, app, contents.blobs_for(lock, ["x86_64"]))

    assert taken(lock) == taken(lock, "3.13") == {"torch 2.1+cpu", "curves 1.0", "xgboost-cpu 1.0"}
    assert {"torch 2.1", "triton 1.0", "xgboost 1.0", "nvidia-nccl 1.0"} < taken(lock, has_gpu=True)
    assert len(list(cache.directory("blobs").iterdir())) == 3 and not locking.remarks(lock, app)
    assert locks.of_directory(app) == lock

    # An owner decides about all variants. An older agent reads the first, and is told only of that.
    summary, document = lock_summary.summarize(lock), tomllib.loads((app / locks.FILE).read_text())
    del document["tool"]["hanse"]["variants"]
    assert summary is not None and "xgboost-cpu" in summary.names


def test_exclude_newer_does_not_hide_the_builds_of_an_index_without_dates(
    tmp_path: Path, index: package_index.Index
) -> None:
    index.add("torch", "2.1+cpu")
    app = write_app(tmp_path, "torch", more='[tool.uv]\nexclude-newer = "2020-01-01T00:00:00Z"')
    (wheel,) = resolver.Resolver(app, needs.read(app)).find("x86_64", ["torch==2.1+cpu"])
    assert wheel.version == "2.1+cpu"


@pytest.mark.slow
def test_a_library_for_gpus_stays_if_another_package_needs_it(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    index.add("xgboost", requires=["nvidia-nccl", "nvidia-blas"])
    index.add("arrays", requires=["nvidia-blas"])
    index.add("nvidia-nccl")
    index.add("nvidia-blas")
    app = write_app(tmp_path, "xgboost", "arrays")
    lock = locking.write(session, app)
    assert taken(lock) == {"xgboost 1.0", "arrays 1.0", "nvidia-blas 1.0"}
    assert "(nvidia-blas)" in locking.remarks(lock, app)[0]


def test_each_python_of_the_images_has_its_wheels_and_dependencies(
    tmp_path: Path, session: Session, notes: Notes, index: package_index.Index
) -> None:
    for python in ("cp312", "cp313"):
        tag = f"{python}-{python}-manylinux_2_34_x86_64"
        index.add("fast", tag=tag, requires=["curves; python_version >= '3.13'"])
    index.add_source("fast")
    app = write_app(tmp_path, "fast")
    lock = locking.write(session, app)

    assert "released images, which have Python 3.11" in notes.text and "building" not in notes.text
    assert (taken(lock, "3.12"), taken(lock, "3.13")) == ({"fast 1.0"}, {"fast 1.0", "curves 1.0"})
    with pytest.raises(errors.UnfitLock, match=r"locked for Python 3\.12 and 3\.13"):
        taken(lock)
    wanted = contents.blobs_for(lock, ["x86_64"], ["3.13"])
    blobs.fetch(session, app, wanted)
    assert [blob.name.split("-")[2] for blob in wanted if cache.has(blob)] == ["py3", "cp313"]


def test_a_lock_of_an_older_release_runs_on_a_later_python_if_its_wheels_do(
    tmp_path: Path, session: Session
) -> None:
    older = dataclasses.replace(locking.write(session, write_app(tmp_path, "curves")), further_variants=())
    assert taken(older, "3.13") == {"curves 1.0"}


@pytest.mark.slow
def test_a_lock_without_python_3_14_serves_the_others_until_it_is_written_again(
    tmp_path: Path, session: Session, notes: Notes, index: package_index.Index
) -> None:
    for python in ("cp311", "cp312", "cp313"):
        index.add("fast", tag=f"{python}-{python}-manylinux_2_34_x86_64")
    app = write_app(tmp_path, "fast")
    lock = locking.write(session, app)
    assert lock.pythons == ("3.11", "3.12", "3.13")
    assert "not locked for images with Python 3.14: fast==1.0 has no wheel for it. That" in notes.text
    with pytest.raises(errors.UnfitLock, match=r"not for Python 3\.14 .*`hanse app lock`"):
        taken(lock, "3.14")

    index.add("fast", tag="cp314-cp314-manylinux_2_34_x86_64")
    assert locking.check(app) == lock
    assert taken(locking.write(session, app), "3.14") == {"fast 1.0"}


@pytest.mark.slow
def test_an_old_version_and_a_pre_release_are_named(
    tmp_path: Path, session: Session, notes: Notes, index: package_index.Index
) -> None:
    index.add_source("parser")
    for name, version, requires in [
        ("options", "0.2", []),
        ("options", "3.0", ["parser"]),
        ("capped", "1.0", []),
        ("capped", "2.0", ["parser"]),
        ("early", "1.0rc1", []),
    ]:
        index.add(name, version, requires=requires)
    locking.write(session, write_app(tmp_path, "options", "capped<2", "early"))
    assert "options 0.2, because 3.0 needs a source archive of parser" in notes.text
    assert "pre-release early 1.0rc1" in notes.text and "capped" not in notes.text
    assert locking.write(session, write_app(tmp_path, "options>0.2")).versions["options"] == "3.0"


@pytest.mark.slow
def test_only_the_ranges_of_an_apps_process_bind_it(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    for name, version in [
        ("protobuf", "5.29.0"),
        ("fsspec", "2023.1"),
        ("dp-accounting", "0.6.0"),
        ("blake3", "0.1"),
    ]:
        index.add(name, version)
    lock = locking.write(session, write_app(tmp_path, "flwr[dp,simulation]", "protobuf<6", "fsspec<2024"))
    assert set(lock.versions) == {"dp-accounting", "fsspec", "protobuf"}
    with pytest.raises(Refused, match=r"and Hanse needs blake3>=1\S+ in the app's process"):
        locking.write(session, write_app(tmp_path, "blake3<1"))


def test_a_wheel_for_a_later_glibc_gets_the_cause(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    index.add("fast", tag="py3-none-manylinux_2_39_x86_64")
    with pytest.raises(Refused, match=r"images have Linux with glibc 2\.36"):
        locking.write(session, write_app(tmp_path, "fast"))
