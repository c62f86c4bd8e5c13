"""`hanse apply` warns of what an owner's published rules refuse, and agrees with the owner's agent."""

from __future__ import annotations

import asyncio
import datetime as dt
import itertools
import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from edge_agent.policy import combining, decision, summaries
from federation.api import cluster as cluster_api
from federation.api import policy as api
from federation.apps import lock as locks
from federation.wire import hanse_pb2
from federation.wire.messages import offered
from hanse.apps import packing
from hanse.apps.checks import readiness
from hanse.common.installed import bundled
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.hub.submitting import owners_rules, submission
from tests.fakes import api_server, apps

WHEEL = locks.Blob("lifelines-1.0-py3-none-any.whl", "5c" * 32, 2_000_000)
LOCK = locks.Lock("3.11", ("x86_64",), (locks.Package("lifelines", "1.0", ("x86_64",), (WHEEL,)),))
DIGEST = f"sha256:{'5b' * 32}"
RULES: list[dict[str, Any]] = [
    {},
    {"images": ["ours.example/*"]},
    {"images": ["ours.example/*"], "packages": {"names": ["life*"]}},
    {"apps": {"digests": [DIGEST]}},
    {"apps": {"signedBy": ["review-board"]}},
    {"packages": {"names": ["numpy"]}},
    {"packages": {"maximumSize": "1M"}},
    {"packages": {"maximumSize": "0"}},
]


def policy(rule: dict[str, Any], publish: str) -> api.EdgePolicy:
    spec = {"publish": publish, "rules": [{"name": "secret-name", "approval": "Automatic", **rule}]}
    return api.EdgePolicy.model_validate({"metadata": {"name": "owner"}, "spec": spec})


def edge(owned: api.EdgePolicy, processor: str = "x86_64") -> dict[str, Any]:
    texts = [
        json.dumps(entry.manifest(defaults=False)) for entry in summaries.list_requirements("heart", [owned])
    ]
    offer = {
        "name": "heart",
        "requirements": [
            entry.manifest(defaults=False)
            for entry in offered.requirements(hanse_pb2.OfferedDataset(requirements_json=texts))
        ],
    }
    status = {"datasets": [offer], "agent": {"version": "1", "processor": processor}}
    metadata = {"name": "zurich"}
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeCluster",
        "metadata": metadata,
        "spec": {},
        "status": status,
    }


def candidate(image: str = "", lock: locks.Lock | None = None) -> packing.Candidate:
    return packing.Candidate({"dataset": "heart", "client": {"image": image}}, lock=lock)


@pytest.mark.parametrize("publish", list(api.Publication))
def test_no_warning_is_wrong_and_no_refusal_comes_unannounced(publish: str) -> None:
    for rule, image, lock in itertools.product(
        RULES, ("", "ours.example/a", "theirs.example/b"), (None, LOCK)
    ):
        training, owned = candidate(image, lock), policy(rule, publish)
        own = "ours.example/client"
        request = decision.Request(
            "hub",
            "zurich",
            "cardiology",
            "study",
            "heart",
            DIGEST,
            image or own,
            own,
            packages=training.packages,
        )
        is_refused = isinstance(combining.decide(request, [owned], dt.datetime.now(dt.UTC)), decision.Refused)
        said = " ".join(owners_rules.warnings([cluster_api.read_cluster(edge(owned))], training))
        if publish == api.Publication.REQUIREMENTS:
            assert ("will refuse" in said) == is_refused and "not checked" not in said, (rule, image, lock)
        elif "will refuse" in said:
            assert is_refused, (rule, image, lock)
        elif is_refused and (image or lock):
            assert "not checked" in said, (rule, image, lock)


@pytest.mark.parametrize("rule", RULES)
def test_a_summary_names_no_image_package_key_or_size(rule: dict[str, Any]) -> None:
    for entry in edge(policy(rule, "Summary"))["status"]["datasets"][0]["requirements"]:
        assert all(value in (True, 0) for value in entry.values())
    assert edge(policy(rule, "Nothing"))["status"]["datasets"][0]["requirements"] == []


def test_another_processor_and_a_missing_role_each_get_a_sentence() -> None:
    training = candidate(lock=LOCK)
    arm_edge = cluster_api.read_cluster(edge(policy({}, "Summary"), "aarch64"))
    (warning,) = owners_rules.warnings([arm_edge], training)
    assert warning.startswith("zurich cannot participate") and "locked for x86_64 only" in warning
    (warning,) = owners_rules.warnings(None, training)
    assert warning.startswith("not checked") and "hanse-clusters-view" in warning
    assert list(owners_rules.warnings(None, candidate())) == []


async def test_one_run_reports_the_problems_of_all_trainings_and_what_hub_and_owners_refuse(
    tmp_path: Path,
) -> None:
    notes: list[str] = []

    class Listening(Reporter):
        def note(self, text: str) -> None:
            notes.append(text)

    apps.write(tmp_path / "app")
    images = {"client": {"image": "theirs.example/b"}, "server": {"image": "theirs.example/c"}}
    first = {"app": {"source": {"path": "gone"}}, **images}
    second = {"app": {"source": {"path": "app"}}, "server": {"data": {"path": "no-data"}}}
    documents = [
        {
            "apiVersion": "hanse.dev/v1alpha1",
            "kind": "FederatedTraining",
            "metadata": {"name": name},
            "spec": {**spec, "dataset": "heart"},
        }
        for name, spec in (("first", first), ("second", second))
    ]
    (file := tmp_path / "training.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
    async with api_server.ApiServer(tmp_path) as server:
        session = Session(server.kubeconfig, reporter=Listening())
        async with session.connected() as connected:
            for name in ("deployment.yaml", "configuration.yaml"):
                for manifest in yaml.safe_load_all((bundled.MANIFESTS / "hub/base" / name).read_text()):
                    if manifest["kind"] in ("Deployment", "ConfigMap"):
                        await connected.api.create(manifest)
            zurich = edge(policy(RULES[1], "Requirements"))
            await connected.api.create(zurich)
            await connected.api.replace_status("EdgeCluster", "zurich", "", zurich["status"])
        packed = packing.submission_of(session, file, [], "", [])

        with pytest.raises(readiness.NotReady, match=r"(?s)has 2 problems.*gone.*no-data"):
            await asyncio.to_thread(submission.check, session, packed, file)

    of_hub, of_owner = notes
    assert of_hub.startswith("the hub will refuse theirs.example/c")
    assert of_owner == (
        "default/first: zurich will refuse by the published rules, which allow the images ours.example/*, "
        "not theirs.example/b"
    )


@pytest.mark.filterwarnings("error")
def test_requirements_with_a_field_of_a_newer_hub_are_read() -> None:
    resource = edge(policy({"apps": {"signedBy": ["review-board"]}}, "Summary"))
    resource["status"]["datasets"][0]["requirements"][0]["newerField"] = True
    view = cluster_api.read_cluster(resource)
    (warning,) = owners_rules.warnings([view], candidate())
    assert "allow only signed apps" in warning
    assert view.status.stored()["datasets"][0]["requirements"][0]["signature"]
