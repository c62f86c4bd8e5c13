"""Locking an app with the real uv and an index on this machine, and the environment that follows from it."""

from __future__ import annotations

import dataclasses
import json
import os
import platform
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
from typer import testing

from federation.apps import bundle, contents, environment
from federation.apps import lock as locks
from hanse.apps import packing
from hanse.apps.checks import readiness
from hanse.apps.packages import (
    blobs,
    cache,
    environments,
    hugging_face,
    locking,
    needs,
    resolver,
    stock_images,
)
from hanse.cli import root
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from tests.fakes import package_index, wheels
from tests.unit.hanse.apps import locked_apps
from tests.unit.hanse.apps.locked_apps import IMAGES, Notes, write_app

index = locked_apps.index
notes = locked_apps.notes
session = locked_apps.session


def installed_in(directory: Path | None) -> dict[str, str]:
    assert directory is not None
    packages = directory / environment.PREFIX / environment.site_packages(contents.Target.here().python)
    return contents.installed([str(packages)])


def test_the_command_writes_a_lock_that_names_no_index(tmp_path: Path, index: package_index.Index) -> None:
    app = write_app(tmp_path, "flwr[simulation]==1.20", "survival")

    def hanse(*options: str) -> testing.Result:
        return testing.CliRunner().invoke(root.app, ["app", "lock", str(app), *options])

    assert "the app has no lock" in hanse("--check").stderr
    locked = hanse("-o", "json")
    assert [package["name"] for package in json.loads(locked.stdout)["packages"]] == ["curves", "survival"]
    assert "runs on Hanse's Flower" in locked.stderr
    assert "127.0.0.1" not in (app / "pylock.toml").read_text()
    assert hanse("--check").exit_code == 0
    write_app(tmp_path, "curves")
    assert "have changed since it was locked" in hanse("--check").stderr


@pytest.mark.slow
def test_the_index_is_asked_only_about_an_added_package(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    index.add("plots")
    locking.ensure(session, app := write_app(tmp_path, "survival"), IMAGES)
    with environments.of_app(session, app):
        index.pages.clear()
    locking.ensure(session, write_app(tmp_path, "survival", "plots"), IMAGES)
    with environments.of_app(session, app) as directory:
        assert installed_in(directory).keys() == {"curves", "plots", "survival"}
    assert index.pages == {"plots"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "dependencies",
    [
        pytest.param(("survival", "numpy<2", "plots"), id="it shares a locked package"),
        pytest.param(("survival", "numpy<2", "modern"), id="it moves a locked package"),
        pytest.param(("survival", "numpy<2", "pyarrow"), id="it has an undeclared limit"),
        pytest.param(("numpy<2", "plots"), id="another has gone"),
    ],
)
def test_an_added_package_gives_the_lock_of_a_whole_resolution(
    tmp_path: Path, session: Session, index: package_index.Index, dependencies: tuple[str, ...]
) -> None:
    for name, version in (("numpy", "1.26.4"), ("pyarrow", "25.0.1"), ("pyarrow", "26.0.0")):
        index.add(name, version)
    index.add("plots", requires=["curves"])
    index.add("modern", requires=["curves>=2"])
    app = write_app(tmp_path, "survival", "numpy<2")
    locking.write(session, app)
    index.add("curves", "2.0")
    whole = shutil.copytree(write_app(tmp_path, *dependencies), tmp_path / "whole")
    locking.ensure(session, app, IMAGES)
    assert locking.check(app) == locking.write(session, whole)


@pytest.mark.slow
def test_versions_stay_until_an_upgrade(tmp_path: Path, session: Session, index: package_index.Index) -> None:
    app = write_app(tmp_path, "curves")
    locking.write(session, app)
    index.add("curves", "2.0")
    write_app(tmp_path, "curves", "survival")
    assert locking.write(session, app).versions == {"curves": "1.0", "survival": "1.0"}
    assert locking.write(session, app, upgrade=True).versions["curves"] == "2.0"


def test_uv_lock_the_images_and_flowers_ranges_choose_the_versions(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    of_image = stock_images.packages()["fsspec"]
    for name, version in [
        ("curves", "2.0"),
        ("fsspec", of_image),
        ("fsspec", "2999.1"),
        ("click", "8.99"),
        ("click", "99"),
    ]:
        index.add(name, version)
    app = write_app(tmp_path, "curves", "fsspec", "click")
    (app / "uv.lock").write_text('[[package]]\nname = "curves"\nversion = "1.0"\nsource = {registry = "x"}')
    assert locking.write(session, app).versions == {"click": "8.99", "curves": "1.0", "fsspec": of_image}


@pytest.mark.slow
def test_each_processor_has_its_wheels(
    tmp_path: Path, session: Session, notes: Notes, index: package_index.Index
) -> None:
    for machine in locks.MACHINES:
        index.add(
            "fast", tag=f"cp311-cp311-manylinux2014_{machine}", requires=["gpu; platform_machine == 'x86_64'"]
        )
    index.add("fast", tag="cp311-cp311-win_amd64")
    index.add("gpu", tag="py3-none-manylinux2014_x86_64")

    fast, gpu = locking.write(session, write_app(tmp_path, "fast")).packages
    assert (len(fast.wheels), fast.machines, gpu.machines) == (2, locks.MACHINES, ("x86_64",))
    assert locking.write(session, write_app(tmp_path, "gpu")).machines == ("x86_64",)
    assert "not locked for aarch64" in notes.text


def test_a_wheel_beside_the_app_is_a_source(tmp_path: Path, session: Session) -> None:
    name, content = wheels.wheel("ours")
    app = write_app(tmp_path, "ours", more=f'[tool.uv.sources]\nours = {{path = "../{name}"}}')
    (tmp_path / name).write_bytes(content)
    locking.write(session, app)
    shutil.rmtree(cache.root())
    with environments.of_app(session, app) as directory:
        assert installed_in(directory) == {"ours": "1.0"}


@pytest.mark.slow
def test_a_source_package_is_built_and_another_machine_builds_the_same_wheel(
    tmp_path: Path,
    session: Session,
    notes: Notes,
    index: package_index.Index,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    index.add_source("ancient", requires=["curves"])
    index.add("modern", requires=["ancient"])
    app = write_app(tmp_path, "modern")
    lock = locking.write(session, app)
    assert lock.machines == locks.MACHINES
    assert notes.text.count("building a wheel of ancient from source") == 1

    shutil.rmtree(tmp_path / "cache")
    monkeypatch.setenv("BUILD_LOG", str(tmp_path / "built"))
    blobs.fetch(session, app, [blob for blob in lock.blobs if not resolver.is_built(blob)])
    assert not (tmp_path / "built").exists(), "an owner who fetches the other wheels runs no code"
    with environments.of_app(session, app) as directory:
        assert installed_in(directory) == {"ancient": "1.0", "curves": "1.0", "modern": "1.0"}
    assert (tmp_path / "built").exists()

    shutil.rmtree(tmp_path / "cache")
    index.add_source("ancient", files={"ancient.py": "changed = True"}, requires=["curves"])
    with pytest.raises(Refused, match="gives another wheel on this machine"):
        blobs.fetch(session, app, lock.blobs)


@pytest.mark.parametrize(
    ("options", "want"),
    [
        ({"more": {"src/fast.c": ""}}, r"is not pure Python \(fast.c\)"),
        ({"files": {"ancient/fast.so": ""}}, r"is not pure Python \(ancient/fast.so\)"),
        ({"tag": f"py3-none-linux_{platform.machine()}"}, "is not pure Python"),
        ({"more": {"backend.py": "raise SystemExit('no compiler')"}}, r"cannot be built \(no compiler\)"),
    ],
)
@pytest.mark.slow
def test_other_source_packages_are_refused(
    tmp_path: Path, session: Session, index: package_index.Index, options: dict[str, Any], want: str
) -> None:
    index.add_source("ancient", **options)
    with pytest.raises(Refused, match=f"^ancient .*{want}.*into an image$"):
        locking.write(session, write_app(tmp_path, "ancient"))


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("app/pyproject.toml", '[tool.uv]\nno-binary-package = ["ancient"]'),
        ("uv.toml", '[pip]\nno-binary = ["ancient"]'),
    ],
)
def test_an_apps_settings_cannot_make_uv_run_code_unannounced(
    tmp_path: Path, index: package_index.Index, monkeypatch: pytest.MonkeyPatch, file: str, text: str
) -> None:
    index.add_source("ancient")
    monkeypatch.setenv("BUILD_LOG", str(tmp_path / "built"))
    app = write_app(tmp_path, "ancient")
    with (tmp_path / file).open("a") as settings:
        settings.write(text)
    with pytest.raises(Refused, match="sets no-binary"):
        resolver.Resolver(app, needs.read(app)).resolve("x86_64")
    assert not (tmp_path / "built").exists()


def test_an_app_that_lacks_nothing_keeps_its_digest(tmp_path: Path, session: Session, notes: Notes) -> None:
    app = write_app(tmp_path, "flwr", "numpy<1", "pywin32; sys_platform == 'win32'")
    digest = bundle.pack(app).digest
    locking.ensure(session, app, IMAGES)
    assert bundle.pack(app).digest == digest
    assert "instead of numpy<1" in notes.text


@pytest.mark.parametrize("file", ["pylock.toml", ".signatures/key.json"])
def test_a_signature_or_another_tools_lock_is_left_alone(
    tmp_path: Path, session: Session, notes: Notes, file: str
) -> None:
    app = write_app(tmp_path, "survival")
    (app / file).parent.mkdir(exist_ok=True)
    (app / file).write_text("")
    digest = bundle.pack(app).digest
    locking.ensure(session, app, IMAGES)
    assert bundle.pack(app).digest == digest
    assert "survival is missing in Hanse's images" in notes.text


def test_the_digest_covers_a_declared_file_whatever_the_patterns_say(
    tmp_path: Path, session: Session, notes: Notes
) -> None:
    app = write_app(tmp_path, more='[tool.hanse]\nfiles = ["data"]')
    (app / ".gitignore").write_text("data\npylock.toml")
    (app / "data").mkdir()
    digests = set()
    for content in ("[1]", "[2]"):
        (app / "data/words.json").write_text(content)
        locking.ensure(session, app, IMAGES)
        digests.add(bundle.pack(app).digest)
        with environments.of_app(session, app) as directory:
            assert directory is not None
            assert (directory / "files/data/words.json").read_text() == content
    assert len(digests) == 2
    assert "data/words.json has changed since the app was locked" in notes.text
    assert sorted(bundle.files(app)) == ["pylock.toml", "pyproject.toml", "study.py"]


@pytest.mark.slow
def test_apply_names_everything_that_is_missing_at_once(
    tmp_path: Path,
    session: Session,
    notes: Notes,
    index: package_index.Index,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    index.files["ancient-1.0.tar.gz"] = b"source"
    monkeypatch.setenv(
        "UV_HTTP_RETRIES", "0"
    )  # uv takes the damaged archive for a broken download, and waits
    app = write_app(tmp_path, "ancient", "misspelt", "survival", more='[tool.hanse]\nfiles = ["lost.npy"]')
    (app / "study.py").write_text("import statsmodels\nopen('table.csv')\nopen('large.json')\n")
    (app / "table.csv").write_text("a\n")
    (app / "large.json").write_text("1" * 2**20)

    with pytest.raises(Refused, match="4 problems") as refusal:
        readiness.check(session, app, {"app": {}}, is_pinned=False)

    for part in ("names lost.npy", "ancient has no wheel", "misspelt was not found", "a ConfigMap holds"):
        assert part in str(refusal.value)
    assert 'files = ["table.csv"]' in notes.text
    assert "the app imports statsmodels" in notes.text


def test_a_training_that_names_an_image_gets_no_lock(tmp_path: Path, session: Session) -> None:
    app = write_app(tmp_path, "survival")
    readiness.check(session, app, {"app": {}, "client": {"image": "ours"}}, is_pinned=False)
    assert locks.of_directory(app) is None


def test_another_machine_fetches_once_with_the_password_and_after_a_cut(
    tmp_path: Path, session: Session, index: package_index.Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    index.login = "ada:secret"
    monkeypatch.setenv("UV_DEFAULT_INDEX", index.variables(tmp_path)["UV_DEFAULT_INDEX"])
    app = write_app(tmp_path, "curves")
    lock = locking.write(session, app)
    source = resolver.Resolver(app, needs.read(app))
    (offered,) = source.resolve("x86_64")
    index.cuts = 1
    blobs.download(session, source, [(offered, lock.blobs[0])])
    index.files.clear()
    with environments.of_app(session, app) as directory:
        assert installed_in(directory) == {"curves": "1.0"}


def test_a_wheel_that_the_index_has_changed_is_refused(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    app = write_app(tmp_path, "curves")
    lock = locking.write(session, app)
    index.add("curves", files={"curves/__init__.py": "VERSION = '6.6'\n"})
    with pytest.raises(Refused, match="has another hash than the lock says"):
        blobs.fetch(session, app, lock.blobs)
    assert not list(cache.directory("blobs").iterdir())


@pytest.mark.slow
def test_another_python_gets_the_locked_versions(
    tmp_path: Path, session: Session, notes: Notes, index: package_index.Index
) -> None:
    app = write_app(tmp_path, "survival")
    lock = locking.write(session, app)
    (app / locks.FILE).write_bytes(locks.dump(dataclasses.replace(lock, python="3.9")))
    index.add("curves", "2.0")
    with environments.of_app(session, app) as directory:
        assert installed_in(directory) == {"curves": "1.0", "survival": "1.0"}
    assert "takes the same versions" in notes.text


def test_the_cache_removes_the_oldest_and_keeps_what_is_in_use(monkeypatch: pytest.MonkeyPatch) -> None:
    def build(directory: Path) -> None:
        directory.mkdir()
        (directory / "file").write_bytes(bytes(1000))

    for age, key in enumerate(["new", "old", "used"]):
        with cache.environment(key, build, print) as directory:
            os.utime(directory.with_suffix(".use"), (0, 10 - age))
    monkeypatch.setenv(cache.LIMIT_VARIABLE, "0.0000025")
    with cache.environment("used", build, print) as directory:
        os.utime(directory.with_suffix(".use"), (0, 0))
        assert "1.0 kB" in cache.trim()
    assert {path.name for path in directory.parent.iterdir() if path.is_dir()} == {"new", "used"}


def test_safetensors_replace_the_other_formats_of_a_model() -> None:
    files = [".gitattributes", "config.json", "model.safetensors", "tf_model.h5", "onnx/a.json", "head/a.bin"]
    assert hugging_face.choose(files, ()) == ["config.json", "model.safetensors", "head/a.bin"]
    assert hugging_face.choose(files, ["*.h5"]) == ["tf_model.h5"]


def write_training(place: Path) -> Path:
    training = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "FederatedTraining",
        "metadata": {"name": "study"},
        "spec": {"app": {"source": {"path": "app"}}, "dataset": "heart", "clusters": {"minimum": 1}},
    }
    (place / "training.yaml").write_text(json.dumps(training))
    return place / "training.yaml"


def test_apply_marks_a_training_with_packages_and_a_dry_run_keeps_none(
    tmp_path: Path, session: Session
) -> None:
    lock = locking.write(session, write_app(tmp_path, "survival"))
    shutil.rmtree(cache.directory("blobs"))
    *_, training = packing.submission_of(session, write_training(tmp_path), [], "", []).objects
    assert training["spec"]["app"]["packages"] == "Locked" and not any(map(cache.has, lock.blobs))
    with pytest.raises(Refused, match=r"attestation of spec\.confidential does not cover"):
        readiness.check(session, tmp_path / "app", {"app": {}, "confidential": "Required"}, is_pinned=False)


def test_an_owner_sees_versions_sizes_and_licences(tmp_path: Path, session: Session) -> None:
    locking.write(session, write_app(tmp_path, "survival"))
    shutil.rmtree(cache.directory("blobs"))
    policy = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgePolicy",
        "metadata": {"name": "owner"},
        "spec": {"rules": [{"name": "few", "packages": {"names": ["survival"]}}]},
    }
    (tmp_path / "policy.yaml").write_text(json.dumps(policy))
    command = [
        "policy",
        "test",
        "-f",
        str(write_training(tmp_path)),
        "--policy",
        str(tmp_path / "policy.yaml"),
    ]

    refused = testing.CliRunner().invoke(root.app, command, catch_exceptions=False)
    assert refused.exit_code == 1 and 'does not allow the packages "curves".' in refused.output
    assert re.search(r"  curves 1\.0, \d+ B, licence not read", refused.output)
    listed = testing.CliRunner().invoke(root.app, [*command, "--licences"], catch_exceptions=False)
    assert re.search(r"  survival 1\.0, \d+ B, MIT", listed.output)


def test_numpy_1_gets_a_pyarrow_that_imports_with_it(
    tmp_path: Path, session: Session, index: package_index.Index
) -> None:
    for name, version in (("numpy", "1.26.4"), ("pyarrow", "25.0.1"), ("pyarrow", "26.0.0")):
        index.add(name, version)
    app = write_app(tmp_path, "numpy<2", "pyarrow", "flwr-nightly==1.9.0.dev1")
    assert locking.write(session, app).versions == {"numpy": "1.26.4", "pyarrow": "25.0.1"}
