"""The commands that talk to a cluster, against a real API server: what they write, print and refuse."""

from __future__ import annotations

import asyncio
import base64
import datetime as dt
import hashlib
import json
import pathlib
import re
import threading
from collections.abc import Iterator
from typing import Any

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric import ec
from typer import testing

from coordinator.models import model_store
from coordinator.operator.enrollment import certificate_authority, token_secrets, tokens
from coordinator.operator.storage import cluster_objects
from federation.api import leaving
from federation.apps import bundle as bundles
from federation.apps import written_files
from federation.kube import client
from federation.models import object_stores
from federation.runtime import pod_defaults
from federation.trust import bundle, keys
from federation.trust import identity as identities
from hanse.cli import root
from hanse.cli.membership import memberships
from hanse.common.display import tables
from tests.fakes import controlplane, kubectl, resources, s3, terminal
from tests.fakes.resources import claim, namespace
from tests.fakes.terminal import Terminal

cluster = terminal.cluster

pytestmark = pytest.mark.controlplane

NOW = dt.datetime(2026, 3, 1, 12, 0, tzinfo=dt.UTC)


def authority() -> certificate_authority.CertificateAuthority:
    return certificate_authority.create(
        "hanse.local",
        ec.generate_private_key(ec.SECP256R1()),
        now=dt.datetime.now(dt.UTC),
        lifetime=dt.timedelta(days=1),
        serial=1,
    )


@pytest.fixture
def hub(cluster: Terminal) -> Iterator[str]:
    """A namespace with what a hub's start leaves there: CA and door; returns the CA's hash."""
    ca = authority()
    pem = base64.b64encode(ca.certificate_pem).decode()
    cluster.put(
        namespace("hub"),
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "kubernetes.io/tls",
            "metadata": {"name": "hanse-ca", "namespace": "hub"},
            "data": {"tls.crt": pem, "tls.key": base64.b64encode(keys.to_pem(ca.key)).decode()},
        },
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "hanse-door", "namespace": "hub"},
            "spec": {"type": "NodePort", "ports": [{"name": "door", "port": 443, "nodePort": 30443}]},
        },
    )
    yield bundle.pin(ca.certificate)
    cluster.do(lambda api: api.delete("Secret", "hanse-ca", "hub"))
    cluster.do(lambda api: api.delete("Service", "hanse-door", "hub"))


def test_a_token_is_made_listed_and_revoked(cluster: Terminal, hub: str) -> None:
    """The printed line joins, the Secret holds the hash alone, and a revoked token is gone."""
    created = cluster.hanse(
        "token", "create", "--cluster", "zurich", "--approve", "--hub", "hub.example.org:443",
        "--expires", "88200s", "-n", "hub",
    )  # fmt: skip
    assert created.exit_code == 0, created.output
    match = re.fullmatch(
        r"hanse join hub\.example\.org:443 --token (hanse_([a-z2-7]{8})\.\S{43}) --ca-hash (\S+) "
        r"--name zurich --apply\n",
        created.stdout,
    )
    assert match, created.stdout
    token, token_id, ca_hash = match.groups()
    assert ca_hash == hub
    assert created.stderr == (
        f"Token {token_id} is valid for one join by zurich, within 88200s; the cluster is approved "
        "automatically.\nThe edge's firewall must allow outgoing TCP to hub.example.org:443, without TLS "
        "inspection. If it filters by server name, hub.example.org is the only name that it needs.\nRun this "
        "with the kubeconfig of the edge:\n"
    )
    secret = cluster.get("Secret", token_secrets.name_of(token_id), "hub")
    assert secret is not None
    assert token.partition(".")[2] not in json.dumps(secret)
    presented = tokens.parse(token)
    assert isinstance(presented, tokens.Token)
    used = tokens.redeem(
        token_secrets.record_of(secret),
        presented,
        cluster="zurich",
        key_sha256="ab" * 32,
        now=dt.datetime.now(dt.UTC),
    )
    assert isinstance(used, tokens.TokenRecord) and used.approves

    listed = cluster.hanse("token", "list", "-n", "hub")
    assert listed.stdout.splitlines() == [
        "ID         CLUSTER   APPROVES   STATE   USED-BY   EXPIRES",
        f"{token_id}   zurich    yes        Fresh   -         in 24h",
    ]
    assert cluster.hanse("token", "revoke", token_id, "-n", "hub").stdout == f"token {token_id} is revoked\n"
    second = json.loads(cluster.hanse("token", "create", "--hub", "a:1", "-n", "hub", "-o", "json").stdout)[
        "id"
    ]
    revoked = cluster.hanse("token", "revoke", second, "-n", "hub", "-o", "json")
    assert json.loads(revoked.stdout) == {"id": second, "revoked": True}
    assert cluster.get("Secret", token_secrets.name_of(token_id), "hub") is None
    again = cluster.hanse("token", "revoke", token_id, "-n", "hub")
    assert (again.exit_code, again.stderr) == (
        2, f"hanse: there is no token {token_id}; `hanse token list` shows all tokens\n",
    )  # fmt: skip


def test_one_command_invites_several_clusters(cluster: Terminal, hub: str) -> None:
    clusters = ("--cluster", "bern", "--cluster", "chur", "--cluster", "bern")
    created = cluster.hanse("token", "create", *clusters, "--hub", "a:1", "-n", "hub", "-o", "json")
    invitations = [json.loads(line) for line in created.stdout.splitlines()]
    for invitation in invitations:
        cluster.hanse("token", "revoke", invitation["id"], "-n", "hub")
    assert [invitation["cluster"] for invitation in invitations] == ["bern", "chur"]
    assert invitations[0]["token"] != invitations[1]["token"]


def test_a_token_says_where_the_hub_is(cluster: Terminal, hub: str) -> None:
    """Without --hub the door's Service is asked; where it does not say, the command asks for it."""
    silent = cluster.hanse("token", "create", "-n", "hub")
    assert silent.exit_code == 2
    assert silent.stderr == (
        "hanse: Service hanse-door has no address that edges can reach; wait for its load balancer, or run "
        "`hanse install --node-port 30443`, or pass the address with --hub HOST:PORT. For an edge on this "
        "cluster, add --hub hanse-door.hub.svc:443\n"
    )
    assert cluster.hanse("token", "list", "-n", "hub", "-o", "json").stdout == "[]\n"
    cluster.put(
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": "node"},
            "status": {"addresses": [{"type": "InternalIP", "address": "172.30.0.10"}]},
        }
    )
    try:
        created = cluster.hanse("token", "create", "-n", "hub", "-o", "json", "--expires", "30m")
    finally:
        cluster.do(lambda api: api.delete("Node", "node"))
    document = json.loads(created.stdout)
    assert (document["hub"], document["caHash"], document["cluster"]) == ("172.30.0.10:30443", hub, "")
    assert document["command"].startswith(f"hanse join 172.30.0.10:30443 --token {document['token']} ")
    assert document["command"].endswith("--name NAME --apply")
    cluster.hanse("token", "revoke", document["id"], "-n", "hub")


def test_a_hub_that_never_started_has_no_tokens_to_give(cluster: Terminal) -> None:
    """Without a CA there is nothing to pin, and the sentence says what makes one."""
    cluster.put(namespace("empty-hub"))
    refused = cluster.hanse("token", "create", "--hub", "a:1", "-n", "empty-hub")
    assert refused.exit_code == 2
    assert "the hub has no CA yet (Secret hanse-ca in empty-hub)" in refused.stderr


def member(name: str, **status: Any) -> dict[str, Any]:
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeCluster",
        "metadata": {"name": name},
        "spec": {"acceptance": "Pending"},
        **({"status": status} if status else {}),
    }


def test_clusters_are_listed_approved_and_expelled(cluster: Terminal) -> None:
    """The operator's decision is in spec.acceptance. For an unknown name the command lists the names that
    exist.
    """
    cluster.put(
        member("budapest"),
        member(
            "zurich",
            conditions=[
                {
                    "type": "Connected", "status": "True", "reason": "SessionOpen", "message": "It is.",
                    "lastTransitionTime": "2026-03-01T11:00:00Z",
                }
            ],
            datasets=[{"name": "heart-disease", "examples": 123}],
            summary={"datasets": "heart-disease", "trainings": "0/10"},
            agent={"version": "0.1.0", "protocol": 1},
            certificate={"sha256": "ab" * 32, "expiresAt": "2026-03-08T12:00:00Z"},
        ),
    )  # fmt: skip
    try:
        listing = cluster.do(lambda api: api.list("EdgeCluster"))
        created = "2026-03-01T09:00:00Z"
        items = [
            {**item, "metadata": {**item["metadata"], "creationTimestamp": created}} for item in listing.items
        ]
        table = tables.of_rows([memberships.row(item, NOW) for item in items], hidden=["LABELS"])
        assert table.splitlines() == [
            "NAME       ACCEPTED   CONNECTED   DATASETS        TRAININGS   VERSION   CERT-EXPIRES   AGE",
            "budapest   Pending    -           -               -           -         -              3h",
            "zurich     Pending    True        heart-disease   0/10        0.1.0     in 7d          3h",
        ]
        items[1]["status"]["conditions"] = [{"type": "Joined", "status": "False", "reason": "Left"}]
        table = tables.of_rows([memberships.row(item, NOW) for item in items], hidden=["LABELS"])
        assert table.splitlines()[-1].startswith("zurich     Pending    Left ")
        assert cluster.hanse("clusters", "list").stdout.startswith("NAME       ACCEPTED   CONNECTED")
        assert cluster.hanse("clusters", "approve", "budapest", "zurich").stdout.count("accepted") == 2
        expelled = cluster.hanse("clusters", "expel", "budapest", "-o", "json")
        assert json.loads(expelled.stdout) == {"name": "budapest", "acceptance": "Expelled"}
        document = json.loads(cluster.hanse("clusters", "list", "-o", "json").stdout)
        assert {entry["name"]: entry["acceptance"] for entry in document} == {
            "budapest": "Expelled", "zurich": "Accepted",
        }  # fmt: skip
        unknown = cluster.hanse("clusters", "approve", "basel")
        assert (unknown.exit_code, unknown.stderr) == (
            2,
            "hanse: basel has not joined yet, or under another name: the clusters are budapest, zurich; see "
            "in `hanse token list` whether its token was used, and in `hanse clusters list` who has joined\n",
        )  # fmt: skip
    finally:
        for name in ("budapest", "zurich"):
            cluster.do(lambda api, name=name: api.delete("EdgeCluster", name))  # type: ignore[misc]


def test_the_list_of_clusters_warns_about_each_wrong_clock(cluster: Terminal) -> None:
    clocks = {"basel": {}, "bern": {"clockOffsetSeconds": 7200}, "chur": {"clockOffsetSeconds": -90}}
    cluster.put(*(member(name, agent={"version": "0.10.0", **clock}) for name, clock in clocks.items()))
    try:
        listed = cluster.hanse("clusters", "list")
        as_json = cluster.hanse("clusters", "list", "-o", "json")
    finally:
        for name in clocks:
            cluster.do(lambda api, name=name: api.delete("EdgeCluster", name))  # type: ignore[misc]
    assert listed.exit_code == 0, listed.output
    ahead, behind = listed.stderr.splitlines()
    assert "the clock of bern is 7,200 s ahead of the hub's" in ahead and "NTP" in ahead
    assert "the clock of chur is 90 s behind the hub's" in behind
    assert [entry["clockOffsetSeconds"] for entry in json.loads(as_json.stdout)] == [None, 7200, -90]


def watched(name: str, **status: Any) -> dict[str, Any]:
    return resources.training(name, "watched", status=status)


def condition(type_: str, message: str) -> dict[str, str]:
    return {
        "type": type_, "status": "True", "reason": "Because", "message": message,
        "lastTransitionTime": "2026-03-01T11:00:00Z",
    }  # fmt: skip


@pytest.mark.parametrize("phase, code", [("Completed", 0), ("Failed", 1)])
def test_watch_ends_with_the_training(cluster: Terminal, phase: str, code: int) -> None:
    """The command prints lines while the training runs and a summary at its end. The exit code tells whether
    it succeeded.
    """
    name = f"ends-{phase.lower()}"
    running = watched(
        name, phase="Running", round={"current": 1, "total": 2},
        clusters=[{"name": "zurich", "state": "Training"}],
    )  # fmt: skip
    model = {"uri": "pvc://models/watched/x/2", "sha256": "ab" * 32, "round": 2}
    final = watched(
        name, phase=phase, round={"current": 2, "total": 2},
        clusters=[{"name": "zurich", "state": "Completed"}],
        conditions=[condition(phase, "The story is over.")],
        metrics=[{"round": 2, "phase": "Evaluate", "values": {"accuracy": "0.895", "loss": "NaN"}}],
        **({"model": model} if code == 0 else {}),
    )  # fmt: skip
    cluster.put(namespace("watched"), running)

    # Whichever of the two is seen first, the command ends with the last.
    ending = threading.Thread(target=cluster.put, args=(final,))
    ending.start()
    result = cluster.hanse("watch", f"watched/{name}", "--timeout", "60")
    ending.join()
    assert result.exit_code == code, result.output
    assert f"watched/{name}: {phase}: The story is over." in result.stdout
    assert ("next    hanse models watched/" in result.stdout) == (code == 0)
    summary = json.loads(cluster.hanse("watch", f"watched/{name}", "-o", "json").stdout)
    assert (summary["state"], summary["rounds"]) == (phase, 2)
    assert [entry["values"] for entry in summary["metrics"]] == [{"accuracy": 0.895, "loss": None}]


def test_watch_and_models_refuse_in_sentences(cluster: Terminal) -> None:
    """A training that is not there, is not named as one, is too slow, or has no model yet."""
    cluster.put(namespace("watched"), watched("slow", phase="Running"))
    missing = cluster.hanse("watch", "watched/nothing")
    assert missing.exit_code == 2
    assert missing.stderr.startswith("hanse: there is no training watched/nothing; there are ")
    assert "watched/slow" in missing.stderr
    elsewhere = cluster.hanse("watch", "slow")
    assert elsewhere.stderr.startswith("hanse: there is no training default/slow; there are ")
    unclear = cluster.hanse("watch", "Slow")
    assert unclear.stderr == "hanse: 'default/Slow': want NAMESPACE/NAME, such as cardiology/hospitals\n"
    slow = cluster.hanse("watch", "watched/slow", "--timeout", "1")
    assert (slow.exit_code, slow.stderr) == (1, "hanse: watched/slow is still Running after 1 s\n")
    none = cluster.hanse("models", "watched/slow")
    assert none.stderr == (
        "hanse: watched/slow has no model yet, it is Running; follow it with `hanse watch watched/slow "
        f"--kubeconfig {cluster.kubeconfig}`\n"
    )
    silent = cluster.hanse("logs", "watched/slow")
    assert "its aggregator has no pod" in silent.stderr


def test_models_come_from_a_url_and_are_checked(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """The file is the one whose digest the status names, or nothing is kept."""
    store = tmp_path / "store"
    store.mkdir()
    (store / "model.safetensors").write_bytes(b"model")
    (store / "card.json").write_text("{}")
    sha256 = "9372c470eeadd5ecd9c3c74c2b3cb633f8e2f2fad799250a0f70d652b6b825e4"
    model = {"uri": store.as_uri(), "sha256": sha256, "round": 2}
    cluster.put(namespace("watched"), watched("stored", phase="Completed", model=model))
    fetched = cluster.hanse("models", "watched/stored", "--to", str(tmp_path / "here"))
    assert fetched.exit_code == 0, fetched.output
    assert (tmp_path / "here" / "model.safetensors").read_bytes() == b"model"
    assert sorted(path.name for path in (tmp_path / "here").iterdir()) == ["card.json", "model.safetensors"]
    (store / "model.safetensors").write_bytes(b"another")
    refused = cluster.hanse("models", "watched/stored", "--to", str(tmp_path / "there"))
    assert refused.exit_code == 1
    assert "it was changed" in refused.stderr
    assert list((tmp_path / "there").iterdir()) == []
    later = {**model, "sha256": hashlib.sha256(b"another").hexdigest()}
    cluster.put(watched("stored", phase="Completed", model=later))
    replaced = cluster.hanse("models", "watched/stored", "--to", str(tmp_path / "here"))
    assert replaced.exit_code == 0, replaced.output
    assert (tmp_path / "here" / "model.safetensors").read_bytes() == b"another"
    assert (tmp_path / "here" / sha256[:12] / "model.safetensors").read_bytes() == b"model"
    assert f"the model that was in {tmp_path / 'here'} is now in" in replaced.stderr


def test_models_are_listed_described_and_compared(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """The cards come from the trainings' stores."""
    cluster.put(namespace("watched"))
    for name, rate in (("slow-rate", 0.1), ("fast-rate", 0.3)):
        store = tmp_path / name
        store.mkdir()
        card = {
            "training": f"watched/{name}",
            "round": 2,
            "configuration": {"runConfig": {"lr": rate, "b": 1}},
        }
        (store / "card.json").write_text(json.dumps(card))
        model = {"uri": store.as_uri(), "sha256": "5b" * 32, "round": 2}
        metrics = [{"round": 2, "phase": "Evaluate", "values": {"auc": str(rate)}}]
        cluster.put(watched(name, phase="Completed", model=model, metrics=metrics))
    listed = json.loads(cluster.hanse("models", "list", "-n", "watched", "-o", "json").stdout)
    assert {entry["training"]: entry["metrics"].get("auc") for entry in listed}.items() >= {
        ("watched/slow-rate", 0.1), ("watched/fast-rate", 0.3),
    }  # fmt: skip
    assert "watched/fast-rate: round 2" in cluster.hanse("models", "describe", "watched/fast-rate").stdout
    names = ("watched/slow-rate", "watched/fast-rate")
    compared = json.loads(cluster.hanse("models", "compare", *names, "-o", "json").stdout)
    assert compared["settings"] == {"runConfig.lr": [0.1, 0.3]}


def test_models_come_with_the_files_of_their_server_app(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """The card lists them. Those of another model are moved with it."""
    store, app = tmp_path / "store", tmp_path / "app"
    for directory in (store, app):
        directory.mkdir()
    cluster.put(namespace("watched"))
    for number in (1, 2):
        (app / "adapter_config.json").write_text(f'{{"rank": {number}}}')
        sizes = written_files.pack(app, {}, store / written_files.ARCHIVE).sizes
        (store / "card.json").write_text(json.dumps({"files": sizes}))
        (store / "model.safetensors").write_text(f"model {number}")
        sha256 = hashlib.sha256(f"model {number}".encode()).hexdigest()
        model = {"uri": store.as_uri(), "sha256": sha256, "round": number}
        cluster.put(watched("with-files", phase="Completed", model=model))
        fetched = cluster.hanse("models", "watched/with-files", "--to", str(tmp_path / "here"))
        assert fetched.exit_code == 0, fetched.output
        assert "1 file of the ServerApp" in fetched.output
    assert (tmp_path / "here/files/adapter_config.json").read_text() == '{"rank": 2}'
    (aside,) = (tmp_path / "here").glob("*/files/adapter_config.json")
    assert aside.read_text() == '{"rank": 1}'


@pytest.mark.process
def test_models_come_from_a_bucket_with_the_trainings_secret(
    cluster: Terminal, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The command reads the Secret with the caller's own permissions. If there is none, it uses the caller's
    environment, and the error message contains this.
    """
    for name in object_stores.KNOWN:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "AKIAOFANOTHER")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "of-another")
    uri = f"s3://{s3.BUCKET}/watched/bucket/2"
    stored = watched("bucket", phase="Completed", model={
        "uri": uri, "sha256": hashlib.sha256(b"model").hexdigest(), "round": 2,
    })  # fmt: skip
    with s3.serve() as server:
        stored["spec"]["model"] = {
            "store": f"s3://{s3.BUCKET}", "endpoint": server.url, "credentials": {"secretName": "bucket-key"},
        }  # fmt: skip
        cluster.put(namespace("watched"), stored)
        model_store.save(
            uri, {model_store.MODEL: b"model", model_store.CARD: b"{}"}, model_store.Key(server.secret())
        )
        refused = cluster.hanse("models", "watched/bucket", "--to", str(tmp_path / "there"))
        assert refused.exit_code == 2
        assert f"denies access to bucket {s3.BUCKET}; check the access key" in refused.stderr
        assert "your environment, as there is no Secret watched/bucket-key" in refused.stderr
        assert "of-another" not in refused.output
        data = {name: base64.b64encode(value).decode() for name, value in server.secret().items()}
        metadata = {"name": "bucket-key", "namespace": "watched"}
        cluster.put({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})
        fetched = cluster.hanse("models", "watched/bucket", "--to", str(tmp_path / "here"))
    assert fetched.exit_code == 0, fetched.output
    assert (tmp_path / "here" / "model.safetensors").read_bytes() == b"model"


JOIN = (
    "join", "hub.example.org:443", "--token", "hanse_abcdefgh." + "x" * 43,
    "--ca-hash", "sha256:" + "ab" * 32, "--name", "zurich", "--registry", "localhost/hanse", "-n", "learning",
)  # fmt: skip


def delete_edge(cluster: Terminal, name: str) -> None:
    """Delete an agent's guard, and then its namespace."""
    cluster.do(lambda api: api.delete("ValidatingAdmissionPolicyBinding", f"hanse-keep-edge-{name}"))
    while kubectl.run("delete", "--wait=false", "namespace", name, kubeconfig=cluster.kubeconfig).returncode:
        pass  # the API server applies the policy a moment longer


def test_leave_names_the_trainings_that_lose_the_edge(cluster: Terminal) -> None:
    dataset = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeDataset",
        "metadata": {"name": "heart", "namespace": "busy"},
        "spec": {"name": "heart", "volume": {"configMap": {"name": "rows"}}},
    }
    pods = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "agent", "image": "a"}]}}
    agent = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "hanse-agent", "namespace": "busy"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pods},
    }
    cluster.put(namespace("busy"), dataset, agent)
    cluster.do(
        lambda api: api.replace_status("EdgeDataset", "heart", "busy", {"trainings": ["cardiology/risk"]})
    )
    assert (
        "the training cardiology/risk runs here and loses this edge"
        in cluster.hanse("leave", "-n", "busy").stderr
    )
    cluster.do(lambda api: api.delete("EdgeDataset", "heart", "busy"))


@pytest.mark.promise("A dataset's budget survives its renaming, and leaving and joining")
@pytest.mark.promise("The audit log survives restarts, deleted trainings and leaving")
def test_an_edge_joins_and_leaves(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """Everything of the agent is applied; after leaving, the owner's objects are there and nothing else."""
    joined = cluster.hanse(*JOIN, "--apply", "--timeout", "1")
    assert joined.exit_code == 1, joined.output  # there is no kubelet here, so no agent
    assert "26 objects applied; the agent starts in namespace learning" in joined.stderr
    cluster.put(claim("patients", "learning"))
    assert "the agent is not connected after 1 s; it keeps trying" in joined.stderr
    assert cluster.get("Deployment", "hanse-agent", "learning")
    assert cluster.hanse(*JOIN, "--apply", "--timeout", "1").exit_code == 1  # a second time changes nothing
    printed = tmp_path / "printed.yaml"
    printed.write_text(cluster.hanse(*JOIN[:3], "hanse_abcdefgh." + "z" * 43, *JOIN[4:]).stdout)
    by_hand = kubectl.run("apply", "--server-side", "-f", str(printed), kubeconfig=cluster.kubeconfig)
    assert by_hand.returncode == 0, by_hand.stderr
    of_the_agent = {"app.kubernetes.io/managed-by": "hanse"}
    cluster.put(
        {
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {
                "name": "client-x", "namespace": "learning",
                "labels": {**of_the_agent, "app.kubernetes.io/component": "client"},
            },
        },
        *(
            claim(name, "learning", **of_the_agent, **{"app.kubernetes.io/component": component})
            for name, component in (
                ("client-x-state", "client-state"), ("fetched", "dataset"), ("hanse-gate", "gate"),
            )
        ),
        {
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {
                "name": "hanse-privacy-budgets", "namespace": "learning",
                "labels": {**of_the_agent, "app.kubernetes.io/component": "gate"},
            },
        },
        {
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": "hanse-ca", "namespace": "learning", "labels": of_the_agent},
        },
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "of-the-owner", "namespace": "learning"}},
        joined_identity("learning"),
        policy("mine", "learning"),
    )  # fmt: skip

    left = cluster.hanse("leave", "-n", "learning")
    assert left.exit_code == 0, left.output
    assert left.stderr == (
        "this deletes, in namespace learning:\n"
        "  deployment/hanse-agent\n"
        "  persistentvolumeclaim/client-x-state\n"
        "  and the agent's and its clients' credentials, permissions, configuration and logs\n"
        "the namespace learning stays, with edgepolicy/mine, persistentvolumeclaim/patients\n"
    )
    assert left.stdout.startswith(
        "left the federation; deleted the agent, its credentials, permissions and configuration\nthe hub "
        "could not be notified: it lists zurich as disconnected, and trainings may wait for it; its "
        "administrator can remove it with `hanse clusters expel zurich`\nEdgeDatasets, EdgePolicies, their "
        "CRDs and ClusterRoles, PVCs with datasets that were fetched, and the default-deny NetworkPolicy "
        "stay;"
    )
    assert left.stdout.endswith("removes it with `kubectl delete edgecluster zurich`\n")
    for kind, name in (
        ("Deployment", "hanse-agent"), ("Secret", "hanse-join"), ("Secret", "hanse-agent-identity"),
        ("Secret", "client-x"), ("ConfigMap", "hanse-agent"), ("Role", "hanse-agent"),
        ("RoleBinding", "hanse-agent"), ("ServiceAccount", "hanse-agent"), ("NetworkPolicy", "hanse-agent"),
        ("NetworkPolicy", "hanse-agent-door"), ("NetworkPolicy", "hanse-gate"), ("Service", "hanse-gate"),
        ("NetworkPolicy", "hanse-bandwidth"),
    ):  # fmt: skip
        assert cluster.get(kind, name, "learning") is None, name
    assert cluster.is_going("PersistentVolumeClaim", "client-x-state", "learning")
    assert not cluster.is_going("PersistentVolumeClaim", "fetched", "learning")
    assert not cluster.is_going("PersistentVolumeClaim", "hanse-gate", "learning"), "audit log and budgets"
    assert cluster.get("ConfigMap", "hanse-privacy-budgets", "learning")
    assert cluster.get("EdgePolicy", "mine", "learning")
    assert not cluster.is_going("PersistentVolumeClaim", "patients", "learning")
    assert cluster.get("Secret", "of-the-owner", "learning")
    assert cluster.get("Secret", "hanse-ca", "learning"), "a hub may be in the same namespace"
    assert cluster.get("NetworkPolicy", "hanse-default-deny", "learning")
    again = cluster.hanse("leave", "-n", "learning")
    assert (again.exit_code, again.stdout) == (
        0,
        "there is no agent in namespace learning any more; your own objects remain: edgepolicy/mine, "
        "persistentvolumeclaim/patients; `hanse leave --purge` deletes EdgeDatasets, EdgePolicies and their "
        "CRDs\n",
    )
    assert json.loads(cluster.hanse("leave", "-n", "learning", "-o", "json").stdout) == {
        "namespace": "learning", "cluster": None, "deleted": [], "hubTold": None,
        "remaining": ["edgepolicy/mine", "persistentvolumeclaim/patients"],
    }  # fmt: skip
    assert cluster.hanse("leave", "-n", "never-there").stdout == (
        "there are no objects of Hanse in namespace never-there\n"
    )


def policy(name: str, namespace_: str) -> dict[str, Any]:
    return {
        "apiVersion": "hanse.dev/v1alpha1", "kind": "EdgePolicy",
        "metadata": {"name": name, "namespace": namespace_},
        "spec": {"rules": [{"name": "all", "effect": "Allow", "datasets": ["heart-disease"]}]},
    }  # fmt: skip


def test_what_is_applied_again_is_unchanged(cluster: Terminal, tmp_path: pathlib.Path) -> None:
    """An API server fills in defaults, and kubectl takes one in a list for a change."""
    short = policy("short", "unchanged")
    short["spec"]["rules"] = [{"name": "cardiology", "trainings": [{"namespace": "cardiology"}]}]
    data = {"name": "heart", "volume": {"s3": {"url": "s3://heart/rows"}}}
    dataset = {**short, "kind": "EdgeDataset", "spec": data}
    cluster.put(namespace("unchanged"))
    file = tmp_path / "owner.yaml"
    file.write_text(yaml.safe_dump_all([short, dataset]))
    for verb in ("created", "unchanged"):
        applied = kubectl.run("apply", "-f", str(file), kubeconfig=cluster.kubeconfig)
        assert applied.stdout.splitlines() == [
            f"edgepolicy.hanse.dev/short {verb}", f"edgedataset.hanse.dev/short {verb}",
        ]  # fmt: skip
    cluster.do(lambda api: api.delete("Namespace", "unchanged"))


def test_a_purge_deletes_what_hanse_made_and_no_data_of_the_owner(cluster: Terminal) -> None:
    """It says what it would delete, and does so only with a yes. Another edge keeps its own."""
    fetched = {"app.kubernetes.io/managed-by": "hanse", "app.kubernetes.io/component": "dataset"}
    cluster.put(
        namespace("purged"), namespace("neighbour"), policy("mine", "purged"), policy("theirs", "neighbour"),
        claim("fetched", "purged", **fetched), claim("patients", "purged"),
    )  # fmt: skip
    unconfirmed = cluster.hanse("leave", "--purge", "-n", "purged")
    assert (unconfirmed.exit_code, unconfirmed.stdout) == (2, "")
    assert unconfirmed.stderr == (
        "this deletes, in namespace purged:\n"
        "  edgepolicy/mine\n"
        "  persistentvolumeclaim/fetched\n"
        "the namespace purged stays, with persistentvolumeclaim/patients\n"
        "hanse: nothing was deleted, because there is no terminal to ask at; add --yes to delete all this\n"
    )
    assert cluster.get("EdgePolicy", "mine", "purged")
    purged = cluster.hanse("leave", "--purge", "--yes", "-n", "purged")
    assert purged.exit_code == 0, purged.output
    assert purged.stdout == (
        "there was no agent in namespace purged any more; deleted edgepolicy/mine, "
        "persistentvolumeclaim/fetched\nthe namespace stays; `kubectl delete namespace purged` deletes it "
        "with everything in it\n"
    )
    assert cluster.get("EdgePolicy", "mine", "purged") is None
    assert cluster.is_going("PersistentVolumeClaim", "fetched", "purged")
    assert not cluster.is_going("PersistentVolumeClaim", "patients", "purged")
    assert not cluster.is_going("Namespace", "purged", "")
    assert cluster.get("EdgePolicy", "theirs", "neighbour"), "its definition is used, and stays"
    cluster.do(lambda api: api.delete("EdgePolicy", "theirs", "neighbour"))


@pytest.mark.promise("An owner follows a hub to another address with one command, and trainings resume")
def test_an_edge_that_has_joined_is_upgraded_with_all_its_settings(cluster: Terminal) -> None:
    """`hanse join --apply` needs no token then, and keeps what the owner set."""
    options = ("-n", "settled", "--apply", "--timeout", "1")
    first = cluster.hanse(*JOIN[:-1], *options[1:], "--label", "region=europe")
    assert "the agent is not connected" in first.stderr, first.output
    refused = cluster.hanse("join", *options)
    assert (refused.exit_code, refused.stderr) == (
        2, "hanse: missing --token; use the whole command that `hanse token create` prints\n",
    )  # fmt: skip

    async def settle(api: client.Client) -> None:
        zurich = identities.ClusterIdentity("hanse.local", "zurich")
        csr, now, hour = keys.request(keys.generate(), zurich), dt.datetime.now(dt.UTC), dt.timedelta(hours=1)
        chain = certificate_authority.issue(authority(), csr, zurich, now=now, lifetime=hour, serial=2)
        assert isinstance(chain, bytes)
        identity = joined_identity("settled") | {"data": {"tls.crt": base64.b64encode(chain).decode()}}
        await api.apply({key: value for key, value in identity.items() if key != "stringData"})
        settings = json.loads((await api.get("ConfigMap", "hanse-agent", "settled"))["data"]["config.json"])
        settings["log_level"] = "DEBUG"
        settings["kubernetes"] = {"node_selector": {"gpu": "yes"}, "client_state": "pod"}
        data = {"data": {"config.json": json.dumps(settings)}}
        await api.patch("ConfigMap", "hanse-agent", "settled", data)
        pod = {
            "spec": {"nodeSelector": {"zone": "a"}, "tolerations": [{"key": "infra", "operator": "Exists"}]}
        }
        await api.patch("Deployment", "hanse-agent", "settled", {"spec": {"template": pod}})
        memory = [{"op": "replace", "path": f"{CONTAINER}/resources/limits/memory", "value": "2Gi"}]
        await api.patch("Deployment", "hanse-agent", "settled", memory)
        ways = {"egress": [{"ports": [{"protocol": "TCP", "port": 8443}]}]}
        await api.patch("NetworkPolicy", "hanse-agent", "settled", {"spec": ways})
        level = {"pod-security.kubernetes.io/enforce": "privileged"}
        await api.patch("Namespace", "settled", "", {"metadata": {"labels": level}})

    cluster.do(settle)
    invited = cluster.hanse(*JOIN[:-1], "settled", "-o", "json")
    printed = {(item["kind"], item["metadata"]["name"]): item for item in json.loads(invited.stdout)["items"]}
    assert (
        printed["Deployment", "hanse-agent"]["spec"]["template"]["spec"]["tolerations"][0]["key"] == "infra"
    )
    assert json.loads(printed["ConfigMap", "hanse-agent"]["data"]["config.json"])["log_level"] == "DEBUG"

    upgraded = cluster.hanse("join", *options)
    assert "25 objects applied; the agent starts in namespace settled" in upgraded.stderr, upgraded.output
    stored = cluster.get("ConfigMap", "hanse-agent", "settled")
    assert stored is not None
    settings = json.loads(stored["data"]["config.json"])
    assert settings["kubernetes"] == {"node_selector": {"gpu": "yes"}, "client_state": "pod"}
    assert (settings["log_level"], settings["labels"]) == ("DEBUG", {"region": "europe"})
    assert (settings["cluster"], settings["enrollment_address"]) == ("zurich", "hub.example.org:443")
    pod = agent_template("settled", cluster)["spec"]
    assert (pod["nodeSelector"], pod["tolerations"][0]["key"]) == ({"zone": "a"}, "infra")
    assert pod["containers"][0]["image"].startswith("localhost/hanse/edge-agent:")
    assert pod["containers"][0]["resources"]["limits"] == {"memory": "2Gi"}
    ways = cluster.get("NetworkPolicy", "hanse-agent", "settled")
    assert ways is not None
    assert ways["spec"]["egress"] == [{"ports": [{"protocol": "TCP", "port": 8443}]}]
    role = cluster.get("Role", "hanse-agent", "settled")
    assert role is not None
    assert {entry["manager"] for entry in role["metadata"]["managedFields"]} == {"kubectl"}
    namespace_ = cluster.get("Namespace", "settled")
    assert namespace_ is not None
    assert namespace_["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "privileged"
    assert [toleration.get("tolerationSeconds") for toleration in pod["tolerations"]] == [None, 30, 30]

    moved = cluster.hanse("join", "192.0.2.7:8443", *options)
    assert "objects applied" in moved.stderr, moved.output
    door = cluster.do(lambda api: api.get("NetworkPolicy", "hanse-agent-door", "settled"))
    assert door["spec"]["egress"] == [
        {"to": [{"ipBlock": {"cidr": "192.0.2.7/32"}}], "ports": [{"protocol": "TCP", "port": 8443}]}
    ]
    stored = cluster.do(lambda api: api.get("ConfigMap", "hanse-agent", "settled"))
    assert json.loads(stored["data"]["config.json"]) == settings | {"enrollment_address": "192.0.2.7:8443"}
    assert cluster.hanse("leave", "-n", "settled").exit_code == 0
    assert cluster.get("ValidatingAdmissionPolicy", "hanse-keep-edge-settled") is None


@pytest.mark.parametrize(("manager", "handler"), [("kubectl", "tcpSocket"), ("argocd", "exec")])
def test_an_upgrade_replaces_the_readiness_command_unless_another_tool_owns_it(
    cluster: Terminal, manager: str, handler: str
) -> None:
    place = f"probed-{manager}"
    printed = yaml.safe_load_all(cluster.hanse(*JOIN[:-1], place).stdout)
    (deployment,) = (manifest for manifest in printed if manifest and manifest["kind"] == "Deployment")
    deployment["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = {
        "exec": {"command": ["true"]}
    }
    level = {pod_defaults.KEY: 'seLinuxOptions: {level: "s0:c7,c9"}'}
    metadata = {"name": pod_defaults.CONFIG_MAP, "namespace": place}
    cluster.put(
        namespace(place), {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": level}
    )
    cluster.do(lambda api: api.apply(deployment, field_manager=manager))
    joined = cluster.hanse(*JOIN[:-1], place, "--apply", "--timeout", "1")
    assert "objects applied" in joined.stderr, joined.output
    pod = cluster.get("Deployment", "hanse-agent", place)["spec"]["template"]["spec"]
    assert pod["containers"][0]["readinessProbe"].keys() & {"exec", "tcpSocket"} == {handler}
    assert pod["securityContext"]["seLinuxOptions"] == {"level": "s0:c7,c9"}
    assert "RBAC" not in joined.output


def test_install_join_and_doctor_warn_of_a_cluster_without_rbac() -> None:
    plane = controlplane.start(controllers=False, crds=False, flags=["--authorization-mode=AlwaysAllow"])
    try:
        open_cluster = Terminal(plane.kubeconfig)
        for command in (
            ("install", "--registry", "registry.example.org/hanse", "--timeout", "1s"),
            (*JOIN, "--apply", "--timeout", "1"),
            ("doctor", "--cluster"),
        ):
            output = " ".join(open_cluster.hanse(*command).output.split())
            assert "does not enforce RBAC" in output and "`microk8s enable rbac`" in output, output
    finally:
        plane.stop()


def test_join_waits_for_a_namespace_that_is_being_deleted(cluster: Terminal) -> None:
    held = namespace("going")
    held["metadata"]["finalizers"] = ["example.org/slow"]
    cluster.put(held)
    cluster.do(lambda api: api.delete("Namespace", "going"))
    refused = cluster.hanse(*JOIN[:-1], "going", "--apply", "--timeout", "1")
    assert "nothing was applied, because namespace going is still being deleted" in refused.stderr
    cluster.do(lambda api: api.patch("Namespace", "going", "", {"metadata": {"finalizers": None}}))


@pytest.mark.slow
def test_the_proxys_password_of_an_installed_edge_moves_into_a_secret(cluster: Terminal) -> None:
    """It stays there through an upgrade, and no other proxy gets it."""

    def join(*options: str) -> tuple[str, bytes | None]:
        """Return the proxy in the agent's settings, and the password in the Secret."""
        result = cluster.hanse(*JOIN[:-1], "proxied", "--apply", "--timeout", "1", *options)
        assert "objects applied" in result.stderr and "herring" not in result.output, result.output
        settings = cluster.do(lambda api: api.get("ConfigMap", "hanse-agent", "proxied"))
        secret = cluster.get("Secret", "hanse-proxy", "proxied")
        password = base64.b64decode(secret["data"]["password"]) if secret else None
        return json.loads(settings["data"]["config.json"])["proxy"], password

    proxy, with_login = "http://192.0.2.9:3128", "http://kiel:herring@192.0.2.9:3128"
    assert join("--proxy", proxy) == (proxy, None)
    assert join("--only-invitation", "--proxy", with_login) == (proxy, b"herring")
    assert join() == (proxy, b"herring")
    assert join("--only-invitation") == (proxy, b"herring")
    assert join("--only-invitation", "--proxy", "192.0.2.8:80") == ("http://192.0.2.8:80", None)
    assert join("--only-invitation", "--proxy", with_login) == (proxy, b"herring")
    assert cluster.hanse("leave", "-n", "proxied").exit_code == 0
    assert cluster.get("Secret", "hanse-proxy", "proxied") is None


@pytest.fixture
def api_server_on_8443(cluster: Terminal) -> Iterator[None]:
    """As on minikube. The tests' API server does not list its own endpoints."""
    cluster.put(
        {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": "kubernetes", "namespace": "default"},
            "addressType": "IPv4",
            "endpoints": [{"addresses": ["192.0.2.1"]}],
            "ports": [{"name": "https", "port": 8443}],
        }
    )
    yield
    cluster.do(lambda api: api.delete("EndpointSlice", "kubernetes", "default"))


@pytest.mark.usefixtures("api_server_on_8443")
def test_the_agent_may_reach_an_api_server_on_another_port(cluster: Terminal) -> None:
    """An upgrade keeps the port, also with printed manifests. It does not widen the owner's own rule."""
    joining = (*JOIN[:-1], "minikube")

    def list_ports(policy: dict[str, Any]) -> list[int]:
        return [entry["port"] for rule in policy["spec"]["egress"] for entry in rule["ports"]]

    def join() -> list[int]:
        assert "objects applied" in cluster.hanse(*joining, "--apply", "--timeout", "1").stderr
        return list_ports(cluster.get("NetworkPolicy", "hanse-agent", "minikube"))

    assert join() == [443, 6443, 16443, 8443]
    printed = {
        (manifest["kind"], manifest["metadata"]["name"]): manifest
        for manifest in yaml.safe_load_all(cluster.hanse(*joining).stdout)
    }
    assert list_ports(printed["NetworkPolicy", "hanse-agent"]) == join() == [443, 6443, 16443, 8443]

    narrowed = [{"op": "replace", "path": "/spec/egress/0/ports", "value": [{"port": 443}]}]
    cluster.do(lambda api: api.patch("NetworkPolicy", "hanse-agent", "minikube", narrowed))
    assert join() == [443]
    delete_edge(cluster, "minikube")


CONTAINER = "/spec/template/spec/containers/0"


def test_what_would_prevent_the_agents_pod_is_told_before_anything_is_applied(cluster: Terminal) -> None:
    """The API server rejects such a pod in a dry run. With --skip-checks the command continues."""
    limits = {"limits": [{"type": "Container", "max": {"memory": "100Mi"}}]}
    cluster.put(
        namespace("tight"),
        {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "small", "namespace": "tight"}}
        | {"spec": limits},
    )
    arguments = (*JOIN[:-1], "tight", "--apply", "--timeout", "1")
    refused = cluster.hanse(*arguments, "--pull-secret", "registry")
    assert refused.exit_code == 2, refused.output
    assert (
        "nothing was applied, because the agent's pod could not run here: Secret registry" in refused.stderr
    )
    assert "maximum memory usage per Container is 100Mi, but limit is 512Mi" in refused.stderr
    assert cluster.get("ConfigMap", "hanse-agent", "tight") is None
    assert "26 objects applied" in cluster.hanse(*arguments, "--skip-checks").stderr
    failure = {
        "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "pods are forbidden",
    }  # fmt: skip
    generation = cluster.get("Deployment", "hanse-agent", "tight")["metadata"]["generation"]  # type: ignore[index]
    status = {"observedGeneration": generation, "conditions": [failure]}
    cluster.do(lambda api: api.replace_status("Deployment", "hanse-agent", "tight", status))
    waiting = cluster.hanse(*arguments, "--skip-checks")
    assert "the cluster does not create the agent's pod: pods are forbidden; it tries again" in waiting.stderr
    delete_edge(cluster, "tight")


def test_who_lacks_permissions_applies_nothing(
    cluster: Terminal, control_plane: controlplane.ControlPlane
) -> None:
    """All that is missing is named at once, for the administrator."""
    group = "rbac.authorization.k8s.io"
    cluster.put(
        {
            "apiVersion": f"{group}/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "editor"},
            "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "edit"},
            "subjects": [{"apiGroup": group, "kind": "User", "name": "nobody"}],
        },
    )  # fmt: skip
    joining = ("join", *JOIN[1:-1], "unpermitted", "--apply")
    nobody = control_plane.kubeconfig_for("nobody")
    while "may not" not in (refused := cluster.hanse(*joining, kubeconfig=nobody)).stderr:
        assert "ask the cluster's administrator for " in refused.stderr  # not in force yet
    assert "you may not create Namespace, create CustomResourceDefinition, patch Custom" in refused.stderr
    assert cluster.get("Namespace", "unpermitted") is None
    cluster.do(lambda api: api.delete("ClusterRoleBinding", "editor"))


def test_who_joins_with_the_hubs_kubeconfig_is_warned(cluster: Terminal) -> None:
    """Before anything is applied there."""
    containers = [{"name": "coordinator", "image": "i"}]
    labels = {"app": "hub"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    cluster.put(
        namespace("hanse-system"),
        {
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "hanse-coordinator", "namespace": "hanse-system"},
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        },
    )  # fmt: skip
    warned = cluster.hanse("join", "--apply", "-n", "never-there")
    assert warned.exit_code == 2
    assert warned.stderr.startswith("this cluster is a hub: to join another cluster, pass its kubeconfig")
    cluster.do(lambda api: api.delete("Deployment", "hanse-coordinator", "hanse-system"))
    assert "is a hub" not in cluster.hanse("join", "--apply", "-n", "never-there").stderr


def test_an_edge_on_its_hubs_cluster_joins_through_the_service(cluster: Terminal) -> None:
    ca = authority()
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "hanse-ca", "namespace": "hanse-system"},
        "data": {"tls.crt": base64.b64encode(ca.certificate_pem).decode()},
    }
    cluster.put(namespace("hanse-system"), secret)

    def joined_address(ca_hash: str) -> str:
        line = ("127.0.0.1:9", *JOIN[2:4], "--ca-hash", ca_hash, "--name", "zurich", "-n", "beside")
        joined = cluster.hanse("join", *line, "--apply", "--skip-checks", "--timeout", "1")
        assert "the agent is not connected after 1 s" in joined.stderr  # there is no kubelet here
        settings = json.loads(cluster.get("ConfigMap", "hanse-agent", "beside")["data"]["config.json"])
        return str(settings["enrollment_address"])

    try:
        assert joined_address("sha256:" + "ab" * 32) == "127.0.0.1:9"
        assert joined_address(bundle.pin(ca.certificate)) == "hanse-door.hanse-system.svc:443"
        rules = cluster.get("NetworkPolicy", "hanse-agent-door", "beside")["spec"]["egress"]
        assert 8443 in [port["port"] for rule in rules for port in rule["ports"]]
    finally:
        cluster.do(lambda api: api.delete("Secret", "hanse-ca", "hanse-system"))
    cluster.hanse("leave", "-n", "beside", "--timeout", "1")


def test_an_owner_approves_a_training_that_waits(cluster: Terminal) -> None:
    """Those that wait are listed; an approval is added to the others, and is refused where none is needed."""
    manual = policy("mine", "approving")
    manual["metadata"]["annotations"] = {"hanse.dev/approved-trainings": "lab/old"}
    request = {"terms": {"training": "lab/new", "dataset": "rows"}, "rule": "all"}
    status = {"awaitingApproval": ["lab/new", "lab/other"], "requests": [request]}
    cluster.put(namespace("approving"), manual | {"status": status})
    listed = cluster.hanse("approve", "-n", "approving", "-o", "json")
    rows = [(row["training"], row["policy"]) for row in json.loads(listed.stdout)]
    assert rows == [("lab/new", "mine"), ("lab/other", "mine")]
    approved = cluster.hanse("approve", "lab/new", "-n", "approving", "--yes")
    assert approved.stdout.endswith("lab/new is approved in EdgePolicy mine\n"), approved.output
    stored = cluster.get("EdgePolicy", "mine", "approving")
    assert stored is not None
    assert stored["metadata"]["annotations"]["hanse.dev/approved-trainings"] == "lab/old"
    decided = cluster.hanse("approve", "--decided", "-n", "approving", "-o", "json")
    assert [row["training"] for row in json.loads(decided.stdout)] == ["lab/old", "lab/new"]
    refused = cluster.hanse("approve", "lab/new", "-n", "approving")
    assert (refused.exit_code, refused.stderr) == (
        2,
        "hanse: lab/new does not wait for an approval in namespace approving; these do: lab/other\n",
    )
    cluster.do(lambda api: api.delete("EdgePolicy", "mine", "approving"))


def test_what_an_agent_said_of_an_earlier_invitation_is_past(cluster: Terminal) -> None:
    """The command ignores what agents of earlier invitations reported, also if the same join is repeated."""
    arguments = [*JOIN[:-1], "again", "--apply", "--timeout", "2"]
    cluster.hanse(*arguments)
    template = agent_template("again", cluster)
    mark = template["metadata"]["annotations"]["hanse.dev/invitation"]
    sent_away = {
        "name": "agent", "image": "agent:1", "imageID": "", "ready": False, "restartCount": 3,
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 5m0s"}},
        "lastState": {"terminated": {"exitCode": 3, "message": "the token is unknown\n"}},
    }  # fmt: skip
    cluster.put(
        *(
            {
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": f"of-{name}", "namespace": "again", "labels": template["metadata"]["labels"],
                    "annotations": {"hanse.dev/invitation": of},
                },
                "spec": template["spec"],
                "status": {"containerStatuses": [sent_away]},
            }
            for name, of in (("this-one", mark), ("another", "x"))
        ),
    )  # fmt: skip
    for _ in range(2):
        joined = cluster.hanse(*arguments)
        assert "the token is unknown" not in joined.output
        assert "CrashLoopBackOff" not in joined.output
        assert "the agent is not connected after 2 s; it keeps trying" in joined.stderr
        assert cluster.is_going("Pod", "of-this-one", "again")
        arguments[3] = "hanse_abcdefgh." + "y" * 43
    assert agent_template("again", cluster)["metadata"]["annotations"]["hanse.dev/invitation"] != mark
    delete_edge(cluster, "again")


def agent_template(namespace_: str, cluster: Terminal) -> dict[str, Any]:
    """What the agent's pods are made by."""
    deployment = cluster.get("Deployment", "hanse-agent", namespace_)
    assert deployment is not None
    return dict(deployment["spec"]["template"])


def joined_identity(namespace_: str) -> dict[str, Any]:
    """The Secret of an agent that has joined."""
    return {
        "apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": "hanse-agent-identity", "namespace": namespace_},
        "stringData": {"tls.crt": "its certificate"},
    }  # fmt: skip


async def told_hub(api: client.Client, namespace_: str) -> None:
    """End the agent's pod like a pod with this mark: the hub is notified, and a receipt is left."""
    while True:
        pod = await api.get("Pod", "hanse-agent-x", namespace_)
        if (pod["metadata"].get("annotations") or {}).get("hanse.dev/leaving"):
            break
        await asyncio.sleep(0.05)
    labels = {"app.kubernetes.io/managed-by": "hanse"}
    metadata = {"name": leaving.RECEIPT, "namespace": namespace_, "labels": labels}
    await api.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    await api.delete("Pod", "hanse-agent-x", namespace_, grace_seconds=0)


def test_an_edge_that_leaves_tells_the_hub(cluster: Terminal) -> None:
    """The agent's pod is marked before it ends, its receipt is believed, and an older one is not."""
    of_the_agent = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "agent"}
    stale = {"name": leaving.RECEIPT, "namespace": "departing"}
    cluster.put(
        namespace("departing"),
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "own", "namespace": "departing"}},
        {
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "hanse-agent-x", "namespace": "departing", "labels": of_the_agent},
            "spec": {
                "serviceAccountName": "own",
                "automountServiceAccountToken": False,
                "containers": [{"name": "agent", "image": "agent:1"}],
            },
        },
        {
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": "hanse-agent", "namespace": "departing"},
            "data": {"config.json": json.dumps({"cluster": "geneva"})},
        },
        joined_identity("departing"),
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": stale},
    )  # fmt: skip
    ending = threading.Thread(target=cluster.do, args=(lambda api: told_hub(api, "departing"),))
    ending.start()
    left = cluster.hanse("leave", "-n", "departing")
    ending.join()
    assert left.exit_code == 0, left.output
    assert left.stdout.splitlines()[1] == (
        "the hub knows that geneva left, and its certificates are no longer valid; to return, join with a "
        "token from `hanse token create --cluster geneva`"
    )
    assert cluster.get("ConfigMap", leaving.RECEIPT, "departing") is None


def test_an_agent_that_does_not_end_holds_up_no_one_who_leaves(cluster: Terminal) -> None:
    """Its node may be gone: the wait is bounded, and the sentence says who ends the membership then."""
    cluster.put(
        namespace("stuck"),
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "own", "namespace": "stuck"}},
        {
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": "hanse-agent-y", "namespace": "stuck",
                "labels": {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "agent"},
            },
            "spec": {
                "serviceAccountName": "own",
                "automountServiceAccountToken": False,
                "containers": [{"name": "agent", "image": "agent:1"}],
            },
        },
        joined_identity("stuck"),
    )  # fmt: skip
    left = cluster.hanse("leave", "-n", "stuck", "--timeout", "1")
    assert left.exit_code == 1
    assert left.stderr == (
        "hanse: pods of namespace stuck still run after 1 s; see `kubectl -n stuck get pods`, and run this "
        "again; the hub could not be notified: it lists this cluster as disconnected, and trainings may wait "
        "for it; its administrator can remove it with `hanse clusters expel NAME`\n"
    )
    cluster.do(lambda api: api.delete("Namespace", "stuck"))


def test_an_app_in_a_config_map(cluster: Terminal) -> None:
    """What `hanse app build --config-map` prints is applied as it is, and holds the packed app."""
    app = pathlib.Path(__file__).parents[3] / "simulations/hospitals/app"
    command = ["app", "build", str(app), "--config-map", "hospitals-app", "-n", "watched"]
    printed = testing.CliRunner().invoke(root.app, command)
    assert printed.exit_code == 0, printed.output
    assert testing.CliRunner().invoke(root.app, command).stdout == printed.stdout
    cluster.put(namespace("watched"), yaml.safe_load(printed.stdout))
    stored = cluster.get("ConfigMap", "hospitals-app", "watched")
    assert stored is not None
    assert base64.b64decode(stored["binaryData"]["app.fab"])[:2] == b"PK"
    assert stored["metadata"]["annotations"]["hanse.dev/app-digest"] in printed.stderr


def test_a_training_of_a_simulation_on_a_cluster(cluster: Terminal) -> None:
    """`hanse app manifests` prints what a cluster takes: the app in a ConfigMap, named and pinned."""
    file = pathlib.Path(__file__).parents[3] / "simulations/hospitals/training.yaml"
    printed = testing.CliRunner().invoke(root.app, ["app", "manifests", str(file)])
    assert printed.exit_code == 0, printed.output
    cluster.put(namespace("cardiology"), *filter(None, yaml.safe_load_all(printed.stdout)))
    training = cluster.get("FederatedTraining", "hospitals", "cardiology")
    assert training is not None
    app = training["spec"]["app"]
    assert app["source"] == {"configMap": {"name": "hospitals-app", "key": "app.fab"}}
    stored = cluster.get("ConfigMap", "hospitals-app", "cardiology")
    assert stored is not None
    assert bundles.digest(base64.b64decode(stored["binaryData"]["app.fab"])) == app["digest"]
    assert training["spec"]["clusters"]["minimum"] == 3
    cluster.do(lambda api: api.delete("FederatedTraining", "hospitals", "cardiology"))


def test_the_packed_example_is_one_apply(cluster: Terminal) -> None:
    """In a namespace that is there; a server-side apply goes over a client-side one."""
    file = str(pathlib.Path(__file__).parents[3] / "simulations/hospitals/packed/training.yaml")
    cluster.put(namespace("cardiology"))
    for how in ((), ("--server-side",)):
        applied = kubectl.run("apply", *how, "-f", file, kubeconfig=cluster.kubeconfig)
        assert applied.returncode == 0, applied.stderr
    training = cluster.get("FederatedTraining", "hospitals", "cardiology")
    stored = cluster.get("ConfigMap", "hospitals-app", "cardiology")
    assert training is not None and stored is not None
    packed = base64.b64decode(stored["binaryData"]["app.fab"])
    assert bundles.digest(packed) == training["spec"]["app"]["digest"]


def test_deleting_the_packed_example_deletes_nothing_of_others(cluster: Terminal) -> None:
    """`kubectl delete -f` leaves the namespace, its other trainings, and the claim with all models."""
    file = str(pathlib.Path(__file__).parents[3] / "simulations/hospitals/packed/training.yaml")
    cluster.put(namespace("cardiology"), claim("hanse-models", "cardiology"))
    assert kubectl.run("apply", "--server-side", "-f", file, kubeconfig=cluster.kubeconfig).returncode == 0
    first = cluster.get("FederatedTraining", "hospitals", "cardiology")
    assert first is not None
    second = {"name": "another", "namespace": "cardiology"}
    cluster.put({**{key: first[key] for key in ("apiVersion", "kind", "spec")}, "metadata": second})
    deleted = kubectl.run("delete", "-f", file, kubeconfig=cluster.kubeconfig)
    assert deleted.returncode == 0, deleted.stderr
    assert cluster.is_going("FederatedTraining", "hospitals", "cardiology")
    assert cluster.is_going("ConfigMap", "hospitals-app", "cardiology")
    assert not cluster.is_going("Namespace", "cardiology", "")
    assert not cluster.is_going("FederatedTraining", "another", "cardiology")
    assert not cluster.is_going("PersistentVolumeClaim", "hanse-models", "cardiology")


@pytest.mark.parametrize("side, home", [("hub", "hanse-system"), ("edge", "hanse")])
def test_deleting_an_installation_deletes_nothing_that_others_keep(
    cluster: Terminal, side: str, home: str
) -> None:
    """`kubectl delete -k` removes the programs; declarations, data, models and the CA stay."""
    manifests = pathlib.Path(__file__).parents[3] / "manifests" / side
    for part in ("setup", "lab"):
        applied = kubectl.run(
            "apply", "--server-side", "--force-conflicts", "-k", str(manifests / part),
            kubeconfig=cluster.kubeconfig,
        )  # fmt: skip
        assert applied.returncode == 0, applied.stderr
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hanse-ca", "namespace": home}}
    survivors = [claim("kept", home), secret, policy("kept", home), watched("kept"), namespace(home)]
    cluster.put(namespace("watched"), *survivors)
    deleted = kubectl.run(
        "delete", "--wait=false", "-k", str(manifests / "lab"), kubeconfig=cluster.kubeconfig
    )
    assert deleted.returncode == 0, deleted.stderr
    for manifest in survivors:
        metadata = manifest["metadata"]
        assert not cluster.is_going(manifest["kind"], metadata["name"], metadata.get("namespace", "")), (
            manifest["kind"]
        )
    deployment = "hanse-coordinator" if side == "hub" else "hanse-agent"
    assert cluster.is_going("Deployment", deployment, home)


def test_what_keeps_a_command_from_its_cluster(
    cluster: Terminal, control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path
) -> None:
    """A missing file, an unreachable server or missing permissions each give one sentence and no
    traceback.
    """
    absent = cluster.hanse("clusters", "list", kubeconfig=tmp_path / "absent")
    assert (absent.exit_code, absent.stderr) == (
        2,
        f"hanse: --kubeconfig {tmp_path / 'absent'}: no such file\n",
    )
    away = tmp_path / "away"
    away.write_text(re.sub(r"https://127.0.0.1:\d+", "https://127.0.0.1:1", cluster.kubeconfig.read_text()))
    silent = cluster.hanse("clusters", "list", kubeconfig=away)
    assert silent.exit_code == 2
    assert "the API server at https://127.0.0.1:1 does not answer" in silent.stderr
    assert silent.stderr.count("\n") == 1
    stranger = cluster.hanse("clusters", "list", kubeconfig=control_plane.kubeconfig_for("nobody"))
    assert stranger.exit_code == 2
    assert "ask the cluster's administrator for the role hanse-clusters-view" in stranger.stderr
    unknown_context = cluster.hanse("clusters", "list", "--context", "nowhere")
    assert unknown_context.exit_code == 2 and "nowhere" in unknown_context.stderr


@pytest.fixture(scope="module")
def bare() -> Iterator[Terminal]:
    """An API server without anything of Hanse."""
    plane = controlplane.start(controllers=False, crds=False)
    yield Terminal(plane.kubeconfig)
    plane.stop()


def test_a_cluster_that_knows_nothing_of_hanse(bare: Terminal) -> None:
    """Where the CRDs are missing the sentence says which kind, and how to install the hub."""
    refused = bare.hanse("clusters", "list")
    assert refused.exit_code == 2
    assert refused.stderr == (
        "hanse: this cluster knows no edgeclusters of hanse.dev; choose the hub with --context, or "
        "install one there with `hanse install`\n"
    )
    assert "knows no FederatedTraining" in bare.hanse("watch", "a/b").stderr
    assert "left the federation" not in bare.hanse("leave").stdout
    bare.put(namespace("left-before"))
    assert bare.hanse("leave", "-n", "left-before", "--purge").stdout == (
        "there are no objects of Hanse in namespace left-before\n"
    )


OF_THE_CLUSTER = (
    "customresourcedefinitions,clusterroles,clusterrolebindings,validatingadmissionpolicies,"
    "validatingadmissionpolicybindings"
)


@pytest.mark.promise("Uninstalling leaves what the pages say and nothing else")
def test_what_an_uninstalled_hub_and_edge_leave(bare: Terminal) -> None:
    """The documented steps in their order, on a cluster that was both."""
    hub = str(pathlib.Path(__file__).parents[3] / "manifests" / "hub")

    def run(*arguments: str) -> str:
        done = kubectl.run(*arguments, kubeconfig=bare.kubeconfig)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def of_the_cluster() -> str:
        return run("get", OF_THE_CLUSTER, "-l", "app.kubernetes.io/name=hanse", "-o", "name")

    run("apply", "--server-side", "-k", f"{hub}/setup")
    run("wait", "--timeout=10m", "--for=condition=Established", "crd", "--all")
    run("apply", "--server-side", "-k", f"{hub}/lab")
    resource = {"metadata": {"name": "t", "namespace": "cardiology"}}
    bare.put(namespace("cardiology"), watched("t") | resource)

    async def train(api: client.Client) -> None:
        await cluster_objects.ensure_account(api, "cardiology")
        await cluster_objects.ensure_claim(api, "cardiology", "hanse-models", "1Mi", "")

    bare.do(train)

    every_training = ("federatedtrainings", "--all", "--all-namespaces")
    run("annotate", *every_training, "--overwrite", "hanse.dev/may-delete=true")
    assert "deleted" in run("delete", *every_training)
    run("delete", "-k", f"{hub}/lab")
    setup = ("delete", "--wait=false", "--ignore-not-found", "-k", f"{hub}/setup")
    while (
        refused := kubectl.run(*setup, kubeconfig=bare.kubeconfig)
    ).returncode:  # seconds after the overlay
        assert "first remove the coordinator" in refused.stderr
    run("wait", "--timeout=10m", "--for=delete", "crd", "-l", "app.kubernetes.io/name=hanse")
    assert of_the_cluster() == ""
    ours = ("-A", "-l", "app.kubernetes.io/managed-by=hanse", "-o", "name")
    left = run("get", "pvc,serviceaccounts,cm,secrets", *ours)
    assert left.split() == ["persistentvolumeclaim/hanse-models", "serviceaccount/hanse-aggregator"]

    assert "the agent is not connected" in bare.hanse(*JOIN, "--apply", "--timeout", "1").stderr
    run("apply", "--server-side", "-k", f"{hub}/../edge/keep")  # as with manifests in Git
    assert bare.hanse("leave", "--purge", "--yes", "-n", "learning").exit_code == 0
    run("wait", "--timeout=10m", "--for=delete", "crd", "-l", "app.kubernetes.io/name=hanse")
    assert of_the_cluster() == ""
    everything = "deployments,services,networkpolicies,roles,rolebindings,cm,secrets,pvc"
    assert "hanse" not in run("get", everything, "-n", "learning", "-o", "name")
