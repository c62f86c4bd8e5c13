"""`hanse.Edge` with files in place of a cluster."""

import functools
import json

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

import hanse
from edge_agent.audit import writer
from federation.audit import events, files
from hanse.common.installed import bundled
from tests.fakes import resources

HOSPITALS = bundled.SIMULATIONS / "hospitals"


def test_a_policy_is_tested_with_a_training():
    edge, zurich = hanse.Edge(), HOSPITALS / "edges" / "zurich"
    result = edge.test_policy(HOSPITALS, policies=[zurich])
    assert (result["decision"], result["training"]) == ("Waiting", "cardiology/hospitals")
    assert result["leaves"]
    refused = edge.test_policy(HOSPITALS, policies=[zurich], settings={"spec.dataset": "other"})
    assert refused["decision"] == "Refused"


def test_an_audit_log_is_read_and_verified(tmp_path):
    for kind, training in (
        (events.Kind.SENT, "lab/a"),
        (events.Kind.STOPPED, "lab/a"),
        (events.Kind.SENT, "lab/b"),
    ):
        writer.AuditLog(tmp_path, "zurich").append(events.Event(kind, training))
    edge = hanse.Edge()

    assert len(edge.audit(tmp_path)) == 3
    assert edge.audit(tmp_path, training="a", event="stopped") == edge.audit(tmp_path)[1:2]
    with pytest.raises(hanse.Refused, match="there is no event lost; there are"):
        edge.audit(tmp_path, event="lost")
    (intact,) = edge.verify_audit(tmp_path)
    assert (intact["lastLine"], intact["findings"]) == (3, [])

    (segment,) = files.segments(tmp_path / files.DIRECTORY)
    segment.write_bytes(segment.read_bytes().replace(b"lab/b", b"lab/c"))
    assert edge.verify_audit(tmp_path, head=intact["head"])[0]["findings"]


def write_log(directory, count: int) -> str:
    """Append lines to a log, and return its head."""
    for _ in range(count):
        writer.AuditLog(directory, "zurich").append(events.Event(events.Kind.SENT, "lab/a"))
    return hanse.Edge().verify_audit(directory)[0]["head"]


def test_lines_are_selected_by_their_number_and_age(tmp_path):
    write_log(tmp_path, 3)
    edge = hanse.Edge()
    assert [line["metadata"]["sequence"] for line in edge.audit(tmp_path, after=2)] == [3]
    assert len(edge.audit(tmp_path, since="24h")) == 3
    with pytest.raises(hanse.Refused):
        edge.audit(tmp_path, since="yesterday")


def test_a_log_is_checked_against_the_given_key_and_predecessor(tmp_path):
    log, report, edge = tmp_path / "log", tmp_path / "report.html", hanse.Edge()
    write_log(log, 2)
    foreign_head = write_log(tmp_path / "other", 1)
    foreign_key = tmp_path / "other.pem"
    public_key = ed25519.Ed25519PrivateKey.generate().public_key()
    foreign_key.write_bytes(
        public_key.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    )
    assert edge.audit_report(report, log)
    assert "lab/a" in report.read_text()
    assert edge.verify_audit(log, key=foreign_key)[0]["findings"]
    assert not edge.audit_report(tmp_path / "foreign.html", log, key=foreign_key)
    for check in (edge.verify_audit, functools.partial(edge.audit_report, report)):
        with pytest.raises(hanse.Refused, match="not the piece after line 1"):
            check(log, after=foreign_head)
    with pytest.raises(hanse.Refused, match="yesterday"):
        edge.audit_report(report, log, since="yesterday")


def test_a_policy_is_tested_with_the_given_hub_examples_and_signatures(tmp_path):
    def decide(rule: dict, **arguments) -> str:
        policy = resources.resource(
            "EdgePolicy", "owner", "hanse", {"rules": [{"name": "rule", "approval": "Automatic", **rule}]}
        )
        (tmp_path / "policy.yaml").write_text(json.dumps(policy))
        files = [tmp_path / "policy.yaml", HOSPITALS / "edges/zurich/dataset.yaml"]
        return hanse.Edge().test_policy(HOSPITALS, policies=files, **arguments)["decision"]

    for_one_hub = {"trainings": [{"hub": "research"}]}
    assert [decide(for_one_hub, hub=name) for name in ("research", "other")] == ["Allowed", "Refused"]
    with_a_minimum = {"release": {"arrays": ["*"], "minimumExamples": 50}}
    assert [decide(with_a_minimum, examples=count) for count in (50, 49)] == ["Allowed", "Refused"]
    with pytest.raises(hanse.Refused, match=r"absent\.sigstore\.json"):
        decide({}, signatures=[tmp_path / "absent.sigstore.json"])
