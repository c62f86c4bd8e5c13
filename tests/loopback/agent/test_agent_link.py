"""The edge agent against a hub that behaves: real gRPC, real mutual TLS, both ends in one test."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import pathlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from coordinator.access import authorisation
from edge_agent.agent import app, client_runner, credentials, hub_link
from edge_agent.agent.platforms import process_backend
from edge_agent.client import config as client_config
from edge_agent.gate import holds, local_certificates, routes
from federation.api.statuses import reasons
from federation.runtime import interface, processes
from federation.system import durable
from federation.trust import certificates
from federation.trust import credentials as trust
from federation.trust import identity as identities
from federation.wire import denials, hanse_pb2
from tests.fakes import agent_link
from tests.fakes import certificates as fakes
from tests.fakes.agent_link import (
    CLUSTER,
    SCHEMA_DIGEST,
    AgentsHub,
    RunningAgent,
)

hub = agent_link.hub


@pytest.fixture
def edge(hub: tuple[AgentsHub, str], tmp_path: pathlib.Path) -> RunningAgent:
    """Give an edge with a dataset and a policy, whose agent does not run yet."""
    return RunningAgent(tmp_path, *hub)


@contextlib.asynccontextmanager
async def working(edge: RunningAgent) -> AsyncIterator[asyncio.Task[None]]:
    """Run the edge while the block runs."""
    task = asyncio.create_task(edge.run())
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def check_files(config: dict) -> None:
    assert pathlib.Path(config["node_config"]["data-path"]).read_text() == "1,2,3"
    assert (pathlib.Path(config["app_directory"]) / "client.py").is_file()


@pytest.mark.promise("Private keys never leave the machine that made them")
async def test_from_joining_to_a_running_client_and_back(edge: RunningAgent) -> None:
    """Offer, decide, prepare, start; a new policy ends the client; a withdrawn training leaves nothing."""
    async with working(edge):
        offered = await edge.hub.hear("datasets")
        assert [(dataset.name, dataset.examples, dataset.schema_digest) for dataset in offered.datasets] == [
            ("heart-disease", 294, SCHEMA_DIGEST)
        ]
        edge.hub.want(edge.hub.assignment())
        workload = await edge.runtime.started.get()
        await edge.hub.hear_state("RUNNING")
        config = json.loads(workload.files["config.json"])
        assert config["run_config"] == {"lr": 0.5}
        assert config["node_config"]["fold"] == 3
        check_files(config)
        published = routes.RouteDirectory(edge.paths.routes)
        route = published.read()[workload.name]
        purpose = local_certificates.compute_purpose(route.dataset, route.app_digest)
        assert local_certificates.read(workload.files["tls.crt"]) == local_certificates.Pass(
            route.name, 0, purpose
        )
        chain = trust.CredentialDirectory(route.credential_directory).read().chain_pem
        assert certificates.summarise(chain).identity == identities.ClientIdentity(
            fakes.TRUST_DOMAIN, "budapest", "cardiology", "hospitals", "heart-disease"
        )
        edge.allow("Deny")
        refused = await edge.hub.hear_state("REFUSED")
        assert not published.read()
        assert refused.reason == "PolicyDenied"
        assert (
            refused.message
            == 'Rule "cardiology-only" on budapest denies everything. Ask the edge\'s owner to change it'
        )
        edge.allow("Allow")
        await edge.hub.hear_state("RUNNING")
        edge.hub.want()
        await edge.hub.hear_state("STOPPED")
        assert edge.runtime.running == {}


async def test_a_client_is_stopped_until_the_hold_of_its_gate_ends(edge: RunningAgent) -> None:
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        await edge.hub.hear_state("RUNNING")
        (route,) = routes.RouteDirectory(edge.paths.routes).read().values()
        midnight = edge.now + dt.timedelta(minutes=1)
        hold = holds.Hold(reasons.ClusterReason.LIMIT_EXCEEDED, "wait", stops_client=True, until=midnight)
        holds.HoldFile(edge.paths.routes, route).show(hold)
        assert (await edge.hub.hear_state("WAITING")).reason == "LimitExceeded"
        edge.now = midnight
        await edge.hub.hear_state("RUNNING")
        assert edge.runtime.started.qsize() == 2


async def test_a_policy_that_has_just_changed_holds(edge: RunningAgent) -> None:
    """No assignment is decided with the previous policy: nothing is prepared, and the hub does not count on
    the edge.
    """
    async with working(edge):
        await edge.hub.hear("datasets")
        edge.allow("Deny")
        edge.hub.want(edge.hub.assignment())
        first = await edge.hub.hear("assignment")
        assert hanse_pb2.AssignmentState.Name(first.state) == "ASSIGNMENT_STATE_REFUSED"


@pytest.mark.slow
async def test_an_edge_offers_no_more_data_sets_than_a_hub_lists(edge: RunningAgent) -> None:
    """The first ones by name."""
    template = (
        "---\napiVersion: hanse.dev/v1alpha1\nkind: EdgeDataset\nmetadata: {{name: more-{0}}}\n"
        "spec: {{name: more-{0}, volume: {{configMap: {{name: heart-rows}}}}}}\n"
    )
    (edge.declared / "more.yaml").write_text("".join(template.format(number) for number in range(100, 400)))
    async with working(edge):
        offered = await edge.hub.hear("datasets")
        names = [dataset.name for dataset in offered.datasets]
        assert names == ["heart-disease", *(f"more-{number}" for number in range(100, 355))]


@pytest.mark.slow
async def test_an_edge_with_long_labels_offers_what_a_hub_can_list(edge: RunningAgent) -> None:
    """A message that no hub takes would end each session."""
    labels = json.dumps({f"{number:02}{'x' * 200}.org/k": "v" * 63 for number in range(64)})
    template = (
        "---\napiVersion: hanse.dev/v1alpha1\nkind: EdgeDataset\nmetadata: {{name: more-{0}}}\n"
        "spec: {{name: more-{0}, labels: {1}, volume: {{configMap: {{name: heart-rows}}}}}}\n"
    )
    (edge.declared / "more.yaml").write_text(
        "".join(template.format(number, labels) for number in range(100, 150))
    )
    async with working(edge):
        datasets = await edge.hub.hear("datasets")
        assert [dataset.name for dataset in datasets.datasets[:2]] == ["heart-disease", "more-100"]
        assert 10 < len(datasets.datasets) < 50
        assert datasets.ByteSize() < 2**20


async def test_the_key_of_what_a_client_keeps_goes_with_its_assignment(edge: RunningAgent) -> None:
    """It is the same each time the client starts. A training that is created again gets another one."""
    async with working(edge):
        keys = []
        for _ in range(2):
            edge.allow("Allow")
            edge.hub.want(edge.hub.assignment())
            workload = await edge.runtime.started.get()
            processes.make_private_directory(pathlib.Path(workload.directory))
            for name, content in workload.files.items():  # as the runtime of processes does
                processes.write_private_file(pathlib.Path(workload.directory) / name, content)
            keys.append(workload.files["state.key"])
            edge.allow("Deny")
            await edge.hub.hear_state("REFUSED")
        assert keys[0] == keys[1]
        assert len(keys[0]) == 32
        edge.hub.want()
        await edge.hub.hear_state("STOPPED")
        edge.allow("Allow")
        edge.hub.want(edge.hub.assignment())
        workload = await edge.runtime.started.get()
        assert workload.files["state.key"] != keys[0]


async def test_what_a_client_keeps_stays_while_its_training_rests(edge: RunningAgent) -> None:
    """The next client gets the same directory and key. They are deleted when the assignment ends."""
    resting = edge.hub.assignment(resting=True)
    resting.aggregator_address = resting.aggregator_server_name = ""
    async with working(edge):
        keys = []
        for _ in range(2):
            edge.hub.want(edge.hub.assignment())
            workload = await edge.runtime.started.get()
            processes.make_private_directory(pathlib.Path(workload.directory))
            for name, content in workload.files.items():  # as the runtime of processes does
                processes.write_private_file(pathlib.Path(workload.directory) / name, content)
            keys.append(workload.files["state.key"])
            edge.hub.want(resting)
            await edge.hub.hear_state("PREPARING", "until the training resumes")
            assert not edge.runtime.running
        assert keys[0] == keys[1]
        left = pathlib.Path(workload.directory)
        await edge.hub.want_nothing_until(lambda: not left.exists())
    processes.make_private_directory(left)
    processes.write_private_file(left / "state.key", keys[0])
    async with working(edge):
        await edge.hub.want_nothing_until(lambda: not left.exists())


async def test_a_client_is_started_when_what_runs_it_answers_again(
    edge: RunningAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The hub receives no failure, because an unreachable API server is not the client's fault."""
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.01)
    edge.runtime.refuse(interface.RuntimeUnavailable("not started yet: no answer"), times=8)
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        reported = await edge.hub.hear_until_running()
        assert {report.reason for report in reported} == {""}
        assert edge.runtime.started.qsize() == 1


async def test_a_client_that_a_quota_refuses_is_started_when_there_is_room(
    edge: RunningAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No rejection by the edge counts as a restart, and the hub gets the reason for the delay."""
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.01)
    monkeypatch.setattr(client_runner, "REPORT_AFTER_SECONDS", 0.0)
    edge.runtime.refuse(
        interface.WorkloadNotStarted("client", "create Secret: forbidden: exceeded quota: secrets"), times=8
    )
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        report = await edge.hub.hear_state("WAITING", "exceeded quota")
        assert report.reason == reasons.ClusterReason.NOT_ADMITTED
        await edge.hub.hear_until_running()


async def test_a_client_that_waits_for_quota_is_reported_with_that_reason(edge: RunningAgent) -> None:
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        name = (await edge.runtime.started.get()).name
        edge.runtime.happened.put_nowait(
            interface.Waiting(name, interface.WAITING_FOR_QUOTA, "It waits for quota.")
        )
        report = await edge.hub.hear_state("WAITING", "waits for quota")
        assert report.reason == reasons.ClusterReason.WAITING_FOR_QUOTA


async def test_a_client_that_is_impossible_fails(edge: RunningAgent) -> None:
    """It would always be rejected, so its slot becomes free for another cluster, and the reason
    is reported.
    """
    edge.runtime.refuse(
        interface.WorkloadImpossible("client", "requests: must be at most the cpu limit"), times=1
    )
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        await edge.hub.hear_state("FAILED", "cpu limit")


async def test_a_client_is_started_again_with_an_app_that_had_made_room(edge: RunningAgent) -> None:
    """An agent keeps the apps that were used last, and a client may run for longer than that."""
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        workload = await edge.runtime.started.get()
        await edge.hub.hear_until_running()
        processes.remove_tree(edge.paths.bundles)
        edge.runtime.happened.put_nowait(interface.Exited(workload.name, None, "SIGKILL", disrupted=True))
        workload = await edge.runtime.started.get()
        check_files(json.loads(workload.files["config.json"]))


async def test_a_start_that_nobody_answers_is_told_and_given_up_when_nobody_wants_it(
    edge: RunningAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a while the hub gets the reason for the delay. If the assignment is withdrawn, the start is given
    up.
    """
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.01)
    monkeypatch.setattr(client_runner, "REPORT_AFTER_SECONDS", 0.1)

    async def never(workload: interface.Workload) -> None:
        raise interface.RuntimeUnavailable(
            f"workload {workload.name}: not started yet: a webhook does not answer"
        )

    edge.runtime.start = never  # type: ignore[method-assign]
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        report = await edge.hub.hear_state("WAITING", "a webhook does not answer")
        assert report.reason == reasons.ClusterReason.NOT_ADMITTED
        edge.hub.want()
        await edge.hub.hear_state("STOPPED")


async def test_a_client_whose_aggregator_has_no_address_for_now_is_started_later(
    edge: RunningAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An unreachable name server does not count as a restart. The hub gets the message, and later that the
    client runs.
    """
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.01)
    monkeypatch.setattr(client_runner, "REPORT_AFTER_SECONDS", 0.1)
    answers = asyncio.Event()

    class ResolvingBackend(process_backend.ProcessBackend):
        """Needs a name server, as the backend for Kubernetes does."""

        async def workload(self, *arguments: Any) -> interface.Workload:
            if not answers.is_set():
                raise interface.NameNotResolved("the aggregator's address hub.example:443 cannot be found")
            return await super().workload(*arguments)

    edge.backend_type = ResolvingBackend
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        report = await edge.hub.hear_state("WAITING", "hub.example:443 cannot be found")
        assert report.reason == reasons.ClusterReason.NETWORK_NOT_READY
        assert report.reason in reasons.CLIENT_HELD
        answers.set()
        assert [report.reason for report in await edge.hub.hear_until_running()] == [""]
        assert edge.runtime.started.qsize() == 1


@pytest.mark.parametrize("put_off", [False, True], ids=["as it starts", "between two tries to start"])
async def test_the_end_of_a_client_before_is_not_that_of_the_one_which_starts(
    edge: RunningAgent, monkeypatch: pytest.MonkeyPatch, put_off: bool
) -> None:
    """What an earlier agent left behind makes room while the new one waits; it is started once."""
    monkeypatch.setattr(client_runner, "RETRY_SECONDS", 0.1)
    start, tries = edge.runtime.start, 0

    async def make_room_first(workload: interface.Workload) -> None:
        nonlocal tries
        tries += 1
        if tries == 1:
            edge.runtime.happened.put_nowait(interface.Exited(workload.name, None, "SIGKILL"))
            if put_off:
                raise interface.RuntimeUnavailable(f"what is left of {workload.name} does not go")
            for _ in range(9):
                await asyncio.sleep(0)  # let the reader of events process them
        await start(workload)

    edge.runtime.start = make_room_first  # type: ignore[method-assign]
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        reported = await edge.hub.hear_until_running()
        assert "SIGKILL" not in str(reported)
        assert edge.runtime.started.qsize() == 1


async def test_a_client_that_another_agent_has_started_is_taken_over(edge: RunningAgent) -> None:
    """An agent whose node is lost, say, may work a while beside the one that takes its place."""
    start = edge.runtime.start

    async def too_late(workload: interface.Workload) -> None:
        await start(workload)
        raise interface.WorkloadExists(workload.name)

    edge.runtime.start = too_late  # type: ignore[method-assign]
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        assert {report.reason for report in await edge.hub.hear_until_running()} == {""}
        edge.hub.want()
        await edge.hub.hear_state("STOPPED")
        assert edge.runtime.running == {}


async def test_clients_run_on_while_the_hub_is_away(edge: RunningAgent) -> None:
    """After a cut the agent comes back and says all again: offers and states."""
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        await edge.hub.hear_state("RUNNING")
        edge.hub.to_say.put_nowait(None)  # the hub ends the stream
        await edge.hub.hear("datasets")
        assert (await edge.hub.hear_state("RUNNING")).uid == "u1"
        assert len(edge.runtime.running) == 1
        assert edge.runtime.started.qsize() == 1


async def test_a_client_that_was_sent_home_is_started_for_a_hub_that_is_back_and_wants_it(
    edge: RunningAgent,
) -> None:
    """Its training rested meanwhile, and all that it asks for is as before."""
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        first = await edge.runtime.started.get()
        await edge.hub.hear_state("RUNNING")
        await edge.runtime.stop(first.name, 0)
        await edge.hub.hear_state("STOPPED")
        edge.hub.to_say.put_nowait(None)  # the hub ends the stream
        await edge.hub.hear("datasets")
        await edge.hub.want_until("RUNNING", "", edge.hub.assignment())
        assert edge.runtime.started.get_nowait().name == first.name


async def test_a_denial_that_may_be_retried_is(edge: RunningAgent) -> None:
    """A hub that shuts down is come back to."""
    edge.hub.to_say.put_nowait(denials.denial(denials.Reason.SHUTTING_DOWN))
    async with working(edge):
        edge.hub.want()
        await edge.hub.hear("datasets")


async def test_late_heartbeats_cost_a_session_only(edge: RunningAgent) -> None:
    """A laptop that slept is denied its old session and opens another."""
    edge.hub.to_say.put_nowait(denials.denial(denials.Reason.BAD_MESSAGE, detail="heartbeats are missing"))
    async with working(edge):
        await edge.hub.hear("datasets")
        edge.hub.want(edge.hub.assignment())
        await edge.hub.hear_state("RUNNING")


@pytest.mark.parametrize("how", ["denial", "goodbye"])
async def test_an_expelled_agent_ends(edge: RunningAgent, how: str) -> None:
    """A typed reason that says not to return ends the agent, with the hub's sentence."""
    async with working(edge) as task:
        await edge.hub.hear("datasets")
        if how == "denial":
            edge.hub.guard.revoke(authorisation.Revocations(clusters=frozenset({CLUSTER.cluster})))
        else:
            denial = denials.denial(denials.Reason.EXPELLED, cluster=CLUSTER.cluster)
            goodbye = hanse_pb2.Goodbye(reason=denial.reason, message=denial.message, may_return=False)
            edge.hub.to_say.put_nowait(hanse_pb2.HubMessage(goodbye=goodbye))
        with pytest.raises(hub_link.PermanentlyDeniedError, match="expelled from the federation") as caught:
            await task
        assert caught.value.reason == "Expelled"


async def test_who_leaves_says_so_and_goes_when_the_hub_knows(edge: RunningAgent) -> None:
    """This is the last message that the hub receives, and is sent once. Its answer ends the agent."""
    async with working(edge) as task:
        await edge.hub.hear("datasets")
        edge.leaving.set()
        await edge.hub.hear("leaving")
        edge.hub.guard.revoke(authorisation.Revocations(left=frozenset({CLUSTER.cluster})))
        with pytest.raises(hub_link.PermanentlyDeniedError, match="join again with a new token") as caught:
            await task
        assert caught.value.reason == "Revoked"
        assert edge.hub.heard.empty()


async def test_a_hub_that_is_away_is_told_of_leaving_when_it_is_back(edge: RunningAgent) -> None:
    """And soon: who leaves does not wait out the pause between two tries."""
    async with working(edge):
        await edge.hub.hear("datasets")
        edge.hub.to_say.put_nowait(None)
        edge.leaving.set()
        await edge.hub.hear("leaving")


async def test_a_hub_that_does_not_know_of_leaving_is_told_in_vain(edge: RunningAgent) -> None:
    """An older one denies the message; the agent neither ends nor takes it for an answer."""
    async with working(edge) as task:
        await edge.hub.hear("datasets")
        edge.leaving.set()
        for _ in range(2):
            await edge.hub.hear("leaving")
            detail = "unexpected message in a session"
            edge.hub.to_say.put_nowait(denials.denial(denials.Reason.BAD_MESSAGE, detail=detail))
        await edge.hub.hear("leaving")
        assert not task.done()


async def test_an_unknown_token_is_final(edge: RunningAgent) -> None:
    """No retry can help, so there is none."""
    edge.invitation.token_file.write_text("hanse_2.other")
    with pytest.raises(credentials.NotEnrolled, match="no such join token"):
        await edge.enroll()
    assert edge.hub.joins == 1


async def test_a_wrong_pin_sends_no_token(edge: RunningAgent) -> None:
    """A hub that is not the pinned one never sees the token."""
    edge.invitation = edge.invitation.model_copy(update={"ca_pin": "sha256:" + "00" * 32})
    with pytest.raises(credentials.NotEnrolled, match="no CA certificate with hash"):
        await edge.enroll()
    assert edge.hub.joins == 0


async def test_a_restart_reuses_the_identity(edge: RunningAgent) -> None:
    """The token is used once; an expired identity joins again."""
    first = await edge.enroll()
    edge.invitation.token_file.unlink()
    assert await edge.enroll() == first
    assert edge.hub.joins == 1
    key = edge.paths.identity / "tls.key"
    assert key.resolve().stat().st_mode & 0o777 == 0o600
    assert not (edge.paths.identity / "pending.key").exists()
    edge.invitation.token_file.write_text("hanse_1.secret")
    edge.now += dt.timedelta(hours=2)
    await edge.enroll()
    assert edge.hub.joins == 2


def test_a_bad_configuration_ends_with_code_two(
    tmp_path: pathlib.Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """One line says what is wrong; nothing is started."""
    from federation.telemetry import logs

    path = tmp_path / "agent.json"
    path.write_text('{"cluster": "zurich"}')
    try:
        assert app.main(["--config", str(path)]) == app.EXIT_CONFIGURATION
    finally:
        logs.reset()
    assert "configuration not usable" in capsys.readouterr().err


async def test_the_client_follows_its_owners_edits(edge: RunningAgent) -> None:
    """A replacement is no restart, of which this training allows none."""
    manifest, policy = edge.declared / "data.yaml", edge.declared / "policy.yaml"

    async def after_edit(path: pathlib.Path, old: str, new: str) -> interface.Workload:
        text = await asyncio.to_thread(path.read_text)
        durable.replace(path, text.replace(old, new).encode())
        return await edge.runtime.started.get()

    def node_config(client: interface.Workload) -> dict[str, Any]:
        return json.loads(client.files["config.json"])["node_config"]

    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0))
        await edge.runtime.started.get()
        assert node_config(await after_edit(manifest, "fold: 3", "fold: 4"))["fold"] == 4
        client = await after_edit(manifest, "1,2,3", "4,5")
        assert await asyncio.to_thread(pathlib.Path(node_config(client)["data-path"]).read_text) == "4,5"
        client = await after_edit(policy, "effect: Allow", "limits: {memory: 1Gi}")
        assert client.resources.limits == {"memory": "1Gi"}


@pytest.mark.promise("What an app prints leaves only if the owner's rules allow it, also after a crash")
@pytest.mark.parametrize(
    ("rule", "privacy", "leaves"),
    [
        ("Allow", {}, False),
        ("Allow, appOutput: Allow", {}, True),
        ("Allow, appOutput: Allow}, {name: another", {}, False),
        ("Allow, appOutput: Allow", {"differentialPrivacy": {"epsilon": "1"}}, False),
    ],
)
async def test_agent_and_gate_agree_on_an_apps_output(
    edge: RunningAgent, rule: str, privacy: dict, leaves: bool
) -> None:
    edge.allow(rule)
    async with working(edge):
        edge.hub.want(edge.hub.assignment(maximum_restarts=0, privacy_json=json.dumps(privacy)))
        await edge.hub.hear_state("RUNNING")
        (route,) = routes.RouteDirectory(edge.paths.routes).read().values()
        edge.paths.logs.mkdir(exist_ok=True)
        (edge.paths.logs / f"{route.name}.log").write_text("Bob, 71\n")
        edge.runtime.end(route.name, 9, "Ada, 63")
        heard = [await edge.hub.heard.get()]
        while heard[-1].assignment.state != hanse_pb2.ASSIGNMENT_STATE_FAILED:
            heard.append(await edge.hub.heard.get())
        edge.hub.want()
        while heard[-1].assignment.state != hanse_pb2.ASSIGNMENT_STATE_STOPPED:
            heard.append(await edge.hub.heard.get())
    assert [bool(route.sends_output), "Ada" in str(heard), "Bob" in str(heard)] == [leaves] * 3
    assert ("`appOutput: Allow`" in str(heard)) != leaves


async def test_the_restart_after_a_hang_names_its_reason(edge: RunningAgent) -> None:
    async with working(edge):
        edge.hub.want(edge.hub.assignment())
        edge.runtime.end((await edge.runtime.started.get()).name, client_config.HUNG)
        assert "raise spec.round.deadlineSeconds" in (await edge.hub.hear_state("PREPARING", "exit")).message


async def test_an_app_with_another_digest_than_the_allowed_one_does_not_run(edge: RunningAgent) -> None:
    edge.hub.app = dataclasses.replace(edge.hub.app, digest=f"sha256:{'ab' * 32}")
    async with working(edge):
        await edge.hub.hear("datasets")
        edge.hub.want(edge.hub.assignment())
        while (status := await edge.hub.hear("assignment")).reason != reasons.ClusterReason.DIGEST_MISMATCH:
            assert status.state != hanse_pb2.ASSIGNMENT_STATE_RUNNING
    assert edge.runtime.started.empty()
    assert not edge.paths.bundle(edge.hub.app.digest).exists()
