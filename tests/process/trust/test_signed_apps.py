"""A signed app between a real hub and real agents, and what the owner's audit log says about it."""

from __future__ import annotations

from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from typer.testing import CliRunner

from federation.apps import signatures
from federation.audit import events, files
from federation.trust import keys
from hanse.cli import root
from tests.fakes import waiting
from tests.process import federations, hubs

pytestmark = [pytest.mark.process, pytest.mark.slow]


@pytest.mark.promise("A client that is no longer allowed ends within seconds")
@pytest.mark.promise("An edge runs a signed app only while its owner holds the signer's key")
async def test_a_signature_keeps_a_client_and_a_removed_key_ends_it(tmp_path: Path) -> None:
    key = keys.generate()
    pem = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "hanse-signing-keys"},
        "data": {"board.pub": pem.decode()},
    }
    keys_file = tmp_path / "scenario" / "edges" / "edge-1" / "keys.yaml"
    log = tmp_path / "edge-1-state" / "gate" / "audit"

    def decisions() -> list[events.Event]:
        entries = map(events.from_line, files.lines(files.segments(log)))
        return [entry.event for entry in entries if entry and entry.event.kind in ("Allowed", "Refused")]

    async with hubs.federation(tmp_path, 4, ("edge-1.train-2",)) as running:
        client = await running.at_work()
        training = await running.coordinator.store.get(*hubs.KEY)
        training["spec"]["signatures"] = [signatures.sign(training["status"]["app"]["digest"], key, 0)]
        await running.coordinator.store.apply(training)
        federations.write_yaml(keys_file, config_map)
        # The second rule keeps the client running until the signature has arrived.
        signed = federations.allow_all() | {"name": "a-signed", "apps": {"signedBy": ["board"]}}
        federations.write_yaml(tmp_path / "both.yaml", federations.policy([signed, federations.allow_all()]))
        (tmp_path / "both.yaml").replace(keys_file.with_name("policy.yaml"))
        await waiting.until_async(lambda: decisions()[-1].rule == "a-signed")
        running.rule("edge-1", **signed | {"name": "only-signed"})
        await waiting.until_async(lambda: decisions()[-1].rule == "only-signed")
        assert client.exists()
        keys_file.unlink()
        await running.ended(client)
        status = await running.until(lambda status: status["clusters"][0]["state"] == "Refused")
        edge = await running.coordinator.store.get("EdgeCluster", "edge-1")
    assert "has no such public key" in status["clusters"][0]["message"]
    assert "with a signed app may send anything" in edge["status"]["datasets"][0]["rules"][0]
    assert [event.kind for event in decisions()] == ["Allowed", "Allowed", "Allowed", "Refused"]
    assert decisions()[2].details["signatures"] == "Signed with the key board"
    assert CliRunner().invoke(root.app, ["audit", "verify", str(log)]).exit_code == 0
