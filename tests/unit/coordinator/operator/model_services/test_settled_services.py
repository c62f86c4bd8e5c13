"""How often a ready ModelService asks the API server, and how soon it notices a change."""

import asyncio
import collections
import contextlib
import gc

import pytest

from coordinator.operator.model_services import read_cache, reconciler, service_objects
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import cluster_objects
from federation.kube import errors, object_watch, stores
from federation.runtime import pod_defaults, pods
from tests.fakes import resources
from tests.fakes.stores import Intercepted
from tests.sequences import hub

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]
TEAM, NAME = "cardiology", "risk"


class ApiServer(hub.ApiServer):
    """refused_kind: its watch is forbidden, as by the role of an earlier version."""

    refused_kind = ""

    def is_watching(self, kind, labels):
        return kind != self.refused_kind

    async def watch(self, kind, *arguments, **options):
        if kind == self.refused_kind:
            raise errors.Forbidden(f"watch {kind}: forbidden")
        async for change in super().watch(kind, *arguments, **options):
            yield change


@contextlib.asynccontextmanager
async def settled_service(refused_kind=""):
    """Yield the API server, and the number of the hub's requests since the service settled, by kind."""
    server, requests = ApiServer(), collections.Counter()
    server.refused_kind = refused_kind
    api = Intercepted(server)

    async def count(verb, subject, *_):
        requests[subject if isinstance(subject, str) else subject["kind"]] += 1

    api.before = count
    settings = service_objects.ServiceSettings(pods.Platform(), "account", "image", "hanse-system")
    clock = asyncio.get_running_loop().time
    services = reconciler.ModelServices(api, prerequisites.ServerImages("image"), settings, clock)
    source = {"image": {"clientApp": "risk:client", "serverApp": "risk:server"}}
    await server.create(resources.training(app={"source": source}))
    model = {"uri": f"pvc://models/{TEAM}/hospitals/3", "sha256": "5b" * 32, "round": 3}
    await server.replace_status(
        "FederatedTraining", "hospitals", TEAM, {"phase": "Completed", "model": model}
    )
    spec = {"model": {"training": "hospitals"}, "replicas": {"minimum": 2, "maximum": 4}}
    await server.create(resources.resource("ModelService", NAME, TEAM, spec))

    async def feed(kind):
        async for change in object_watch.follow(server, kind):
            services.observe(change)

    async with asyncio.TaskGroup() as group:
        work = (services.run(), feed("FederatedTraining"), feed("EdgeCluster"))
        tasks = [group.create_task(coroutine) for coroutine in work]
        await asyncio.sleep(10)
        deployment = await server.get("Deployment", NAME, TEAM)
        status = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 2)
        status["observedGeneration"] = deployment["metadata"]["generation"]
        await server.replace_status("Deployment", NAME, TEAM, status)
        await asyncio.sleep(60)
        conditions = (await server.get("ModelService", NAME, TEAM))["status"]["conditions"]
        assert conditions[0]["reason"] == "Serving", conditions
        requests.clear()
        yield server, requests
        for task in tasks:
            task.cancel()


async def test_a_settled_service_makes_at_most_ten_requests_a_minute_while_its_autoscaler_reports():
    async with settled_service() as (server, requests):
        for number in range(20):
            await server.replace_status("HorizontalPodAutoscaler", NAME, TEAM, {"currentReplicas": number})
            await asyncio.sleep(15)
        assert requests.total() <= 5 * 10, requests
        assert not requests["HorizontalPodAutoscaler"]


@pytest.mark.parametrize("refused_kind", ["", "Service", "ConfigMap"])
@pytest.mark.parametrize(
    ("kind", "seconds"),
    [("Service", 5), ("NetworkPolicy", 5), ("HorizontalPodAutoscaler", 35), ("PodDisruptionBudget", 35)],
)
async def test_a_deleted_object_returns_in_time_with_and_without_watches(kind, seconds, refused_kind):
    async with settled_service(refused_kind) as (server, _):
        await server.delete(kind, NAME, TEAM)
        await asyncio.sleep(seconds + 0.1)
        assert await stores.find(server, kind, NAME, TEAM) is not None


async def test_an_edited_object_and_a_deleted_record_are_repaired_within_five_seconds():
    async with settled_service() as (server, _):
        policy = await server.get("NetworkPolicy", NAME, TEAM)
        await server.patch("NetworkPolicy", NAME, TEAM, {"spec": {"ingress": [{}]}})
        (record,) = (await server.list("ConfigMap", TEAM, labels="hanse.dev/version-of")).items
        await server.delete(*stores.key_of(record))
        await asyncio.sleep(5.1)
        assert (await server.get("NetworkPolicy", NAME, TEAM))["spec"] == policy["spec"]
        assert await stores.find(server, *stores.key_of(record)) is not None


async def test_a_service_polls_only_while_a_watch_is_broken():
    async with settled_service() as (server, requests):
        server.refused_kind = "Pod"
        await asyncio.sleep(60)
        assert requests["Service"] == 12
        server.refused_kind = ""
        await asyncio.sleep(60)
        assert requests["Service"] == 13


async def test_new_pod_defaults_reach_a_settled_service_within_a_minute():
    async with settled_service() as (server, _):
        metadata = {"name": pod_defaults.CONFIG_MAP, "namespace": "hanse-system"}
        data = {pod_defaults.KEY: "labels: {cost-center: heart}"}
        await server.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
        await asyncio.sleep(65.1)
        template = (await server.get("Deployment", NAME, TEAM))["spec"]["template"]
        assert template["metadata"]["labels"]["cost-center"] == "heart"


async def test_the_cache_holds_no_app_of_a_served_version():
    server = ApiServer()
    cache = read_cache.ReadCache(server)
    watching = asyncio.create_task(cache.run())
    await asyncio.sleep(1)
    for number in range(3):
        name = f"hanse-version-{number}-app"
        manifest = cluster_objects.manifest(stores.Key("ConfigMap", name, TEAM), "model-app")
        manifest["metadata"]["labels"]["hanse.dev/version-of"] = "risk"
        await server.create(manifest | {"binaryData": {"app.fab": "UEsD" * 250_000}})
    await asyncio.sleep(1)
    with cache.reading_for(is_settled=True):
        assert await cluster_objects.config_map(cache, TEAM, "hanse-version-0-app", "app.fab")
    held_with_cache = count_apps()
    watching.cancel()
    await asyncio.wait({watching})
    del cache, watching
    assert held_with_cache == count_apps()


def count_apps():
    """Return how many copies of ConfigMaps with an app are in this process's memory."""
    gc.collect()
    return sum(type(value) is dict and "binaryData" in value for value in gc.get_objects())
