"""The configuration and pod of a confidential aggregator, and an owner's list that accepts it."""

import base64
import gzip
import json
import pathlib
import tomllib
from typing import Any

from coordinator.operator import config
from coordinator.operator.aggregators import pod_launcher
from coordinator.operator.enrollment import authority
from coordinator.operator.kube import memory
from coordinator.operator.planning import prerequisites, snapshot
from federation.api.training import read_status
from federation.attestation import snp
from federation.runtime import pods
from hanse.installation.distribution.images import targets
from tests.fakes import certificates, pretended_chip, specs

IMAGE, OTHER_IMAGE = "sha256:" + "1c" * 32, "sha256:" + "2d" * 32
SPEC = {"confidential": "Required", "model": {"store": "s3://models"}}
LIST = {"measurements": pretended_chip.MEASUREMENT, "images": IMAGE, "minimumTcb": "Genoa: snp 23"}


def roots() -> snp.Roots:
    return snp.read_roots(pretended_chip.manufacturer()[0])


def configuration(**changes: Any) -> bytes:
    fields = {
        "namespace": "demo",
        "name": "hospitals",
        "uid": "u",
        "spec": specs.spec(dataset="heart", **SPEC).manifest(),
        "hub_address": "127.0.0.1:1",
        "hub_server_name": "coordinator.hanse.local",
        "trust_domain": "hanse.local",
        "credential_directory": "/run/hanse/credentials",
        "work_directory": "/run/hanse/app",
        "app_bundle": "/run/hanse/app",
        "app_digest": "sha256:ab",
        "image": f"registry.example/hanse@{IMAGE}",
        "model_store": "s3://models",
    }
    return json.dumps(fields | changes).encode()


async def pod(image: str = f"registry.example/hanse@{IMAGE}", runtime_classes=()) -> dict[str, Any]:
    """Return the pod that a hub makes for a confidential training."""
    api = memory.MemoryStore()
    for name in runtime_classes:
        await api.create({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": name}})
    settings = config.CoordinatorConfig(state_directory=pathlib.Path("/state"))
    ca = certificates.Authority()
    launcher = pod_launcher.PodLauncher(
        settings=settings,
        issuer=authority.Authority(ca.ca, now=lambda: ca.now, lifetimes=config.CertificateLifetimes()),
        bundles=None,
        control_address=lambda: "127.0.0.1:1",
        kubernetes=config.KubernetesConfig(namespace="hanse-system", pod_ip="127.0.0.1"),
        api=api,
        images=prerequisites.ServerImages(image),
        tracing={"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:1"},
    )
    spec = specs.spec(
        confidential="Required",
        model={"store": "s3://models", "credentials": {"secretName": "store"}},
        server={"resources": {"limits": {"cpu": "2"}}},
    )
    training = snapshot.Training(
        "demo", "hospitals", "u", 1, spec, read_status({}), snapshot.App("", "heart:app")
    )
    return pods.pod(await launcher.prepare_workload(training, 3), pods.Platform(runtime_class="gvisor"))


def policy_of(pod: dict[str, Any]) -> str:
    annotation = pod["metadata"]["annotations"]["io.katacontainers.config.hypervisor.cc_init_data"]
    return tomllib.loads(gzip.decompress(base64.b64decode(annotation)).decode())["data"]["policy.rego"]


def variables_of(pod: dict[str, Any]) -> list[str]:
    of_pod = {entry["name"]: entry.get("value", "2") for entry in pod["spec"]["containers"][0]["env"]}
    return [f"{name}={value}" for name, value in {**targets.ENVIRONMENT, **of_pod}.items()]
