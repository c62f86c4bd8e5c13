"""An attested training on a lab. Its images have one more layer, with a pretended chip and its root."""

from __future__ import annotations

import asyncio
import base64
import dataclasses
import gzip
import tarfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from federation.attestation import guest_policy
from hanse.installation.distribution import images
from hanse.installation.distribution.images import archive
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import layout, network, provider
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import confidential, pretended_chip, s3

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME, EDGES = "attested", ("north", "south")
ROOTS = "federation/attestation/amd_roots.toml"
HOOK = b"import sys; '--attested' in sys.orig_argv and __import__('pretended_chip').serve_in_pod()\n"
COPY_CREDENTIALS = """
from federation.trust import directory
(own,) = Path('/tmp').glob('aggregator-*/credentials')
kept, of_hub = Path('/tmp/kept'), Path('/run/hanse/credentials')
directory.write({1}, directory.read({0}))
"""


@dataclasses.dataclass
class Pretence:
    directory: Path
    aggregator_image: str = ""

    def pack(self, built: Sequence[images.Built]) -> Path:
        by_target = {image.target: image.image for image in built}
        with tarfile.open(by_target["edge-agent"].layers[-1].path) as source:
            packages = next(name for name in source.getnames() if name.endswith(ROOTS)).removesuffix(ROOTS)
        roots, certificate = pretended_chip.manufacturer()
        path = self.directory / "layer.tar"
        with tarfile.open(path, "w") as tar:
            archive.add(tar, packages + ROOTS, roots.encode())
            archive.add(tar, f"{packages}pretended_chip.py", Path(pretended_chip.__file__).read_bytes())
            archive.add(tar, f"{packages}pretended_chip.der", certificate)
            archive.add(tar, f"{packages}pretended_chip.pth", HOOK)
        layer = archive.LayerFile(path, archive.file_digest(path), path.stat().st_size, "a pretended chip")
        by_target["edge-agent"], aggregator = (
            dataclasses.replace(by_target[target], layers=(*by_target[target].layers, layer))
            for target in ("edge-agent", "coordinator")
        )
        self.aggregator_image = f"localhost/hanse/pretended@{archive.digest(archive.manifest(aggregator))}"
        by_target["aggregator"] = dataclasses.replace(aggregator, reference=self.aggregator_image)
        archive.write(list(by_target.values()), self.directory / "images.tar")
        return self.directory / "images.tar"


@pytest.fixture(scope="module")
def pretence(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pretence]:
    directory = tmp_path_factory.mktemp("pretence")
    yield Pretence(directory)
    (directory / "images.tar").unlink(missing_ok=True)


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path, pretence: Pretence) -> Iterator[Clusters]:
    yield from conftest.federated("attest", EDGES, kubectl, pack=pretence.pack)


@pytest.fixture
def store(bare: provider.Bare) -> Iterator[s3.Server]:
    within = network.inside(layout.prefix(bare.name) + "wan").argv
    with s3.serve(host=layout.WAN_GATEWAY, within=within) as server:
        yield server


def manifest(kind: str, name: str, namespace: str, **fields: object) -> trainings.Manifest:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def aggregator(clusters: Clusters, phase: str, name: str = NAME) -> trainings.Manifest:
    selectors = ("-l", f"hanse.dev/training={name}", f"--field-selector=status.phase={phase}")
    pods = trainings.eventually(
        lambda: clusters.get(HUB, "pods", NAMESPACE, *selectors), lambda: f"{phase}: {clusters.status(name)}"
    )
    return pods[0]["metadata"]


def as_host(clusters: Clusters, code: str, name: str = NAME) -> None:
    pod = aggregator(clusters, "Running", name)["name"]
    python = ("python3", "-c", f"from pathlib import Path\n{code}")
    clusters.kubectl(HUB, "exec", "-n", NAMESPACE, pod, "--", *python)


def launch_guest(clusters: Clusters, name: str = NAME) -> None:
    """Give the chip the pod's annotation, as Kata does."""
    annotation = aggregator(clusters, "Running", name)["annotations"][guest_policy.ANNOTATION]
    initdata = gzip.decompress(base64.b64decode(annotation))
    as_host(clusters, f"Path('/tmp/initdata').write_bytes({initdata!r})", name)


def list_image(clusters: Clusters, image: str) -> None:
    entries = confidential.LIST | {"images": image}
    for edge in EDGES:
        clusters.apply(edge, manifest("ConfigMap", "hanse-aggregators", "hanse", data=entries))


def all_refuse(clusters: Clusters, cause: str) -> None:
    def is_shown(status: trainings.Manifest) -> bool:
        assert not trainings.over(status), status
        entries = [trainings.of_cluster(status, edge) for edge in EDGES]
        return all(
            entry.get("reason") == "AggregatorNotAttested" and cause in entry["message"] for entry in entries
        )

    status = clusters.until(NAME, is_shown, every=1.0)
    cluster.print_step(NAME, status["clusters"][0]["message"])
    assert not any(entry.get("bytesUp") for entry in status["clusters"])


def test_gates_refuse_a_wrong_image_a_replay_and_another_key_and_train_with_the_right_aggregator(
    clusters: Clusters, bare: provider.Bare, pretence: Pretence, store: s3.Server
) -> None:
    for edge in EDGES:
        clusters.offer(edge, NAME, rules=[{"name": NAME, "privacy": {"attestation": {"knownMembers": 2}}}])
    keys = {edge: asyncio.run(federation.Federation(bare, print).gate_key(edge)) for edge in EDGES}
    for edge in EDGES:
        clusters.apply(edge, manifest("ConfigMap", "hanse-known-members", "hanse", data=keys))
    list_image(clusters, confidential.OTHER_IMAGE)
    runtime_class = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "kata-qemu-snp"},
        "handler": "runc",
        "scheduling": {"nodeSelector": {"pretended-snp": "true"}},
    }
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    secret = manifest("Secret", "store", NAMESPACE, stringData=dict(store.writer))
    clusters.apply(HUB, runtime_class, namespace, secret)
    spec = {
        "confidential": "Required",
        "dataset": NAME,
        "server": {"image": pretence.aggregator_image},
        "model": {
            "store": f"s3://{s3.BUCKET}",
            "endpoint": store.url,
            "credentials": {"secretName": "store"},
        },
    }
    clusters.train(NAME, **spec)

    aggregator(clusters, "Pending")
    clusters.until(
        NAME, lambda now: trainings.condition(now, "Running").get("reason") == "NoConfidentialNode"
    )
    clusters.kubectl(HUB, "label", "nodes", "--all", "pretended-snp=true")
    all_refuse(clusters, "gives no evidence")
    launch_guest(clusters)
    all_refuse(clusters, f'images "{pretence.aggregator_image.partition("@")[2]}"')
    as_host(clusters, "Path('/tmp/replays').touch()")
    list_image(clusters, pretence.aggregator_image)
    all_refuse(clusters, "replayed")
    as_host(clusters, COPY_CREDENTIALS.format("own", "kept") + COPY_CREDENTIALS.format("of_hub", "own"))
    as_host(clusters, "Path('/tmp/replays').unlink()")
    all_refuse(clusters, "another TLS key")
    as_host(clusters, COPY_CREDENTIALS.format("kept", "own"))

    status = clusters.ended(NAME)
    assert (status["phase"], status["model"]["round"]) == ("Completed", 2), status
    audit = trainings.hanse("audit", "show", kubeconfig=bare.kubeconfig(EDGES[0]))
    assert audit.rindex("Refused attestation") < audit.index("Allowed attestation") < audit.index("Sent"), (
        audit
    )

    clusters.train("alone", clusters={"minimum": 1, "maximum": 1}, **spec)
    launch_guest(clusters, "alone")
    status = clusters.ended("alone")
    assert trainings.condition(status, "Failed")["reason"] == "TooFewMembers", status
    assert "model" not in status
