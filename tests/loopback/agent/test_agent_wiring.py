"""What the whole agent starts, stores, deletes and reports, usually beside a second team's training."""

import asyncio
import datetime as dt
import json
import shutil
from dataclasses import replace

import pytest

from edge_agent.agent import hub_link
from edge_agent.client import config as client_config
from edge_agent.gate import holds, local_certificates, routes
from edge_agent.gate.filtering import approval_counts
from edge_agent.gate.privacy import budget_file
from edge_agent.policy.privacy import accountant, budget
from federation.api import gate_terms, policy
from federation.api.owner_rules import approvals
from federation.api.statuses import kept_models, reasons
from federation.apps import owner_settings
from federation.wire import denials, hanse_pb2
from federation.wire.messages import assignments, served_models
from hanse.edge.reviews import approvals as owners_approvals
from tests.fakes import agent_link, waiting, wired_edge
from tests.fakes.wired_edge import NAMESPACE, Job, WiredEdge, name_client

hub, edge = agent_link.hub, wired_edge.edge

RELEASE = {"arrays": ["weights"]}
PRIVACY = {"recordKey": "id", "parts": 2, "epsilon": "3", "replyTime": "WhenReady"}
ONCOLOGY = {"name": "oncology", "trainings": [{"namespace": "oncology"}]}
CARDIOLOGY = [{"namespace": "cardiology"}]
SAVED_STATE = ["persistentvolumeclaims", "secrets", "credentials", "gate"]


def suspend(training: assignments.Assignment, **fields: object) -> assignments.Assignment:
    return replace(training, on_hold=True, aggregator_address="", **fields)


def promise(epsilon: str) -> str:
    return json.dumps({"differentialPrivacy": {"epsilon": epsilon, "clippingNorm": "0.5"}})


async def test_job_route_and_audit_log_follow_from_assignment_rule_and_settings(edge: WiredEdge) -> None:
    await edge.declare(results={"hostPath": {"path": "/srv/results"}}, labels={"ward": "b"})
    limits = {"memory": "2Gi", "cpu": "4", "egressBytesPerDay": "1M"}
    await edge.allow(ONCOLOGY, trainings=CARDIOLOGY, release=RELEASE, limits=limits)
    ours = edge.training(
        image="team:2",
        run_config='{"lr": 0.5}',
        requests={"cpu": "1"},
        limits={"cpu": "2"},
        privacy=promise("1"),
    )
    theirs = edge.training("oncology")
    settings = {
        "node_selector": {"zone": "a"},
        "tolerations": [{"key": "gpu", "operator": "Exists"}],
        "runtime_class": "gvisor",
        "priority_class": "low",
        "image_pull_secrets": ["registry"],
        "scratch_size": "3Gi",
        "client_state_class": "fast",
        "closed_addresses": ["127.0.0.1:1", "127.0.0.1:2"],
        "open_addresses": ["127.0.0.1:2"],
    }
    async with edge.running(settings):
        edge.assign(ours, theirs)
        job, other = await edge.start(ours), await edge.start(theirs)
        await edge.read_status(
            "EdgeDataset", "heart", lambda status: status.get("trainings") == [ours.training, theirs.training]
        )

    (offer,) = edge.offered
    assert (offer.name, offer.examples, offer.labels, offer.keeps_results) == (
        "heart",
        294,
        {"ward": "b"},
        True,
    )
    assert "the arrays weights" in str(offer.rules)

    assert (job.container["image"], other.container["image"]) == ("team:2", "client:1")
    assert job.container["resources"]["limits"] == {"cpu": "2", "memory": "2Gi"}
    assert job.container["resources"]["requests"]["cpu"] == "1"
    assert job.pod["nodeSelector"]["zone"] == "a" and settings["tolerations"][0] in job.pod["tolerations"]
    assert (job.pod["runtimeClassName"], job.pod["priorityClassName"]) == ("gvisor", "low")
    assert job.pod["imagePullSecrets"] == [{"name": "registry"}]
    assert [check["image"] for check in job.pod["initContainers"]] == ["agent:1"], "a release needs the check"
    assert job.mounts["/data"]["readOnly"] and job.mounts["/data"]["configMap"]["name"] == "heart-rows"
    assert job.mounts["/hanse/results"]["subPath"] == "cardiology/study"
    assert job.mounts["/tmp"]["emptyDir"] == {"sizeLimit": "3Gi"}
    claim = await edge.find(
        "PersistentVolumeClaim", job.mounts["/hanse/state"]["persistentVolumeClaim"]["claimName"]
    )
    assert (claim["spec"]["storageClassName"], claim["spec"]["resources"]["requests"]) == (
        "fast",
        {"storage": "3Gi"},
    )
    assert job.mounts["/hanse/state"] != other.mounts["/hanse/state"]
    assert job.files["state.key"] != other.files["state.key"]

    gate = json.loads(edge.paths.routes.with_name("config.json").read_bytes())
    assert (gate["cluster"], gate["closed_addresses"]) == ("budapest", settings["closed_addresses"])
    assert gate["state_directory"] == str(edge.paths.gate_state)
    expected = {
        "cluster": "budapest",
        "training_namespace": "cardiology",
        "training_name": "study",
        "aggregator_address": "127.0.0.1:8444",
        "app_digest": ours.app_digest,
        "run_config": {"lr": 0.5},
        "node_config": {"data": "/data/rows.csv"},
        "closed_addresses": ["127.0.0.1:1", gate["hub_address"]],
        "promises_privacy": True,
        "only_evaluates": False,
    }
    assert {key: job.config[key] for key in expected} == expected
    assert not other.config["promises_privacy"]

    route = edge.read_route(ours)
    assert (route.hub, route.policy, route.rule, route.rounds) == ("hub.example", "owner", "research", 5)
    assert (route.release.arrays, route.egress_bytes_per_day, route.examples) == (("weights",), 10**6, 294)
    assert (route.aggregator_address, route.aggregator_server_name) == ("127.0.0.1:9", "study.cardiology")
    assert (route.credential_directory / "tls.key").read_bytes() != job.files["tls.key"]
    assert edge.read_route(theirs).release is None
    assert [(line.kind, line.training, line.rule) for line in edge.read_audit_log()] == [
        ("Allowed", "cardiology/study", "research"),
        ("Allowed", "oncology/study", "oncology"),
    ]


async def test_the_policy_judges_each_value_of_the_hub_by_the_edges_clock(edge: WiredEdge) -> None:
    await edge.declare("small", declare={"examples": 293})
    await edge.declare("lungs")
    await edge.allow(
        trainings=[{"hub": "hub.example", "namespace": "cardiology", "name": "study"}],
        creators=["ada"],
        purposes=["Risk"],
        datasets=["heart", "small"],
        apps={"digests": [edge.hub.app.digest]},
        images=["client:1"],
        strategies=["FedAvg"],
        runConfig={"free": ["lr"]},
        privacy={"differentialPrivacy": {"maximumEpsilon": "2"}},
        limits={"cpu": "2", "rounds": 5, "minimumExamples": 294},
        schedule={"windows": [f"{edge.now + dt.timedelta(days=2):%a} 00:00-24:00"]},
    )
    good = edge.training(creator="ada", purpose="Risk", privacy=promise("2"))
    faults = {
        'this one is "oncology/study"': {"namespace": "oncology"},
        'this one is "cardiology/other"': {"name": "other"},
        'created by "bob"': {"creator": "bob"},
        "spec.purpose": {"purpose": "Sales"},
        'uses "lungs"': {"dataset": "lungs"},
        "has 293": {"dataset": "small"},
        "has no digest": {"client_app": "installed:app"},
        "ImageNotAllowed": {"image": "team:2"},
        'uses "FedProx"': {"strategy": "FedProx"},
        "epochs": {"run_config": '{"epochs": 1}'},
        "promises 3": {"privacy": promise("3")},
        "asks for 3": {"requests": {"cpu": "3"}},
        "asks for 4": {"limits": {"cpu": "4"}},
        "asks for 6": {"rounds": 6},
    }
    refused = {words: replace(good, uid=f"u{n}", **faults[words]) for n, words in enumerate(faults)}
    async with edge.running():
        edge.assign(good, *refused.values())
        for words, training in refused.items():
            report = await edge.hear(training, "")
            assert "REFUSED" in str(report) and "on budapest" in report.message
            assert words in f"{report.reason} {report.message}"
        await edge.hear(good, "WAITING", "OutsideSchedule")
        assert not edge.server.names("jobs")
        edge.assign(good)
        edge.now += dt.timedelta(days=2)
        await edge.start(good)
        edge.now += dt.timedelta(days=1)
        await edge.hear(good, "WAITING", "OutsideSchedule")
        await waiting.until_async(lambda: edge.list_remains(good) == SAVED_STATE)


async def test_an_approval_covers_one_teams_terms_until_it_expires(edge: WiredEdge) -> None:
    await edge.declare(disclosure={"minimumPersons": 7})
    await edge.allow(approval="Manual", release=RELEASE)
    ours, theirs = edge.training(run_config='{"lr": 1}'), edge.training("oncology", run_config='{"lr": 1}')
    async with edge.running():
        edge.assign(ours, theirs, suspend(edge.training("urology"), failed=True))
        status = await edge.read_status("EdgePolicy", "owner", lambda status: status.get("requests"))
        assert status["awaitingApproval"] == [ours.training, theirs.training]
        request = approvals.ApprovalRequest.model_validate(status["requests"][0])
        assert (request.rule, request.terms.image, request.check.minimum_persons) == ("research", "", "7")
        assert "weights" in str(request.leaves)
        await waiting.until_async(
            lambda: any(ours.app_digest[7:15] in name for name in edge.server.names("configmaps"))
        )

        expires = edge.now + dt.timedelta(days=3)
        verdict = approvals.Verdict(result="Approved", terms=request.terms, at=edge.now, expires=expires)
        await edge.apply("EdgePolicy", "owner", {approvals.ANNOTATION: approvals.annotation_of([verdict])})
        job = await edge.start(ours)
        route = edge.read_route(ours)
        assert route.approval and route.approved_replies == route.release.replies_in(5)
        assert not edge.list_remains(theirs)

        edge.assign(replace(ours, rounds=6))
        await edge.hear(ours, "WAITING", "differs from what was approved")
        assert edge.read_route(ours) is None
        edge.assign(ours)
        await edge.start(ours, after=job)
        edge.now = expires + dt.timedelta(seconds=1)
        await edge.hear(ours, "WAITING", "has expired")


async def test_a_run_waits_for_a_wider_rule_and_a_second_run_for_a_new_approval(edge: WiredEdge) -> None:
    first = edge.training()
    statement = {"appDigest": first.app_digest, "arrays": ["weights"], "repliesPerRound": 3}
    first = replace(first, statement=json.dumps(statement))

    async def approve() -> None:
        status = await edge.read_status("EdgePolicy", "owner", lambda status: status.get("requests"))
        (listed,) = owners_approvals.waiting_in([await edge.find("EdgePolicy", "owner") | {"status": status}])
        verdict = approvals.Verdict(result="Approved", terms=listed["terms"], at=edge.now)
        await edge.apply("EdgePolicy", "owner", {approvals.ANNOTATION: approvals.annotation_of([verdict])})

    await edge.declare()
    await edge.allow(approval="Manual", release=RELEASE | {"maximumReplies": 14})
    async with edge.running():
        edge.assign(first)
        await edge.hear(first, "WAITING", "raise release.maximumReplies from 14 to 15")
        assert not (await edge.find("EdgePolicy", "owner")).get("status", {}).get("requests")
        await edge.allow(approval="Manual", release=RELEASE | {"maximumReplies": 15})
        await approve()
        await edge.start(first)
        approval_counts.count_message(edge.paths.gate_state, edge.read_route(first).approval, 15)

        second = replace(first, uid="second")
        edge.assign(second)
        await edge.hear(second, "WAITING", "have left 0 replies")
        edge.now += dt.timedelta(hours=1)
        await approve()
        await edge.start(second)


@pytest.mark.promise("All runs of a project together send no more replies than its owner has approved")
async def test_a_project_admits_only_the_runs_that_its_allowance_carries_to_their_end(
    edge: WiredEdge,
) -> None:
    first = edge.training()
    statement = {"appDigest": first.app_digest, "arrays": ["weights"], "arrayBytes": 8, "repliesPerRound": 2}
    first = replace(first, statement=json.dumps(statement))  # five rounds and ten spare replies make 20
    second, third, fourth = (replace(first, uid=f"uid-{n}", name=f"{first.name}-{n}") for n in (2, 3, 4))
    names = [{"namespace": first.namespace, "name": name} for name in (first.name, f"{first.name}-*")]

    async def approve(training: assignments.Assignment) -> None:
        def asks(status: dict) -> list[dict]:
            return [
                item for item in status.get("requests", ()) if item["terms"]["training"] == training.training
            ]

        (request,) = asks(await edge.read_status("EdgePolicy", "owner", asks))
        edge.now += dt.timedelta(hours=1)
        verdict = approvals.Verdict(
            result="Approved", terms=request["terms"], at=edge.now, runs=2, ledger=request["ledger"]
        )
        verdicts.append(verdict)
        await edge.apply("EdgePolicy", "owner", {approvals.ANNOTATION: approvals.annotation_of(verdicts)})

    verdicts: list[approvals.Verdict] = []
    await edge.declare()
    await edge.allow(trainings=names, release={"limitsFrom": "Approval"})
    async with edge.running():
        edge.assign(first)
        await approve(first)
        assert (await edge.hear(first, "PREPARING")).remaining_replies == 20
        await edge.start(first)
        edge.assign(first, second)
        assert (await edge.hear(second, "PREPARING")).HasField("remaining_replies")
        await edge.start(second)
        route = edge.read_route(second)
        assert (route.approved_replies, route.allowance, route.release.arrays) == (20, 40, ("weights",))
        edge.assign(first, second, third)
        await edge.hear(third, "WAITING", "have left 0 replies")

        approval_counts.count_message(edge.paths.gate_state, route.approval, 1)
    async with edge.running():  # the agent restarts, and the hub renames a run that has sent one reply
        edge.assign(first, third)
        await edge.hear(third, "WAITING", "have left 19 replies")
        status = await edge.read_status(
            "EdgePolicy", "owner", lambda status: "19" in str(status.get("allowances"))
        )
        assert status["allowances"] == [{"project": first.training, "replies": 40, "remainingReplies": 19}]

        await approve(third)
        await edge.start(third)
        assert edge.read_route(first).approval == route.approval != edge.read_route(third).approval

        (edge.paths.gate_state / "approvals" / verdicts[-1].id).write_bytes(b"\0\0")
        edge.assign(first, third, fourth)
        await edge.hear(fourth, "WAITING", "lost the count")
        shutil.rmtree(edge.paths.gate_state / "approvals")
        await edge.hear(first, "WAITING", "lost the count")


@pytest.mark.parametrize("rule", [{}, {"release": RELEASE}], ids=["open", "release"])
async def test_halt_suspension_and_refusal_keep_the_state_and_deletion_removes_it(
    edge: WiredEdge, rule: dict
) -> None:
    await edge.allow(**rule)
    ours, theirs = edge.training(maximum_restarts=0), edge.training("oncology")
    denial = {"rules": [{"name": "stop", "effect": "Deny", "trainings": CARDIOLOGY}]}

    async def expect_stop(state: str, words: str) -> None:
        await edge.hear(ours, state, words)
        assert edge.read_route(ours) is None
        await waiting.until_async(lambda: edge.list_remains(ours) == SAVED_STATE)

    async with edge.running():
        edge.assign(ours, theirs)
        first, other = await edge.start(ours), await edge.start(theirs)
        for halts, state, words in (("true", "WAITING", "Halted"), ("false", "REFUSED", "PolicyDenied")):
            await edge.apply("EdgePolicy", "stop", {policy.HALT_ANNOTATION: halts}, spec=denial)
            await expect_stop(state, words)
            await edge.api.delete("EdgePolicy", "stop", NAMESPACE)
            await edge.start(ours)
        edge.assign(suspend(ours), theirs)
        await expect_stop("PREPARING", "until the training resumes")
        edge.assign(ours, theirs)
        assert (await edge.start(ours)).files["state.key"] == first.files["state.key"]

        edge.assign(theirs)
        await edge.hear(ours, "STOPPED")
        await waiting.until_async(lambda: not edge.list_remains(ours))
        assert await edge.is_untouched(other) and edge.list_remains(theirs) == ["jobs", *SAVED_STATE]


@pytest.mark.promise("An edge keeps the state of a failed training for as long as its owner allows")
@pytest.mark.parametrize(("settings", "days"), [({}, 14), ({"kept_state_days": 3}, 3)])
async def test_a_failed_trainings_state_stays_for_the_owners_days(
    edge: WiredEdge, settings: dict, days: int
) -> None:
    early, late = edge.training(), edge.training("oncology")
    marks, minute = routes.locate_state(edge.paths.gate_state), dt.timedelta(minutes=1)

    async def fail(*failed: assignments.Assignment) -> None:
        edge.assign(*(suspend(training, failed=training in failed) for training in (early, late)))
        names = set(map(name_client, failed))
        await waiting.until_async(lambda: {path.parent.name for path in marks.glob("*/failed.json")} == names)
        await waiting.until_async(lambda: not edge.server.names("jobs"))

    async with edge.running(**settings):
        edge.assign(early, late)
        before = [await edge.start(early), await edge.start(late)]
        await fail(early)
        edge.now += minute
        await fail(early, late)
        edge.now += dt.timedelta(days=days) - minute
        await waiting.until_async(lambda: "secrets" not in edge.list_remains(early))
        edge.assign(early, late)
        assert (await edge.start(early)).files["state.key"] != before[0].files["state.key"]
        assert (await edge.start(late)).files["state.key"] == before[1].files["state.key"]
        await fail()
        await fail(late)
    edge.now += dt.timedelta(days=days)
    async with edge.running(**settings):  # the hub sends no list
        await waiting.until_async(lambda: not edge.list_remains(late))
        assert edge.list_remains(early) == SAVED_STATE, "a suspended training has no limit"


@pytest.mark.parametrize(
    ("settings", "days", "remains"),
    [({}, 15, SAVED_STATE), ({"kept_state_days": 14}, 13, SAVED_STATE), ({"kept_state_days": 14}, 15, [])],
)
async def test_the_state_outlives_the_edges_certificate_until_the_owners_limit(
    edge: WiredEdge, settings: dict, days: int, remains: list
) -> None:
    ours = edge.training()
    async with edge.running():
        edge.assign(ours)
        await edge.start(ours)
    edge.now += edge.hub.lifetime + dt.timedelta(days=days)
    edge.hub.lifetime *= 10
    async with edge.running(**settings):
        await waiting.until_async(lambda: edge.hub.joins == 2)
        assert edge.list_remains(ours) == remains


async def test_an_expelled_edge_keeps_nothing_of_its_clients(edge: WiredEdge) -> None:
    ours = edge.training()
    with pytest.RaisesGroup(hub_link.PermanentlyDeniedError):
        async with edge.running():
            edge.assign(ours)
            await edge.start(ours)
            edge.hub.to_say.put_nowait(
                denials.denial(denials.Reason.REVOKED, identity=agent_link.CLUSTER.uri)
            )
            await asyncio.Event().wait()
    assert not edge.list_remains(ours)


async def test_a_reload_replaces_the_clients_of_its_dataset_and_equal_bytes_do_not_count(
    edge: WiredEdge,
) -> None:
    await edge.declare("lungs")
    ours, theirs = edge.training(maximum_restarts=0), edge.training("oncology", dataset="lungs")

    async def expect_revision(number: int, earlier: Job | None) -> Job:
        job = await edge.start(ours, earlier)
        assert job.config["data_revision"] == (edge.read_route(ours).data_revision or 0) == number
        purpose = local_certificates.compute_purpose("heart", ours.app_digest, number)
        assert local_certificates.read(job.files["tls.crt"]) == local_certificates.Pass(job.name, 0, purpose)
        return job

    async with edge.running():
        edge.assign(ours, theirs)
        job, other = await expect_revision(0, None), await edge.start(theirs)
        await edge.declare(annotations={"hanse.dev/reload": "monday"})
        await edge.read_status("EdgeDataset", "heart", lambda status: status.get("reloaded") == "monday")
        assert (await edge.find("Job", job.name)).get("metadata", {}).get("uid") != job.uid
        job = await expect_revision(1, job)
        await edge.api.delete("EdgeDataset", "heart", NAMESPACE)
        await edge.hear(ours, "REFUSED", "DatasetUnavailable")
        await edge.declare()
        job = await expect_revision(1, job)
    await edge.apply("ConfigMap", "heart-rows", data={"rows.csv": "1,2"})
    async with edge.running():
        edge.assign(ours, theirs)
        await expect_revision(2, job)
        assert await edge.is_untouched(other)


async def test_what_a_change_does_to_the_client_and_to_its_state(edge: WiredEdge) -> None:
    await edge.declare("lungs")
    ours, theirs = edge.training(), edge.training("oncology")
    async with edge.running():
        edge.assign(ours, theirs)
        job, other = await edge.start(ours), await edge.start(theirs)
        ours = replace(
            ours, rounds=9, generation=2, maximum_restarts=0, limits={"cpu": "2"}, signatures=("{}",)
        )
        edge.assign(ours, theirs)
        assert await edge.is_untouched(job) and edge.read_route(ours).rounds == 9
        for change, keeps_state in (
            ({"run_config": '{"lr": 2}'}, True),
            ({"aggregator_address": "127.0.0.1:10"}, True),
            ({"image": "team:2"}, False),
            ({"dataset": "lungs"}, False),
        ):
            edge.assign(ours := replace(ours, **change), theirs)
            earlier, job = job, await edge.start(ours, after=job)
            assert (job.files["state.key"] == earlier.files["state.key"]) == keeps_state, change
        await edge.declare("lungs", nodeConfig={"fold": 4})
        job = await edge.start(ours, after=job)
        await edge.allow(ONCOLOGY, trainings=CARDIOLOGY, limits={"memory": "1Gi"})
        job = await edge.start(ours, after=job)
        assert job.config["node_config"]["fold"] == 4
        assert job.container["resources"]["limits"] == {"cpu": "2", "memory": "1Gi"}
        await edge.allow(ONCOLOGY, trainings=CARDIOLOGY, limits={"memory": "1Gi"}, release=RELEASE)
        assert (await edge.wait_for_job(job.name, after=job)).pod["initContainers"]
        assert await edge.is_untouched(other)


async def test_a_restarted_agent_keeps_clients_and_prunes_only_after_the_hubs_list(edge: WiredEdge) -> None:
    await edge.allow(trainings=[{"hub": "hub.example"}])
    ours, theirs = edge.training(), edge.training("oncology")
    async with edge.running():
        edge.assign(ours, theirs)
        job, _ = await edge.start(ours), await edge.start(theirs)
        edge.assign(ours, suspend(theirs))
        await edge.hear(theirs, "PREPARING", "resumes")
    for directory in (edge.paths.identity, edge.paths.pass_authority, edge.paths.routes / job.name):
        shutil.rmtree(directory)  # they were on the pod's own disk
    async with edge.running():
        await edge.hear(ours, "RUNNING")
        await waiting.until_async((edge.paths.client_credentials(ours) / "tls.crt").exists)
        assert edge.list_remains(theirs) == SAVED_STATE and edge.hub.joins == 1
        edge.assign(ours)
        await waiting.until_async(lambda: not edge.list_remains(theirs))
        assert await edge.is_untouched(job) and edge.list_remains(ours) == ["jobs", *SAVED_STATE]
    async with edge.running({"runtime_class": "gvisor"}):
        assert (await edge.wait_for_job(job.name, after=job)).pod["runtimeClassName"] == "gvisor"


async def test_crashes_count_as_restarts_until_a_retry_and_a_disruption_does_not(edge: WiredEdge) -> None:
    await edge.allow(appOutput="Allow")
    ours = edge.training(maximum_restarts=1)
    edge.server.logs[f"{name_client(ours)}-pod"] = "epoch 3\n"
    async with edge.running():
        edge.assign(ours)
        await edge.end(job := await edge.start(ours), client_config.REPLACED)
        job, evicted = await edge.start(ours, job), {"status": {"phase": "Failed", "reason": "Evicted"}}
        await edge.api.patch("Pod", f"{job.name}-pod", NAMESPACE, evicted, subresource="status")
        await edge.end(job := await edge.start(ours, job), 3)
        await edge.end(job := await edge.start(ours, job), 137, reason="OOMKilled")
        report = await edge.hear(ours, "FAILED")
        assert (report.reason, report.log_tail) == ("OutOfMemory", ["epoch 3"])
        assert "SIGKILL" in report.message and "after 1 restart" in report.message
        assert edge.read_route(ours) is None and edge.list_remains(ours) == SAVED_STATE
        edge.assign(replace(ours, generation=2))
        await edge.end(await edge.start(ours, job), 0)
        await edge.hear(ours, "STOPPED", "TrainingEnded")


@pytest.mark.parametrize("masks", [False, True], ids=["release", "masks"])
async def test_only_the_gate_learns_of_a_filtered_clients_crash(edge: WiredEdge, masks: bool) -> None:
    keys = {name: f"sha256:{name * 64}" for name in "abc"}
    await edge.apply("ConfigMap", gate_terms.KNOWN_MEMBERS, data=keys)
    rule = {"privacy": {"secureAggregation": {"knownMembers": 3}}} if masks else {"release": RELEASE}
    await edge.allow(appOutput="Allow", **rule)
    ours = edge.training(maximum_restarts=0, privacy='{"secureAggregation": "Required"}' if masks else "{}")
    async with edge.running():
        edge.assign(ours)
        job = await edge.start(ours)
    route, mark = edge.read_route(ours), routes.locate_failure_mark(edge.paths.gate_state, job.name)
    assert job.config["node_config"].get(owner_settings.MASKED, False) == masks
    assert not route.sends_output and not mark.exists()
    assert not masks or (route.masks.known_members, set(route.masks.known_keys)) == (3, set(keys.values()))
    async with edge.running():
        edge.assign(ours)
        await edge.settle()
        await edge.end(job, 63, message='{"reason": "AppNotLoadable", "message": "Ada"}')
        await waiting.until_async(mark.exists)
        await edge.settle()
        assert {report.message for report in edge.reports[ours.uid]} == {"the gate answers for the client"}
        assert edge.read_route(ours) == route
        holds.HoldFile(edge.paths.routes, route).show(
            holds.Hold(reasons.ClusterReason.STORAGE_FULL, "no room")
        )
        assert (await edge.hear(ours, "WAITING", "no room")).reason == "StorageFull"
        assert edge.read_route(ours) == route


@pytest.mark.parametrize("rule", [{}, {"release": RELEASE}], ids=["open", "release"])
async def test_an_evaluation_stores_its_model_for_the_service(edge: WiredEdge, rule: dict) -> None:
    await edge.allow(serve="Allow", trainings=[{"name": "study"}], **rule)
    model = served_models.ServedModel("cardiology", "risk", "study", "5", "heart", edge.hub.app.digest)
    evaluated = assignments.EvaluatedModel("risk", "study", "5")
    ours = edge.training(name="risk-5", strategy="Evaluation", rounds=1, evaluates=evaluated)
    stored = {"metric": "", "value": "0.731", "beside": "", "beside_value": "nan", "stored": ["study.5"]}
    async with edge.running():
        served = hanse_pb2.ServedModels(models=[served_models.to_wire(model)])
        edge.hub.to_say.put_nowait(hanse_pb2.HubMessage(served=served))
        edge.assign(ours)
        job = await edge.start(ours)
        assert job.config["only_evaluates"] and edge.read_route(ours).only_message_type == "evaluate"
        claim = job.mounts["/hanse/models"]["persistentVolumeClaim"]["claimName"]

        async def read_record() -> dict:
            metadata = (await edge.find("PersistentVolumeClaim", claim))["metadata"]
            return json.loads(metadata["annotations"]["hanse.dev/served-model"])

        assert (await read_record())["is_filtered"] == bool(rule)
        await edge.end(job, 0, message=kept_models.to_words(stored))
        record = await wired_edge.until(read_record, lambda record: "0.731" in str(record))
        assert record["is_filtered"] == bool(rule)
        await waiting.until_async(lambda: any("service" in line.details for line in edge.read_audit_log()))


async def divide(edge: WiredEdge, training: assignments.Assignment) -> dict:
    """Let the division of a private dataset succeed, and return its order."""
    job = await edge.wait_for_job(f"{name_client(training)}-data")
    assert job.container["image"] == "agent:1"
    await edge.end(job, 0, message='{"numbered_digest": "first"}')
    await waiting.until_async(lambda: edge.read_route(training))
    return json.loads(job.files["order.json"])


def charge(edge: WiredEdge, training: assignments.Assignment, epsilon: float) -> None:
    """Write the ledger as the gate does."""
    terms, file = edge.read_route(training).privacy, budget_file.BudgetFile(edge.paths.gate_state)
    charges = {"arrays": {"message": accountant.compute_cost(epsilon, terms.delta)}}
    account = budget.Account(marks=terms.marks, allowance=terms.allowance, charges=charges)
    with file.locked():
        file.write(budget.Ledger(accounts={budget.make_account_key(training.uid, "heart"): account}))


async def test_two_teams_share_a_budget_through_refusal_suspension_failure_and_retry(edge: WiredEdge) -> None:
    await edge.declare(privacy=PRIVACY)
    first, second = edge.training("oncology"), edge.training(privacy=promise("2"))
    async with edge.running():
        edge.assign(first)
        order = await divide(edge, first)
        charge(edge, first, 1)
        edge.assign(suspend(first), second)
        refusal = await edge.hear(second, "REFUSED", "a training of another team (epsilon 3)")
        assert "oncology" not in refusal.message
        status = await edge.read_status(
            "EdgeDataset", "heart", lambda status: status.get("privacy", {}).get("spentEpsilon") == "1"
        )
        assert "oncology/study (epsilon 3)" in status["privacy"]["message"]

        await edge.allow(ONCOLOGY, trainings=CARDIOLOGY, approval="Manual")
        status = await edge.read_status("EdgePolicy", "owner", lambda status: status.get("requests"))
        assert "has epsilon 0 left" in str(status["requests"][0]["warnings"])
        await edge.allow(effect="Deny")
        await edge.hear(first, "REFUSED")
        await edge.allow()
        await edge.hear(second, "REFUSED", "PrivacyBudgetExceeded")  # the one that has begun comes first

        edge.assign(suspend(first, failed=True), second)
        assert (await divide(edge, second))["secret"] != order["secret"]
        terms = edge.read_route(second).privacy
        assert (terms.allowance, terms.clip_norm) == (accountant.compute_cost(2, 1e-5), 0.5)
        edge.assign(first, second)
        await edge.hear(first, "REFUSED", "PrivacyBudgetExceeded")
        await edge.settle()
        assert edge.read_route(second) and not edge.read_route(first)
        edge.assign(first)
        assert await divide(edge, first) == order | {"numbered_digest": "first"}
        await wired_edge.until(lambda: edge.find("ConfigMap", "hanse-privacy-budgets"))
    shutil.rmtree(edge.paths.gate_state)
    async with edge.running():
        edge.assign(second)
        await edge.hear(second, "REFUSED", "PrivacyBudgetLost")
        await waiting.until_async(lambda: not edge.server.names("jobs"))


async def test_copies_replace_the_client_of_a_dataset_that_becomes_private(edge: WiredEdge) -> None:
    ours = edge.training()
    async with edge.running():
        edge.assign(ours)
        client = await edge.start(ours)
        await edge.declare(privacy=PRIVACY)
        await edge.wait_for_job(f"{client.name}-data")
        assert not await edge.find("Job", client.name) and not edge.read_route(ours)
        order = await divide(edge, ours)
        copies = [await edge.wait_for_job(f"{client.name}-{number}") for number in range(2)]
        await edge.declare(privacy={"parts": 3})
        await edge.hear(ours, "REFUSED", "no longer divided")
        await waiting.until_async(lambda: not edge.server.names("jobs"))
    assert (order["is_for_trainer"], order["named_files"]) == (False, ["rows.csv"])
    assert copies[0].files["state.key"] != copies[1].files["state.key"]
    for number, copy in enumerate(copies):
        assert json.loads(copy.files["order.json"]) == order | {
            "targets": {str(number): "/data"},
            "numbered_digest": "first",
        }
        assert local_certificates.read(copy.files["tls.crt"]).copy == number
        assert "heart-rows" not in str(copy.mounts) and copy.config["node_config"][owner_settings.PRIVATE]


async def test_a_trainer_gets_the_declared_count_and_only_the_owner_reads_a_problem(edge: WiredEdge) -> None:
    await edge.declare(privacy=PRIVACY)
    await edge.allow(apps={"digests": [edge.hub.app.digest]}, privacy={"trainer": "Reviewed"})
    ours = edge.training(maximum_restarts=0)
    async with edge.running():
        edge.assign(ours)
        await edge.end(await edge.wait_for_job(f"{name_client(ours)}-data"), 1, message='{"problem": "P-7"}')
        assert "P-7" not in str(await edge.hear(ours, "FAILED", "DatasetUnavailable"))
        await edge.read_status("EdgeDataset", "heart", lambda status: "P-7" in str(status))
        await edge.declare(annotations={"hanse.dev/reload": "corrected"})
        order = await divide(edge, ours)
        assert (order["is_for_trainer"], order["declared_persons"], order["ignores_zeros"]) == (
            True,
            294,
            False,
        )
        assert edge.read_route(ours).privacy.divisor == 294

        edge.assign(suspend(ours))
        await edge.hear(ours, "PREPARING", "resumes")
        pin = routes.locate_state(edge.paths.gate_state, name_client(ours)) / "division.json"
        pin.write_text(pin.read_text().replace(',"ignores_zeros":false', ""))  # as 0.7.0 has written it
        edge.assign(ours)
        assert (await divide(edge, ours))["ignores_zeros"]


async def test_an_edge_that_keeps_state_in_pods_cannot_meet_an_idle_limit(edge: WiredEdge) -> None:
    await edge.declare()
    await edge.allow(ONCOLOGY, trainings=CARDIOLOGY, limits={"idleSeconds": 60})
    limited, unlimited = edge.training(idle_seconds=60), edge.training("oncology", idle_seconds=60)
    async with edge.running({"client_state": "pod"}):
        edge.assign(limited, unlimited)
        await edge.hear(limited, "REFUSED", "client_state: pod")
        await edge.set_pod(await edge.wait_for_job(name_client(unlimited)), "Running", running={})
        await edge.hear(unlimited, "RUNNING", "keeps running when it is idle")
