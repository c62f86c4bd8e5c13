"""An owner's decisions reach a simulated agent through files, and the page reads that edge's audit log."""

from __future__ import annotations

import datetime as dt
import shutil
from pathlib import Path

import pytest

from edge_agent.agent.owner import owner_files, owner_report, owner_usage
from edge_agent.audit import writer
from edge_agent.policy import combining, decision, reviews
from federation.api import policy
from federation.api.text import yaml_text
from federation.audit import events, files
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import simulated_edges
from hanse.edge.reviews import approvals, stops
from hanse.results import edge_reports, outcomes
from hanse.ui import owner_audit

NAME = "cardiology/hospitals"
REQUEST = decision.Request("hub", "zurich", "cardiology", "hospitals", "heart-disease", "", "")
POLICY = policy.EdgePolicy.model_validate(
    {"metadata": {"name": "mine"}, "spec": {"rules": [{"name": "asks", "approval": "Manual"}]}}
)


async def waiting_edge(place: Path) -> simulated_edges.Simulated:
    """Write what a simulation and its agent write when a training waits."""
    (place / "resources").mkdir()
    (place / "resources" / edge_reports.POLICIES_FILE).write_text(yaml_text.dump([POLICY.manifest()]))
    (place / "run" / outcomes.LOGS).mkdir(exist_ok=True)
    places = owner_report.Report(
        resource_directory=place / "resources",
        apps_directory=place / "apps",
        audit_directory=place / files.DIRECTORY,
    )
    asked = reviews.build_approval_request(
        REQUEST, "asks", [POLICY], dt.datetime.now(dt.UTC), protection=None
    )
    report = owner_report.Writer(edge_reports.file(place / "run", "zurich"), places)
    usage = owner_usage.Usage(waiting={"mine": [asked]})
    await report.write(owner_files.Resources(policies=(POLICY,)), usage)
    return simulated_edges.Simulated(Session(), place / "run", "zurich")


async def test_decisions_reach_the_agent_until_the_run_ends(tmp_path: Path) -> None:
    def decided() -> type:
        policies = owner_files.Directory(tmp_path / "resources").read().policies
        return type(combining.decide(REQUEST, policies, dt.datetime.now(dt.UTC)))

    with outcomes.claim(tmp_path / "run"):
        edge = await waiting_edge(tmp_path)
        await approvals.approve(edge, await approvals.reviews(edge, NAME))
        assert (decided(), await approvals.waiting(edge)) == (decision.Allowed, [])
        await stops.stop(edge, NAME)
        assert decided() is decision.Refused
        await stops.lift(edge, NAME)
        await approvals.withdraw(edge, NAME)
        assert decided() is decision.Waiting
    assert await approvals.waiting(edge) == []
    with pytest.raises(Refused, match="has ended"):
        await stops.stop(edge, NAME)


async def test_the_page_sums_up_the_log_and_finds_a_later_change_of_it(tmp_path: Path) -> None:
    with outcomes.claim(tmp_path / "run"):
        follower = owner_audit.Follower(await waiting_edge(tmp_path))

        async def shown() -> dict[str, object]:
            await follower.read_now()
            return follower.shown(None)

        assert await shown() == {"isEmpty": True}
        log = writer.AuditLog(tmp_path, "zurich", clock=lambda: 86_400)
        for training in (NAME, NAME, "other/one"):
            log.append(events.Event(events.Kind.SENT, training, "heart-disease", size_bytes=4321))
        log.append(events.Event(events.Kind.STOPPED, NAME, "heart-disease", reason="NotFinite"))
        audit = await shown()
        assert [(row["day"], row["training"], row["bytes"]) for row in audit["days"]] == [
            ("1970-01-02", "other/one", 4321),
            ("1970-01-02", NAME, 8642),
        ]
        assert ("NaN" in audit["stopped"][0]["explanation"], audit["findings"]) == (True, [])

        (segment,) = files.segments(tmp_path / files.DIRECTORY)
        segment.write_bytes(segment.read_bytes().replace(b'"bytes":4321', b'"bytes":1', 1))
        assert (await shown())["findings"] == ["line 1 was changed"]

        segment.unlink()
        assert (await shown())["isMissing"], "the head remains"
        shutil.rmtree(tmp_path / files.DIRECTORY)
        assert (await shown())["isMissing"], "the private key remains"
        await follower.close()
