"""The owner's settings and a namespace's limits reach every pod."""

import pathlib
import re
from typing import Any

import pytest
import yaml

from federation.kube import client, errors
from federation.runtime import interface, jobs, pod_defaults, pod_environments
from hanse.common import pods
from hanse.hub.storage import downloads
from tests.fakes import api_server

ROOT = pathlib.Path(__file__).parents[4]
(CONFIG_MAP,) = map(
    yaml.safe_load,
    re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operate/pod-defaults.md").read_text(), re.S),
)

BUILDERS = {
    "federation/runtime/pods.py": ("federation/runtime/jobs.py", "pod_defaults.apply_to_template("),
    "edge_agent/agent/gate_control/gate_claim_trial.py": (
        "edge_agent/agent/gate_control/gate_claim_trial.py",
        "pod_defaults.apply_to",
    ),
    "hanse/upkeep/doctor/probes.py": ("hanse/upkeep/doctor/probes.py", "pods.temporary("),
    "hanse/edge/datasets/uploads.py": ("hanse/edge/datasets/uploads.py", "pods.temporary("),
    "hanse/hub/storage/downloads.py": ("hanse/hub/storage/downloads.py", "pods.temporary("),
    "federation/serving/model_sources.py": (None, "def around("),
    "federation/serving/server_objects.py": ("federation/serving/server_objects.py", "def around("),
    "coordinator/operator/model_services/service_objects.py": (None, "pod_defaults.apply_to_deployments("),
    "edge_agent/agent/serving/server_pods.py": (None, "pod_defaults.apply_to_deployments("),
    "coordinator/operator/model_services/inference_service.py": (None, "service_objects.build("),
    "coordinator/operator/model_services/store_readers.py": (None, "pod_defaults.apply_to_template("),
    "hanse/installation/applying.py": (None, "pod_environments.read_defaults("),
    "hanse/edge/membership/checks.py": ("hanse/edge/membership/joining.py", "as_owner_has_it("),
}
"""Each module that builds a pod, with the module (None: itself) and the call that applies the settings."""


def test_no_module_builds_a_pod_that_misses_the_settings() -> None:
    builds_pod = re.compile(
        r'"containers": |"kind": "(Pod|Job)",\s+"metadata"|pods\.(pod|job)\(|objects\.around\('
    )
    builders = {
        str(path.relative_to(ROOT))
        for package in ("coordinator", "edge_agent", "federation", "hanse")
        for path in (ROOT / package).rglob("*.py")
        if builds_pod.search(path.read_text()) and "lab" not in path.relative_to(ROOT).parts
    }
    assert builders - {"federation/runtime/jobs.py"} <= BUILDERS.keys()
    for builder, (applier, call) in BUILDERS.items():
        assert call in (ROOT / (applier or builder)).read_text(), builder


async def put(api: client.Client, text: str, *limits: dict[str, Any]) -> None:
    await api.create(CONFIG_MAP | {"data": {"pods.yaml": text}})
    metadata = {"name": "limits", "namespace": "team"}
    await api.create(
        {"apiVersion": "v1", "kind": "LimitRange", "metadata": metadata, "spec": {"limits": limits}}
    )


@pytest.mark.promise("The owner's labels, nodes and limits reach every pod that Hanse starts")
async def test_the_manuals_settings_reach_a_job_and_a_commands_pod(tmp_path: pathlib.Path) -> None:
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig) as api,
    ):
        await put(api, CONFIG_MAP["data"]["pods.yaml"], {"type": "Container", "min": {"memory": "1Gi"}})
        platform = downloads.workload_pods.Platform(home_namespace="hanse-system")
        runtime = jobs.Jobs(api, ["team"], owner="test", platform=platform)
        place = interface.Pod(namespace="team")
        await runtime.start(
            interface.Workload("tidy", ("true",), pathlib.PurePath("/w"), image="i", pod=place)
        )
        template = (await api.get("Job", "tidy", "team"))["spec"]["template"]
        await runtime.close(0)
        server.refuse("DELETE", "pods", 403)  # so that the pod can be read afterwards
        reader = downloads.reader("reader", "team", "models", "i", platform)
        with pytest.raises(errors.Forbidden, match="delete Pod"):
            async with pods.temporary(api, reader, 0.2, home_namespace="hanse-system"):
                pass
        pod = await api.get("Pod", "reader", "team")
    for started in (template, pod):
        assert started["metadata"]["labels"]["cost-center"] == "4711"
        assert started["metadata"]["annotations"]["example.org/contact"] == "ml-platform"
        spec = started["spec"]
        assert (spec["nodeSelector"], spec["priorityClassName"]) == ({"pool": "research"}, "batch")
        assert spec["tolerations"] == [{"key": "research", "operator": "Exists", "effect": "NoSchedule"}]
    assert template["spec"]["containers"][0]["resources"] == {
        "requests": {"cpu": "250m", "memory": "1Gi"},
        "limits": {"memory": "4Gi"},
    }
    assert pod["spec"]["containers"][0]["resources"]["limits"] == {"memory": "1Gi"}


@pytest.mark.parametrize(
    ("component", "limit_range", "stated", "fitted"),
    [
        ("reader", {"max": "256Mi"}, ("32Mi", "512Mi"), ("32Mi", "256Mi")),
        ("reader", {"min": "1Gi"}, ("32Mi", "512Mi"), ("1Gi", "1Gi")),
        ("reader", {"maxLimitRequestRatio": "2"}, ("32Mi", "2G"), ("1000000000", "2G")),
        ("tidy", {"default": "64Mi"}, ("128Mi", None), ("128Mi", "128Mi")),
        ("client", {"min": "1Gi"}, ("128Mi", None), ("1Gi", None)),
        ("client", {"min": "1Gi"}, ("128Mi", "512Mi"), ("512Mi", "512Mi")),
        ("client", {"max": "1Gi"}, ("2Gi", "4Gi"), ("2Gi", "4Gi")),
    ],
)
def test_a_pod_fits_the_limit_range_but_an_apps_limit_stays(
    component: str,
    limit_range: dict[str, str],
    stated: tuple[str, str | None],
    fitted: tuple[str, str | None],
) -> None:
    resources = {"requests": {"memory": stated[0]}, "limits": {"memory": stated[1]} if stated[1] else {}}
    labels = {"app.kubernetes.io/component": component}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"resources": resources}]}}
    entry = {"type": "Container"} | {part: {"memory": amount} for part, amount in limit_range.items()}
    applied = pod_defaults.apply(pod, pod_defaults.Environment(limit_ranges=(entry,)))
    resources = applied["spec"]["containers"][0]["resources"]
    assert (resources["requests"]["memory"], resources["limits"].get("memory")) == fitted


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("labels: {cost-center: 4711}", "labels.cost-center: Input should be a valid string"),
        ("labels: {hanse.dev/runtime: x}", "Hanse sets hanse.dev/runtime itself"),
        ("node_selector: {a: b}", "node_selector: Extra inputs"),
        ("resources: {limits: {memory: 4GB}}", "is not a quantity"),
        ("labels: [", "is invalid"),
    ],
)
async def test_invalid_settings_are_named(tmp_path: pathlib.Path, text: str, cause: str) -> None:
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig) as api,
    ):
        await put(api, text)
        with pytest.raises(pod_environments.InvalidDefaults, match=re.escape(cause)):
            await pod_environments.read(api, "hanse-system", "team")


@pytest.mark.parametrize(("component", "value"), [("client", "1"), ("aggregator", "0"), ("packages", "0")])
def test_only_clients_get_the_owners_variables(component: str, value: str) -> None:
    defaults = pod_defaults.PodDefaults.model_validate({"env": [{"name": "NCCL_P2P_DISABLE", "value": "1"}]})
    template = {
        "metadata": {"labels": {"app.kubernetes.io/component": component}},
        "spec": {"containers": [{"env": [{"name": "NCCL_P2P_DISABLE", "value": "0"}]}]},
    }
    (container,) = pod_defaults.apply(template, pod_defaults.Environment(defaults))["spec"]["containers"]
    assert container["env"] == [{"name": "NCCL_P2P_DISABLE", "value": value}]


def test_a_variable_of_hanse_is_refused() -> None:
    with pytest.raises(ValueError, match="Hanse sets HANSE_GPUS itself"):
        pod_defaults.PodDefaults.model_validate({"env": [{"name": "HANSE_GPUS", "value": "0"}]})
