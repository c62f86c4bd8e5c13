"""The Kubernetes objects that earlier releases have written, in a cluster and in an export."""

from __future__ import annotations

import base64
import datetime as dt
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from coordinator.models import training_status
from coordinator.operator.enrollment import ca_secrets, token_secrets, tokens
from coordinator.operator.kube import memory
from coordinator.operator.model_services import accepted_records, choice_records
from coordinator.operator.model_services.planning import ballot_records, version_records
from coordinator.operator.storage import cluster_objects, finished_records
from edge_agent.agent import config as agent_config
from federation.api import cluster, service, training
from federation.api.owner_rules import approvals
from federation.api.schemas import checking, stored_schemas, validation
from federation.apps import bundle
from federation.runtime import pod_defaults, pod_environments
from federation.wire import denials
from hanse.edge.membership import bandwidth_limits, installed
from hanse.hub.administration import hub_manifests
from hanse.upkeep.backup import archives, contents
from tests.golden import samples

pytestmark = pytest.mark.promise("Stored data of every release opens whole")

Object = dict[str, Any]


def select(name: str, kind: str, key: str = "") -> list[Object]:
    """Return the recorded objects of a kind. key: only those whose data have it."""
    (lines,) = samples.read_files(name, "objects.jsonl")
    objects = (json.loads(line)["object"] for line in lines.splitlines())
    return [item for item in objects if item["kind"] == kind and (not key or key in item.get("data", ()))]


def select_all(kind: str, key: str = "") -> list[Object]:
    objects = [item for name in samples.list_names("objects") for item in select(name, kind, key)]
    assert objects, (kind, key)
    return objects


async def store_all(*objects: Object) -> memory.MemoryStore:
    store = memory.MemoryStore()
    for item in objects:
        metadata = {key: value for key, value in item["metadata"].items() if key != "resourceVersion"}
        await store.create(item | {"metadata": metadata})
    return store


def list_unknown_fields(schema: Object, value: Any, path: str = "") -> list[str]:
    """Return the fields that an API server with this schema would prune."""
    if isinstance(value, list):
        return [field for item in value for field in list_unknown_fields(schema["items"], item, path)]
    if not isinstance(value, dict) or schema.get("x-kubernetes-preserve-unknown-fields"):
        return []
    unknown = []
    for key, item in value.items():
        inner = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
        unknown += list_unknown_fields(inner, item, f"{path}.{key}") if inner else [f"{path}.{key}"]
    return unknown


READERS: dict[str, Callable[[Object], Object]] = {
    "FederatedTraining": lambda resource: training.read_status(resource["status"]).stored(),
    "EdgeCluster": lambda resource: cluster.read_status(resource).stored(),
    "ModelService": lambda resource: service.ModelServiceStatus.model_validate(resource["status"]).manifest(),
}


@pytest.mark.parametrize("kind", [*READERS, "EdgePolicy"])
def test_todays_definitions_have_every_stored_field(kind: str) -> None:
    schemas = stored_schemas.by_kind()[kind]["properties"]
    for resource in select_all(kind):
        for part in ("spec", "status"):
            assert list_unknown_fields(schemas[part], resource.get(part), part) == [], resource


@pytest.mark.parametrize("kind", READERS)
def test_every_status_is_read_whole(kind: str) -> None:
    for resource in select_all(kind):
        if resource.get("status"):
            assert samples.list_losses(resource["status"], READERS[kind](resource)) == [], resource


def test_every_training_has_a_valid_spec_and_shows_its_stored_message() -> None:
    for resource in select_all("FederatedTraining"):
        _, invalid = training.read_spec(resource["spec"])
        assert invalid == (), resource
        status = resource.get("status") or {}
        if status.get("phase") in ("Completed", "Failed"):
            (ending,) = (entry for entry in status["conditions"] if entry["type"] == status["phase"])
            typed = training.read_status(status)
            assert training_status.has_ended(typed)
            assert training_status.message(typed) == ending["message"].partition("\n")[0]


def test_the_reasons_for_excluding_older_agents_are_still_valid_and_shown() -> None:
    (status, *_) = (
        resource["status"]
        for resource in select("0.12.0-objects", "FederatedTraining")
        if "GateMissing" in json.dumps(resource) and "AgentTooOld" in json.dumps(resource)
    )
    entries = {entry.name: entry for entry in training.read_status(status).clusters}
    assert (entries["no-gate"].reason, entries["no-ranks"].reason) == ("GateMissing", "AgentTooOld")
    # An import writes the status to an API server.
    assert (
        checking.violations(stored_schemas.by_kind()["FederatedTraining"]["properties"]["status"], status)
        == []
    )


def test_the_record_of_an_ended_training_has_its_spec_and_status() -> None:
    for record in select_all("ConfigMap", "training.json"):
        stored = json.loads(record["data"]["training.json"])
        resource = finished_records.training_in(record)
        assert resource is not None
        assert resource["spec"] == stored["spec"]
        assert samples.list_losses(stored["status"], training.read_status(resource["status"]).stored()) == []


def test_a_version_record_is_read_whole() -> None:
    for record in select_all("ConfigMap", "version.json"):
        text = record["data"]["version.json"]
        read = version_records.Record.model_validate_json(text).model_dump(mode="json", by_alias=True)
        assert samples.list_losses(json.loads(text), read) == []


async def test_a_restored_service_gets_its_recorded_choice() -> None:
    for record in select_all("ConfigMap", "choice.json"):
        (owner,) = record["metadata"]["ownerReferences"]
        metadata = {"name": owner["name"], "namespace": record["metadata"]["namespace"], "uid": owner["uid"]}
        records = choice_records.ChoiceRecords(await store_all(record))

        status = (await records.restored({"kind": "ModelService", "metadata": metadata}))["status"]

        stored = json.loads(record["data"]["choice.json"])
        versions, reports = stored.pop("clusters", {}), stored.pop("reports", {})
        entries = {entry["name"]: entry for entry in status["clusters"]}
        assert samples.list_losses(stored, status) == samples.list_losses(reports, entries) == []
        assert {name: entry.get("lastVersion") for name, entry in entries.items()} == versions


async def test_an_accepted_record_protects_its_version() -> None:
    for record in select_all("ConfigMap", "status.json"):
        accepted, uses = json.loads(record["data"]["status.json"])["accepted"], []
        records = accepted_records.AcceptedRecords(
            await store_all(record), lambda _, protected, uses=uses: uses.extend(protected)
        )
        await records.refresh()
        assert (accepted["training"], accepted["version"]) in {(use.training, use.version) for use in uses}


def test_a_ballot_keeps_its_versions_and_votes() -> None:
    for record in select_all("ConfigMap", "ballot.json"):
        standing = ballot_records.from_text(record["data"]["ballot.json"])
        assert standing is not None
        stored = json.loads(record["data"]["ballot.json"])
        assert samples.list_losses(stored, json.loads(ballot_records.to_text(standing))) == []


def test_each_verdict_keeps_its_terms() -> None:
    annotations = [
        text
        for policy in select_all("EdgePolicy")
        if (text := policy["metadata"].get("annotations", {}).get("hanse.dev/approvals"))
    ]
    assert annotations
    for text in annotations:
        verdicts = approvals.verdicts_in(text)
        assert samples.list_losses(json.loads(text), [verdict.manifest() for verdict in verdicts]) == []


def test_a_ca_is_read_in_the_middle_of_its_rotation() -> None:
    def load(text: str) -> x509.Certificate:
        return x509.load_pem_x509_certificate(base64.b64decode(text))

    for secret in select_all("Secret", "ca.crt"):
        data = secret["data"]
        if secret["metadata"]["name"] != "hanse-ca":
            continue
        names = load(data["tls.crt"]).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        (identity,) = names.get_values_for_type(x509.UniformResourceIdentifier)

        keyring = ca_secrets.read(data, identity.removeprefix("spiffe://")).keyring

        assert keyring.current.certificate == load(data.get("current.crt", data["tls.crt"]))
        if "next.crt" in data:
            assert keyring.phase == json.loads(base64.b64decode(data["rotation.json"]))["phase"]
            assert keyring.successor.certificate == load(data["next.crt"])


def test_a_join_token_admits_its_cluster() -> None:
    stored = samples.read_json("0.1.0-first-secrets")
    record, token = token_secrets.record_of(stored["secret"]), tokens.parse(stored["token"])
    now = dt.datetime(2027, 1, 1, 12, tzinfo=dt.UTC)

    used = tokens.redeem(record, token, cluster="north", key_sha256="ab" * 32, now=now)

    assert (used.used_by, used.approves) == ("north", True)
    assert used.expires_at == dt.datetime(2027, 1, 2, tzinfo=dt.UTC)
    assert isinstance(tokens.redeem(record, token, cluster="south", key_sha256="", now=now), denials.Denial)


async def test_an_app_in_a_config_map_has_its_files() -> None:
    store = await store_all(samples.read_json("0.1.0-first-secrets")["configMap"])
    packed = await cluster_objects.config_map(store, "lab", "tiny-app", "app.fab")
    (source,) = samples.read_files("0.1.0-first-secrets", "client_app.py")
    assert bundle.read(packed)["tiny/client_app.py"] == source


def test_an_export_has_the_objects_of_its_hub(tmp_path: Path) -> None:
    file = samples.unpack("0.2.0-export", tmp_path) / "hub.hanse"
    archive = archives.unseal(archives.read(file), "salt and herring")
    contents.check(archive)
    objects = {(item["kind"], item["metadata"]["name"]): item for item in archive.objects}
    assert objects["EdgeCluster", "bergen"]["spec"]["acceptance"] == "Expelled"
    assert objects["ConfigMap", "tides-app"]["data"] == {"app.fab": "packed"}
    assert objects["ModelService", "forecast"]["spec"]["model"]["training"] == "tides"
    status = training.read_status(objects["FederatedTraining", "tides"]["status"])
    assert (status.phase, status.run.number) == ("Running", 2)
    assert [token_secrets.record_of(secret).used_by for secret in archive.of_kind("Secret")] == [""]


async def test_pod_defaults_give_the_pod_of_their_release() -> None:
    stored = samples.read_json("0.6.0-pod-defaults")
    defaults = await pod_environments.read_defaults(await store_all(stored["configMap"]), "hanse-system")
    assert pod_defaults.apply(stored["podBefore"], pod_defaults.Environment(defaults)) == stored["podAfter"]


def test_an_upgrade_keeps_the_options_of_an_installation() -> None:
    def by_name(objects: list[Object]) -> dict[tuple[str, str], Object]:
        return {(item["kind"], item["metadata"]["name"]): item for item in objects}

    stored = by_name(samples.read_json("0.7.0-install"))
    settings = json.loads(stored["ConfigMap", "hanse-coordinator"]["data"]["config.json"])
    hub = hub_manifests.Installed(
        stored["Deployment", "hanse-coordinator"], stored["Service", "hanse-door"], settings
    )

    upgraded = by_name(hub_manifests.programs(hub_manifests.Options(), hub))

    pod, door = (
        upgraded["Deployment", "hanse-coordinator"]["spec"]["template"]["spec"],
        upgraded["Service", "hanse-door"],
    )
    assert all(container["image"].startswith("images.example/team/") for container in pod["containers"])
    assert pod["imagePullSecrets"] == [{"name": "login"}]
    assert (door["spec"]["type"], door["spec"]["ports"][0]["nodePort"]) == ("NodePort", 31443)
    assert {"platform", "hub.example"} <= set(door["metadata"]["annotations"].values())
    assert json.loads(upgraded["ConfigMap", "hanse-coordinator"]["data"]["config.json"]) == settings
    assert settings["trust_domain"] == "trials.example"


async def test_an_edge_keeps_its_bandwidth_limit_and_its_folder() -> None:
    *objects, dataset = samples.read_json("0.11.0-owner")

    agent = await installed.find(await store_all(*objects), "hanse")
    folder = validation.parse(dataset, "dataset").spec.volume.persistent_volume_claim_folder

    assert (agent.cluster, agent.hub, agent.registry) == (
        "north",
        "hub.example:443",
        "registry.example/hanse",
    )
    assert agent_config.AgentConfig.model_validate(agent.settings).cluster == "north"
    assert bandwidth_limits.merge({}, agent) == {"upload": "8Mbit", "download": "16Mbit"}
    assert (folder.claim_name, folder.sub_path) == ("plant", "lines/a")
