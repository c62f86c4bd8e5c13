"""Tests for what a dataset in a bucket becomes, and for the sentences about it."""

from __future__ import annotations

import json
from typing import Any

import pytest

from edge_agent.agent.datasets import buckets, volume_states
from edge_agent.agent.owner import owner_objects
from federation.api import dataset as api
from federation.models import object_stores
from federation.runtime import interface, pods
from tests.unit.edge_agent.agent.datasets.bucket_fetches import S3, fetch
from tests.unit.edge_agent.agent.owner import owner_datasets


def pod_of(workload: interface.Workload) -> dict[str, Any]:
    return dict(pods.job(workload)["spec"]["template"]["spec"])


def test_every_change_is_another_claim() -> None:
    """What a claim has is what its name stands for; of the same wish it is the same one."""
    same = fetch()
    assert fetch() == same
    changes: list[dict[str, Any]] = [
        {"url": "s3://cardiology/heart-2"}, {"endpoint": "https://10.0.0.6:9000"}, {"secretName": "other"},
        {"region": "eu-central-1"}, {"sizeLimit": "20Gi"}, {"storageClassName": "fast"}, {"revision": "2"},
        {"uid": "uid-2"},
    ]  # fmt: skip
    names = {fetch(**change).name for change in changes}
    assert len(names) == len(changes)
    assert same.name not in names
    assert len(same.name) <= interface.MAXIMUM_NAME_LENGTH


def test_the_claim_goes_with_its_data_set() -> None:
    """Its owner is the EdgeDataset, its size the limit, its class the owner's choice or the default."""
    claim = buckets.claim(fetch(sizeLimit="3Gi"), "hanse")
    (owner,) = claim["metadata"]["ownerReferences"]
    assert (owner["kind"], owner["name"], owner["uid"]) == ("EdgeDataset", "heart", "uid-1")
    assert "blockOwnerDeletion" not in owner  # which would need one more permission
    assert claim["spec"]["resources"]["requests"] == {"storage": "3Gi"}
    assert "storageClassName" not in claim["spec"]
    assert buckets.claim(fetch(storageClassName="fast"), "hanse")["spec"]["storageClassName"] == "fast"


def test_what_fetches_reaches_the_storage_and_nothing_else() -> None:
    """One address and port, no name server; only here is the owner's Secret, mounted by kubelet."""
    gpu_nodes = {"key": "nvidia.com/gpu", "operator": "Exists"}
    workload = buckets.workload(fetch(), "hanse", "agent:1", ["10.0.0.5"], {"disk": "large"}, (gpu_nodes,))
    policy = pods.dependents(workload, "uid")[0]
    assert policy["kind"] == "NetworkPolicy"
    assert policy["spec"]["ingress"] == []
    assert policy["spec"]["egress"] == [
        {"to": [{"ipBlock": {"cidr": "10.0.0.5/32"}}], "ports": [{"protocol": "TCP", "port": 9000}]}
    ]
    pod = pod_of(workload)
    assert pod["automountServiceAccountToken"] is False
    assert pod["nodeSelector"] == {"disk": "large"}
    assert pod["tolerations"] == [gpu_nodes]
    assert pod["securityContext"]["runAsNonRoot"] is True
    volumes = {
        json.dumps({k: v for k, v in volume.items() if k != "name"}, sort_keys=True)
        for volume in pod["volumes"]
    }
    assert (
        json.dumps({"secret": {"defaultMode": 0o440, "secretName": "heart-keys"}}, sort_keys=True) in volumes
    )
    assert pod["affinity"] == pods.claim_affinity([fetch().name])
    (container,) = pod["containers"]
    assert container["resources"]["limits"] == {"cpu": "1", "memory": "512Mi"}
    assert container["command"] == [
        *("python3", "-P", "-m", "edge_agent.fetch", "--url", "s3://cardiology/heart"),
        *("--endpoint", "https://10.0.0.5:9000", "--region", "us-east-1"),
        *("--at-most-bytes", str(10 * 2**30), "--to", "/hanse/claim", "--secret", "/hanse/secret"),
    ]


@pytest.mark.parametrize(
    ("region", "host"),
    [
        ("eu-central-1", "s3.eu-central-1.amazonaws.com"),
        ("us-gov-west-1", "s3.us-gov-west-1.amazonaws.com"),
        ("cn-north-1", "s3.cn-north-1.amazonaws.com.cn"),
        ("eusc-de-east-1", "s3.eusc-de-east-1.amazonaws.eu"),
    ],
)
def test_amazons_address_belongs_to_the_region(region: str, host: str) -> None:
    """Some groups of regions have their own domain."""
    assert object_stores.amazon(region) == f"https://{host}"


def test_a_name_is_resolved_for_what_fetches() -> None:
    """It gets the address by its hosts file, and no way to a name server; Amazon's is the region's."""
    planned = fetch(endpoint=None, region="eu-central-1")
    assert (planned.host, planned.port) == ("s3.eu-central-1.amazonaws.com", 443)
    workload = buckets.workload(planned, "hanse", "agent:1", ["192.0.2.1", "192.0.2.2"], {})
    assert pod_of(workload)["hostAliases"] == [{"ip": "192.0.2.1", "hostnames": [planned.host]}]
    assert len(workload.pod.egress or ()) == 2


def test_the_proxys_password_is_not_in_the_pod() -> None:
    proxy = "http://kiel:herring@10.0.0.9:3128"
    workload = buckets.workload(fetch(endpoint=None), "hanse", "agent:1", ["10.0.0.9"], {}, (), proxy)
    assert "herring" not in str(pod_of(workload))
    ((directory, login),) = workload.pod.secret_directories.items()
    assert workload.argv[-4:] == ("--proxy", "http://10.0.0.9:3128", "--proxy-login", str(directory))
    assert login == {"username": b"kiel", "password": b"herring"}


def test_where_a_proxy_leads_out_what_fetches_reaches_only_that() -> None:
    """A storage in the edge's own network needs none."""
    proxy = "http://proxy.hospital.example:3128"
    workload = buckets.workload(fetch(endpoint=None), "hanse", "agent:1", ["10.0.0.9"], {}, (), proxy)
    assert workload.pod.egress == (interface.Destination("10.0.0.9", 3128),)
    assert pod_of(workload)["hostAliases"] == [{"ip": "10.0.0.9", "hostnames": ["proxy.hospital.example"]}]
    assert workload.argv[-2:] == ("--proxy", proxy)
    assert buckets.is_nearby(["10.0.0.5", "fd00::5"])
    assert not buckets.is_nearby(["52.219.170.1"])
    assert not buckets.is_nearby([]), "a name that only the proxy can resolve"
    assert "whose name cannot be resolved; write its IP address" in buckets.not_resolved(fetch(), proxy)


def test_an_open_bucket_mounts_no_secret() -> None:
    """Then none of the namespace's is in the pod."""
    workload = buckets.workload(fetch(secretName=None), "hanse", "agent:1", ["10.0.0.5"], {})
    assert not [volume for volume in pod_of(workload)["volumes"] if "secret" in volume]
    assert "--secret" not in workload.argv


def test_a_client_sees_the_objects_and_no_more() -> None:
    """The claim read-only, and of it only what is whole."""
    manifest = owner_datasets.dataset(volume={"s3": S3}, metadata={"uid": "uid-1"})
    read = owner_objects.read([manifest], [])
    volume_state = volume_states.Volume(exists=True, message="3 objects", fetch=fetch().name)
    (offer,) = owner_objects.declared(read, {"heart": volume_state}).offers
    assert offer.mount is not None
    assert offer.mount.source == {"persistentVolumeClaim": {"claimName": fetch().name, "readOnly": True}}
    assert (offer.mount.sub_path, offer.mount.read_only) == ("objects", True)
    workload = interface.Workload("c", ("x",), offer.mount.path, pod=interface.Pod(mounts=(offer.mount,)))
    mounts = pod_of(workload)["containers"][0]["volumeMounts"]
    assert mounts[-1] == {"name": "mount-0", "mountPath": "/data", "readOnly": True, "subPath": "objects"}


SEEN = {
    "not looked at": volume_states.Volume(),
    "another PVC, before a change": volume_states.Volume(
        exists=True, message="all", fetch="dataset-heart-disease-old"
    ),
    "a PVC of another kind, before a change": volume_states.Volume(exists=True),
}


@pytest.mark.parametrize("case", SEEN)
def test_until_the_objects_are_here_clients_wait(case: str) -> None:
    """This holds for every state of earlier objects. Clients that wait are not refused."""
    manifest = owner_datasets.dataset(volume={"s3": S3}, metadata={"uid": "uid-1"})
    read = owner_objects.read([manifest], [])
    (offer,) = owner_objects.declared(read, {"heart": SEEN[case]}).offers
    assert (offer.mount, offer.pending) == (None, True)
    assert "is being fetched from s3://cardiology/heart; clients wait" in (offer.unavailable or "")
    condition = owner_objects.dataset_status(
        read.datasets[0], read, SEEN[case], (), owner_datasets.NOW
    ).conditions[0]
    assert (condition.status, condition.reason, condition.message) == (
        "False",
        "Fetching",
        f"{offer.unavailable}.",
    )


UNFETCHABLE = {
    "no port": ({"endpoint": "https://10.0.0.5:99999"}, ["10.0.0.5"], "which has no valid port; correct"),
    "where clouds keep credentials": ({}, ["169.254.169.254"], "no storage has the address 169.254.169.254"),
    "the pod itself": ({}, ["127.0.0.1"], "no storage has the address 127.0.0.1"),
    "the pod itself, written as IPv6": (
        {},
        ["::ffff:127.0.0.1"],
        "no storage has the address ::ffff:127.0.0.1",
    ),
}


@pytest.mark.parametrize("case", UNFETCHABLE)
def test_where_no_storage_is_nothing_is_fetched(case: str) -> None:
    """With the field to correct."""
    volume, ips, want = UNFETCHABLE[case]
    with pytest.raises(buckets.NotFetchable, match=want):
        buckets.workload(fetch(**volume), "hanse", "agent:1", ips, {})


def test_an_agent_without_its_image_says_so() -> None:
    """Its Deployment was written before there was anything to fetch."""
    with pytest.raises(buckets.NotFetchable, match="set HANSE_AGENT_IMAGE"):
        buckets.workload(fetch(), "hanse", "", ["10.0.0.5"], {})


def a_claim(*, labels: Any = buckets.CLAIM_LABELS, **fields: Any) -> dict[str, Any]:
    metadata = {"name": fetch().name, "labels": labels, **fields.pop("metadata", {})}
    return {"metadata": metadata, "spec": {"storageClassName": "standard"}, **fields}


CLAIMS = {
    "fine": (a_claim(), ""),
    "bound without a class": (a_claim(spec={}, status={"phase": "Bound"}), ""),
    "somebody's": (a_claim(labels={}), "that the agent did not make; delete or rename it"),
    "going": (a_claim(metadata={"deletionTimestamp": "now"}), "it is created again once no pod mounts it"),
    "lost": (a_claim(status={"phase": "Lost"}), "delete the PVC, and the objects are fetched again"),
    "no class": (a_claim(spec={}), "no default StorageClass; name one in spec.volume.s3.storageClassName"),
}


@pytest.mark.parametrize("case", CLAIMS)
def test_what_is_wrong_with_a_claim_is_said(case: str) -> None:
    """In one sentence with what to do."""
    claim, want = CLAIMS[case]
    message = buckets.why_unusable(fetch(), claim)
    assert want in message
    assert bool(want) == bool(message)


def test_a_claim_that_gets_no_volume_names_the_clusters_reason() -> None:
    """Only until it has one."""
    warning = 'storageclass.storage.k8s.io "fast"\nnot found.'
    message = buckets.no_volume(fetch(), a_claim(), warning)
    assert 'which gets no volume: storageclass.storage.k8s.io "fast" not found; check' in message
    assert buckets.no_volume(fetch(), a_claim(status={"phase": "Bound"}), warning) == ""


WORDS = {
    '{"objects": 1, "bytes": 10}': "1 object (10 B) fetched; clients mount them read-only",
    '{"objects": 9, "bytes": 3565158, "x": 1}': "9 objects (3.4 MiB) fetched; clients mount them read-only",
    "[]": "all objects fetched; clients mount them read-only",
    "what a user wrote": "all objects fetched; clients mount them read-only",
    '{"objects": "<b>", "bytes": 1}': "all objects fetched; clients mount them read-only",
}


@pytest.mark.parametrize("words", WORDS)
def test_a_filled_claim_says_how_much_it_has(words: str) -> None:
    """The claim's annotation contains only numbers, for any last output of the program."""
    marked = a_claim(metadata={"annotations": {buckets.FETCHED_ANNOTATION: buckets.mark(words)}})
    assert buckets.fetched(marked) == WORDS[words]
    assert buckets.fetched(a_claim()) == ""


def test_why_a_fetch_failed_is_the_programs_sentence() -> None:
    """Or how it ended, where it left none."""
    refusal = interface.Exited(
        "n", 1, None, reason="StorageRefused", message="there is no bucket x; create it"
    )
    assert "there is no bucket x; create it; it is tried again" in buckets.failed(
        fetch(), buckets.why_ended(refusal)
    )
    assert "exit code 3" in buckets.why_ended(interface.Exited("n", 3, None))
    assert "SIGKILL" in buckets.why_ended(interface.Exited("n", None, "SIGKILL"))


def test_a_reload_fetches_the_bucket_into_another_claim() -> None:
    def claim_after(annotations: dict[str, str]) -> str:
        spec = {"name": "scans", "volume": {"s3": {"url": "s3://scans/2026", "sizeLimit": "1Gi"}}}
        manifest = {"metadata": {"name": "scans", "annotations": annotations}, "spec": spec}
        return buckets.plan_fetch(api.EdgeDataset.model_validate(manifest)).name

    assert claim_after({}) == claim_after({"note": "other"})
    assert len({claim_after({}), *(claim_after({"hanse.dev/reload": time}) for time in ("1", "2"))}) == 3
