"""An agent of this version beside the CRDs of 0.4.0, on a real API server."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from hanse.edge import access
from hanse.edge.reviews import approvals
from hanse.session.session import Session
from tests.fakes import controlplane, earlier_releases, kubernetes_edge

pytestmark = pytest.mark.controlplane
hub, cluster, agent = kubernetes_edge.hub, kubernetes_edge.cluster, kubernetes_edge.agent


@pytest.fixture(scope="module")
def control_plane() -> Iterator[controlplane.ControlPlane]:
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start(crds=False, users={"nobody": []})
    yield plane
    plane.stop()


@pytest.fixture(autouse=True)
async def _older_definitions(api, tmp_path: Path) -> None:
    old = earlier_releases.checkout(earlier_releases.WITH_STUDIES, tmp_path, "crds")
    await controlplane.define(api, [yaml.safe_load(path.read_text()) for path in old.glob("crds/hanse.*")])


async def test_a_long_run_config_is_approved_after_a_warning(cluster, agent) -> None:
    rules = [{"name": "asks", "approval": "Manual"}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    edge = access.OnCluster(Session().with_api(cluster.api), cluster.namespace)
    async with agent.working():
        agent.hub.want(agent.hub.assignment(run_config_json=json.dumps({"note": "x" * 5000})))
        await cluster.until("EdgePolicy", lambda policy: policy.get("status", {}).get("requests"))

        (review,) = await approvals.reviews(edge, "cardiology/hospitals")
        await approvals.approve(edge, [review])

        assert review.answer().summary[0].startswith("Warning: the run config is too long")
        await cluster.until("Job", lambda job: agent.hub.app.digest in json.dumps(job))
