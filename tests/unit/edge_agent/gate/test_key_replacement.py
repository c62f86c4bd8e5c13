"""An owner replaces the gate's keys, and the audit log stays verifiable across the change."""

from __future__ import annotations

import errno
import json
import pathlib

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.audit import handovers, writer
from edge_agent.gate import config, gate_key, key_replacement, routes
from federation.api.owner_rules import release
from federation.audit import events, files
from federation.policy import members
from tests.fakes import system_calls, terminal

SENT = events.Event(events.Kind.SENT, training="cardiology/hospitals")


@pytest.fixture
def gate(tmp_path: pathlib.Path) -> config.GateConfig:
    return config.GateConfig(
        cluster="zurich", routes_directory=tmp_path / "routes", state_directory=tmp_path / "state"
    )


def log_of(gate: config.GateConfig) -> writer.AuditLog:
    return writer.AuditLog(gate.state_directory, gate.cluster)


def public_key(gate: config.GateConfig) -> str:
    return (gate.state_directory / files.DIRECTORY / files.PUBLIC_KEY).read_text()


def findings(log: pathlib.Path, key_pem: str) -> list[str]:
    key = log.with_name("auditor.pub")
    key.write_text(key_pem)
    result = terminal.hanse("audit", "verify", log, "--key", key, "-o", "json")
    return [finding["message"] for finding in json.loads(result.stdout)["logs"][0]["findings"]]


@pytest.mark.promise("The audit log stays verifiable when its key is replaced")
def test_each_key_verifies_the_whole_log(gate: config.GateConfig) -> None:
    running = log_of(gate)
    running.append(SENT)
    audit_keys, mask_keys = [public_key(gate)], [gate_key.fingerprint(gate.state_directory)]
    for _ in range(2):
        replaced = key_replacement.replace(gate, ("audit", "masks"))
        running.append(SENT)
        assert replaced == {
            "publicKey": public_key(gate),
            "gateKey": gate_key.fingerprint(gate.state_directory),
        }
        audit_keys.append(replaced["publicKey"])
        mask_keys.append(replaced["gateKey"])
    assert len(set(audit_keys)) == len(set(mask_keys)) == 3
    assert [findings(gate.state_directory, key) for key in audit_keys] == [[], [], []]


@pytest.mark.parametrize("forgery", ["an earlier line", "a later line", "another handover"])
def test_the_new_key_shows_what_a_thief_of_the_old_one_has_written(
    gate: config.GateConfig, tmp_path: pathlib.Path, forgery: str
) -> None:
    log_of(gate).append(SENT)
    stolen = ed25519.Ed25519PrivateKey.from_private_bytes((gate.state_directory / "audit.key").read_bytes())
    new_key = log_of(gate).replace_key()
    lines = list(files.lines(files.segments(gate.state_directory / files.DIRECTORY)))
    first, handover = filter(None, map(events.from_line, lines))
    if forgery == "an earlier line":
        lines[0], position = events.to_line(SENT, "zurich", 1, events.Position(), stolen)
        lines[1], _ = events.to_line(handover.event, "zurich", 2, position, stolen)
    elif forgery == "a later line":
        lines.append(events.to_line(SENT, "zurich", 3, handover.position, stolen)[0])
    else:
        own = handovers.event(
            stolen.public_key(), ed25519.Ed25519PrivateKey.generate(), first.position.fingerprint
        )
        lines[1], _ = events.to_line(own, "zurich", 2, first.position, stolen)
    (tmp_path / "forged.jsonl").write_bytes(b"".join(lines))
    assert "is not signed with the edge's key" in findings(tmp_path / "forged.jsonl", new_key)[0]


@pytest.mark.parametrize(("failing_file", "is_replaced"), [("state", False), (".jsonl", True)])
def test_the_next_writer_settles_an_interrupted_replacement(
    gate: config.GateConfig, monkeypatch: pytest.MonkeyPatch, failing_file: str, is_replaced: bool
) -> None:
    running = log_of(gate)
    running.append(SENT)
    old_key, next_key = public_key(gate), gate.state_directory / files.NEXT_KEY
    with monkeypatch.context() as patch, pytest.raises(writer.AuditError):  # noqa: PT012
        system_calls.fail(
            patch, "open", errno.ENOSPC, lambda path, *_: failing_file in str(path) and next_key.exists()
        )
        log_of(gate).replace_key()
    running.append(SENT)
    log_of(gate).append(SENT)
    assert (public_key(gate) != old_key, next_key.exists()) == (is_replaced, False)
    assert findings(gate.state_directory, old_key) == findings(gate.state_directory, public_key(gate)) == []


def test_the_key_for_masks_stays_while_a_training_knows_it(gate: config.GateConfig) -> None:
    before = gate_key.fingerprint(gate.state_directory)
    route = routes.Route(
        name="client-a",
        namespace="cardiology",
        training="hospitals",
        uid="u",
        dataset="heart",
        rule="masks",
        aggregator_address="hub.example:443",
        aggregator_server_name="aggregator",
        credential_directory=gate.routes_directory,
        masks=members.Masks(),
        release=release.Release(),
    )
    routes.RouteDirectory(gate.routes_directory).publish(route)
    assert "cardiology/hospitals" in key_replacement.replace(gate, ("audit", "masks"))["refused"]
    assert key_replacement.replace(gate, ("audit",)).keys() == {"publicKey"}
    assert gate_key.fingerprint(gate.state_directory) == before
