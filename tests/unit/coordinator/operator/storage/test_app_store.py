"""A training's app is packed once, or its problem is named with the next step."""

import pathlib
from typing import Any

import pytest

from coordinator.operator.planning import snapshot
from coordinator.operator.storage import app_store
from federation.apps import bundle
from federation.apps import lock as locks
from tests.fakes import apps as tiny
from tests.fakes import confidential, wheels


def resource(source: dict[str, Any], **spec: Any) -> dict[str, Any]:
    app = {"source": source} | spec.pop("app", {})
    return {"metadata": {"uid": "uid-1", "generation": 1}, "spec": {"app": app, "dataset": "numbers"} | spec}


async def resolve(directory: pathlib.Path, training: dict[str, Any]) -> snapshot.App | snapshot.Problem:
    return await app_store.Apps(app_store.BundleDirectory(directory / "bundles")).resolve(training)


async def test_an_app_by_path_is_packed_and_kept_by_digest(tmp_path: pathlib.Path) -> None:
    """An accepted app does not change when its directory changes later."""
    app = tiny.write(tmp_path / "app")
    packed = bundle.pack(app)
    bundles = app_store.BundleDirectory(tmp_path / "bundles")
    apps = app_store.Apps(bundles)
    training = resource({"path": str(app)})
    expected = snapshot.App(digest=packed.digest, server_app="tiny:server")
    assert await apps.resolve(training) == expected
    (app / "tiny.py").write_text("changed = True\n")
    assert await apps.resolve(training) == expected
    stored = bundles.path(packed.digest)
    assert stored is not None
    assert stored.read_bytes() == packed.data


async def test_a_confidential_training_may_not_bring_packages(tmp_path: pathlib.Path) -> None:
    app = tiny.write(tmp_path / "app", 'clientapp = "tiny:client"')
    brought = locks.Lock("3.11", locks.MACHINES, (wheels.package(tmp_path / "blobs", "six"),))
    (app / locks.FILE).write_bytes(locks.dump(brought))
    resolved = await resolve(tmp_path, resource({"path": str(app)}, **confidential.SPEC))
    assert resolved.reason == "InvalidSpec" and "packages" in resolved.message


async def test_an_installed_app_has_no_bundle(tmp_path: pathlib.Path) -> None:
    """References into the image are passed on."""
    resolved = await resolve(tmp_path, resource({"image": {"clientApp": "a.b:c", "serverApp": "a.b:s"}}))
    assert resolved == snapshot.App(client_app="a.b:c", server_app="a.b:s")


@pytest.mark.parametrize(
    ("components", "spec", "want"),
    [
        (tiny.CLIENT_ONLY, {}, "ServerAppMissing"),
        ('serverapp = "tiny:server"', {}, "AppNotLoadable"),
        (tiny.BOTH, {"app": {"digest": "sha256:" + "0" * 64}}, "DigestMismatch"),
        (tiny.BOTH, {"app": {"runConfig": {"num-server-round": 3}}}, "InvalidSpec"),
        (tiny.BOTH, {"strategy": {"name": "FedAvg", "rounds": 3}}, "InvalidSpec"),
    ],
    ids=["no server app", "no client app", "other digest", "unknown run config", "a strategy besides"],
)
async def test_problems_are_named(
    tmp_path: pathlib.Path, components: str, spec: dict[str, Any], want: str
) -> None:
    """Each problem has its reason and a whole sentence."""
    resolved = await resolve(
        tmp_path, resource({"path": str(tiny.write(tmp_path / "app", components))}, **spec)
    )
    assert isinstance(resolved, snapshot.Problem)
    assert resolved.reason == want
    assert resolved.message.endswith(".")


async def test_a_strategy_makes_up_for_a_missing_server_app(tmp_path: pathlib.Path) -> None:
    """An app with a ClientApp only is fine with spec.strategy."""
    app = tiny.write(tmp_path / "app", tiny.CLIENT_ONLY)
    resolved = await resolve(tmp_path, resource({"path": str(app)}, strategy={"name": "FedAvg", "rounds": 3}))
    assert isinstance(resolved, snapshot.App)


async def test_an_app_that_was_put_right_is_found(tmp_path: pathlib.Path) -> None:
    """A problem is not remembered."""
    apps = app_store.Apps(app_store.BundleDirectory(tmp_path / "bundles"))
    training = resource({"path": str(tmp_path / "app")})
    problem = await apps.resolve(training)
    assert isinstance(problem, snapshot.Problem)
    assert problem.reason == "AppNotFound"
    tiny.write(tmp_path / "app")
    assert isinstance(await apps.resolve(training), snapshot.App)


async def test_a_source_that_this_hub_cannot_read_is_named(tmp_path: pathlib.Path) -> None:
    """The message says what can be used instead."""
    resolved = await resolve(tmp_path, resource({"oci": {"reference": "registry.example/app:1"}}))
    assert isinstance(resolved, snapshot.Problem)
    assert "source oci" in resolved.message


def test_the_shelf_takes_digests_only(tmp_path: pathlib.Path) -> None:
    """A digest is no way out of the directory."""
    bundles = app_store.BundleDirectory(tmp_path)
    assert bundles.path("sha256:../../etc/passwd") is None
    assert bundles.path("") is None


async def test_a_spec_that_is_refused_is_refused_before_its_app_is_read(tmp_path: pathlib.Path) -> None:
    """Until it is refused no more; nothing of it is kept."""
    refusals = [snapshot.Problem("ImageNotAllowed", "no"), None]
    bundles = app_store.BundleDirectory(tmp_path / "bundles")
    apps = app_store.Apps(bundles, refusal=lambda spec: refusals.pop(0))
    training = resource({"path": str(tiny.write(tmp_path / "app"))})
    assert await apps.resolve(training) == snapshot.Problem("ImageNotAllowed", "no")
    assert not (tmp_path / "bundles").exists()
    assert isinstance(await apps.resolve(training), snapshot.App)


async def test_the_app_of_a_training_that_is_over_is_not_looked_for(tmp_path: pathlib.Path) -> None:
    """This holds for any number of trainings with deleted ConfigMaps, and for any leader."""
    requests: list[str] = []

    async def read(namespace: str, name: str, key: str) -> bytes | None:
        requests.append(name)
        return None

    apps = app_store.Apps(app_store.BundleDirectory(tmp_path / "bundles"), read)
    training = resource({"configMap": {"name": "tiny-app"}})
    status = {
        "startedAt": "2026-01-01T00:00:00Z",
        "app": {"digest": "sha256:" + "1" * 64},
        "conditions": [{"type": "Completed", "status": "True"}],
    }
    assert await apps.resolve(training | {"status": status}) == snapshot.App("sha256:" + "1" * 64)
    assert requests == []


async def test_an_app_goes_with_the_last_training_that_has_it(tmp_path: pathlib.Path) -> None:
    """The hub's disk holds what is used, and no more."""
    bundles = app_store.BundleDirectory(tmp_path / "bundles")
    apps = app_store.Apps(bundles)
    app = tiny.write(tmp_path / "app")
    first, second = resource({"path": str(app)}), resource({"path": str(app)})
    second["metadata"] = second["metadata"] | {"uid": "another"}
    resolved = [await apps.resolve(manifest) for manifest in (first, second)]
    assert isinstance(resolved[0], snapshot.App) and resolved[0] == resolved[1]
    apps.forget(first["metadata"]["uid"])
    assert bundles.path(resolved[0].digest) is not None
    apps.forget("another")
    assert bundles.path(resolved[0].digest) is None
