"""All that the owner's rule demands reaches the gate, and a client has a route only while it may run."""

import dataclasses
import hashlib
import itertools
import pathlib

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import gate_access
from edge_agent.gate import holds, local_certificates, routes
from edge_agent.gate.filtering import approval_counts
from edge_agent.policy import decision
from edge_agent.policy.privacy import budget
from federation.api.owner_rules import statements
from federation.api.owner_rules.release import Release
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.policy import aggregators, members
from federation.runtime import interface
from federation.trust import directory
from federation.wire.messages import assignments
from tests.fakes import power, system_calls

DIGEST = f"sha256:{'5c' * 32}"
ASSIGNMENT = assignments.Assignment(
    "u",
    "lab",
    "study",
    "rows",
    DIGEST,
    None,
    "hub:443",
    "study.lab",
    '{"lr": 1}',
    strategy="FedAvg",
    rounds=3,
)
NAME = client_workloads.make_name("u", "study")
OFFER = offers.Offer("rows", examples=40)
PLAIN = decision.Allowed("rule", policy="owner")
PROTECTIONS = {
    "egress_bytes_per_day": 1000,
    "egress_rule": ("other", "strict"),
    "higher_limits": (("owner", "rule", 2000),),
    "release": Release(arrays=("weights",)),
    "approved_replies": 16,
    "approval": "a" * 64,
    "allowance": 160,
    "sharing": statements.Sharing(
        project="lab/study", model=statements.SharedModel(training="study", maximum_bytes=9), run_config="{}"
    ),
    "masks": members.Masks(),
    "attestation": aggregators.demand_of({}, 0),
    "privacy": budget.PrivateTraining.model_construct(),
    "data_revision": 2,
}
NOT_FOR_THE_GATE = {
    *("limits", "other_rules", "queue", "signed_by", "verdict", "is_approved_by_name", "trusts_trainer"),
    *("hub_wheels", "setup", "maximum_replicas", "tls_secret", "idle_rule", "idle_obstacle"),
    *("idle_limit_seconds", "is_simulated", "is_unchecked", "approval_policy", "remaining_replies"),
}


@pytest.fixture
def gate(tmp_path: pathlib.Path) -> gate_access.GateAccess:
    return gate_access.GateAccess(tmp_path / "routes", tmp_path / "state", tmp_path / "authority")


def route(gate: gate_access.GateAccess, allowed: decision.Allowed = PLAIN, **changes: object) -> routes.Route:
    return gate.build_route("hub", dataclasses.replace(ASSIGNMENT, **changes), allowed, OFFER)


def published(gate: gate_access.GateAccess) -> dict[str, routes.Route]:
    return routes.RouteDirectory(gate.routes_directory).read()


@pytest.mark.promise("Each protection of an owner's rule reaches the gate")
def test_each_protection_reaches_the_gate(gate: gate_access.GateAccess) -> None:
    fields = {field.name for field in dataclasses.fields(decision.Allowed)}
    fields -= {"allows_output", "idle_seconds"}
    assert route(gate, dataclasses.replace(PLAIN, idle_seconds=5)).idles and not route(gate).idles
    assert route(gate, dataclasses.replace(PLAIN, allows_output=True)).sends_output
    assert fields == {"rule", "policy", *PROTECTIONS, *NOT_FOR_THE_GATE}, "does the gate need the new field?"
    strict = route(gate, dataclasses.replace(PLAIN, **PROTECTIONS))
    assert {name: getattr(strict, name) for name in PROTECTIONS} == PROTECTIONS
    assert (strict.examples, strict.run_config, strict.strategy) == (40, '{"lr": 1}', "FedAvg")
    for protection in ("masks", "attestation"):
        allowed = dataclasses.replace(PLAIN, **{name: PROTECTIONS[name] for name in ("release", protection)})
        assert route(gate, allowed).run_config == '{"lr": 1}'


def test_a_route_names_its_training_and_its_rule(gate: gate_access.GateAccess) -> None:
    assert route(gate).model_dump(exclude_none=True) == {
        **{"name": NAME, "hub": "hub", "namespace": "lab", "training": "study", "uid": "u", "rounds": 3},
        **{"dataset": "rows", "app_digest": DIGEST, "policy": "owner", "rule": "rule", "higher_limits": ()},
        **{"aggregator_address": "hub:443", "aggregator_server_name": "study.lab"},
        "credential_directory": gate.routes_directory / NAME / "credentials",
    }
    evaluation = route(gate, evaluates=assignments.EvaluatedModel("risk", "study", "1"))
    assert evaluation.only_message_type == "evaluate"


def test_only_the_given_routes_are_open(gate: gate_access.GateAccess) -> None:
    first, second = route(gate), route(gate, uid="other")
    gate.publish([first, second, route(gate, uid="waiting", aggregator_address="")])
    assert published(gate) == {first.name: first, second.name: second}
    stricter = route(gate, dataclasses.replace(PLAIN, egress_bytes_per_day=1))
    gate.publish([stricter.model_copy(update={"aggregator_address": "", "aggregator_server_name": ""})])
    assert published(gate) == {NAME: stricter}, "a restarted hub does not know the address at first"
    gate.publish([moved := route(gate, aggregator_address="hub:444")])
    assert published(gate) == {NAME: moved}


def test_a_laxer_route_is_closed_even_if_the_next_cannot_be_written(gate: gate_access.GateAccess) -> None:
    gate.publish([route(gate)])
    (gate.routes_directory / (blocked := route(gate, uid="other")).name).symlink_to("nowhere")
    with pytest.raises(OSError, match=blocked.name):
        gate.publish([blocked, route(gate, dataclasses.replace(PLAIN, egress_bytes_per_day=1))])
    assert published(gate) == {}


def test_a_pass_is_for_one_copy_app_data_set_and_revision(gate: gate_access.GateAccess) -> None:
    def read_pass(*copy: int) -> local_certificates.Pass:
        return local_certificates.read(gate.issue_pass(ASSIGNMENT, *copy).chain_pem)

    assert read_pass() == local_certificates.Pass(NAME, 0, local_certificates.compute_purpose("rows", DIGEST))
    for content in ("before", "after"):
        gate.revisions.follow(ASSIGNMENT, dataclasses.replace(OFFER, content=content))
    assert read_pass(2) == local_certificates.Pass(
        NAME, 2, local_certificates.compute_purpose("rows", DIGEST, 1)
    )
    gate.certify_gate()
    assert (
        directory.read(gate.routes_directory / "server").bundle_pem == gate.issue_pass(ASSIGNMENT).bundle_pem
    )


def test_each_change_of_the_data_is_a_revision_also_across_restarts(tmp_path: pathlib.Path) -> None:
    offer, changes = (
        OFFER,
        [{}, {"reload": "now"}, {"content": "1"}, {"files": {"a": b"1"}}, {"files": {"a": b"2"}}],
    )
    changes += [{"directory": pathlib.Path(name)} for name in "ab"]
    changes += [{"mount": interface.Mount(pathlib.PurePosixPath("/data"), {"claim": name})} for name in "ab"]
    for number, change in enumerate(changes):
        offer = dataclasses.replace(offer, **change)
        for examples in (40, 41):
            revisions = gate_access.GateAccess(tmp_path, tmp_path / "state", tmp_path).revisions
            assert (
                revisions.follow(ASSIGNMENT, dataclasses.replace(offer, examples=examples)).number == number
            )


def test_the_same_data_applied_again_are_no_revision(gate: gate_access.GateAccess) -> None:
    def follow(**fields: object) -> tuple[int, str]:
        revision = gate.revisions.follow(ASSIGNMENT, offers.Offer("heart", **fields))
        return revision.number, revision.digest

    first = follow(reload="monday", content="1", checksum="a")
    assert follow() == first, "its annotation is gone, and the agent has not seen its volume yet"
    assert follow(reload="monday", content="1") == first
    assert follow(content="2", checksum="a", directory=pathlib.Path("fetched again")) == first
    assert follow(directory=pathlib.Path("fetched again")) == first
    second = follow(content="3")
    assert second[0] == 1 and len({first[1], second[1], ""}) == 3
    assert follow() == follow(content="3", checksum="c") == second
    assert follow(content="3", checksum="d")[0] == 2


@pytest.mark.parametrize(("content", "number"), [("1", 4), ("2", 5)])
def test_a_revision_of_0_7_0_continues(gate: gate_access.GateAccess, content: str, number: int) -> None:
    digest = hashlib.sha256(b'["", "1", null, "None"]').hexdigest()[:32]
    (state := routes.locate_state(gate.state_directory, NAME)).mkdir(parents=True)
    (state / "data-revision.json").write_text(f'{{"number": 4, "digest": "{digest}"}}')
    assert (
        gate.revisions.follow(ASSIGNMENT, offers.Offer("heart", content=content, checksum="a")).number
        == number
    )


def test_a_revision_that_cannot_be_stored_counts_all_the_same(gate: gate_access.GateAccess) -> None:
    gate.state_directory.touch()
    offered = [dataclasses.replace(OFFER, reload=time) for time in "112"]
    assert [gate.revisions.follow(ASSIGNMENT, offer).number for offer in offered] == [0, 0, 1]


def test_the_gate_and_the_agent_tell_each_other_about_a_client(gate: gate_access.GateAccess) -> None:
    gate.mark_failure(NAME, True)  # the gate has not begun
    mark = routes.locate_failure_mark(gate.state_directory, NAME)
    mark.parent.mkdir(parents=True)
    for has_failed in (False, True, True, False):
        gate.mark_failure(NAME, has_failed)
        assert mark.exists() == has_failed
    gate.publish([route(gate)])
    holds.HoldFile(gate.routes_directory, route(gate)).show(
        hold := holds.Hold(ClusterReason.STORAGE_FULL, "no room")
    )
    assert gate.read_hold(route(gate)) == hold


def test_only_the_files_of_unwanted_clients_are_removed(gate: gate_access.GateAccess) -> None:
    def list_files() -> set[str]:
        return {
            f"{path.parent.name}/{path.name}" for path in gate.routes_directory.parent.glob("**/client-*/*")
        }

    kept, unrouted = (dataclasses.replace(ASSIGNMENT, uid=uid) for uid in ("kept", "unrouted"))
    gate.certify_gate()
    gate.publish([route(gate), wanted := route(gate, uid="kept"), route(gate, uid="without state")])
    for assignment, reload in itertools.product((ASSIGNMENT, kept, unrouted), "12"):
        gate.revisions.follow(assignment, dataclasses.replace(OFFER, reload=reload))
    for opened in (wanted, route(gate)):
        opened.credential_directory.mkdir()
    gate.prune(lambda name: name == wanted.name)
    assert list_files() == {
        f"{wanted.name}/{name}" for name in ("route.json", "credentials", "data-revision.json")
    }
    assert (gate.revisions.read_number(NAME), gate.revisions.read_number(wanted.name)) == (0, 1)
    gate.remove_credentials()
    assert list_files() == {f"{wanted.name}/{name}" for name in ("route.json", "data-revision.json")}
    assert (gate.routes_directory / "server").exists()


def test_an_approval_counts_on_and_is_never_reset(tmp_path: pathlib.Path) -> None:
    asked = [("a", 1), ("a", 1), ("b", 1), ("a", 7), ("a", 1)]
    assert [approval_counts.count_message(tmp_path, *message) for message in asked] == [1, 2, 1, 7, 8]
    (tmp_path / "approvals" / "a").write_text("")
    with pytest.raises(OSError, match="damaged"):
        approval_counts.count_message(tmp_path, "a", 1)


def test_a_power_failure_gives_an_approval_no_message_back(tmp_path: pathlib.Path, monkeypatch) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    disk.acknowledge(approval_counts.count_message(disk.root, "a", 5))
    monkeypatch.undo()
    images = {image for image, acknowledged in disk.images if acknowledged}
    assert {approval_counts.count_message(image, "a", 1) for image in images} == {6}


def test_an_unchanged_route_is_not_closed_for_a_moment(gate: gate_access.GateAccess, monkeypatch) -> None:
    """The gate would cut its client off."""
    gate.publish([route(gate)])
    removed = []
    system_calls.before(monkeypatch, "unlink", removed.append)
    gate.publish([route(gate)])
    assert not removed


def test_the_data_that_0_7_0_has_recorded_have_not_changed(gate: gate_access.GateAccess) -> None:
    state = routes.locate_state(gate.state_directory, NAME)
    state.mkdir(parents=True)
    (state / "data-revision.json").write_text('{"number": 2, "digest": "ec1d082904449682645fc857a7a3dadc"}')
    source = {"persistentVolumeClaim": {"readOnly": True, "claimName": "rows"}}
    offer = offers.Offer("rows", mount=interface.Mount(pathlib.PurePosixPath("/data"), source))
    assert gate.revisions.follow(ASSIGNMENT, offer).number == 2
