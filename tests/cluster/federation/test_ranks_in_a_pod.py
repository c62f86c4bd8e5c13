"""A DDP app trains on two ranks in a client's pod, and survives the loss of one."""

from __future__ import annotations

import pytest

from hanse.installation.distribution import images
from tests.cluster import conftest as cluster
from tests.cluster.federation.trainings import Clusters, condition
from tests.process.clients import ranked_app

pytestmark = [pytest.mark.cluster, pytest.mark.torch, pytest.mark.full]

FAULT = """
load_undisturbed = load_rows

def load_rows(context):
    rows, mark = load_undisturbed(context), pathlib.Path("has-died")
    assert torch.get_num_threads() == 1
    if RANK == 1 and context.state["count"]["steps"] == 4 and not mark.exists():
        mark.touch()
        os.kill(os.getpid(), 9)
    assert context.state["count"]["steps"] < 6 or mark.exists()
    return rows
"""


def test_a_lost_rank_does_not_change_the_model(clusters: Clusters) -> None:
    edge = clusters.edges[0]
    built = images.build(images.WITH_TORCH[:1], lambda text: cluster.print_step("images", text))
    clusters.lab.load([images.together(built)], (edge,))
    digests = set()
    for name, fault in {"ranks-disturbed": FAULT, "ranks-undisturbed": ""}.items():
        clusters.offer(edge, name)
        resources = {"requests": {"cpu": "100m"}, "limits": {"cpu": "2"}}
        clusters.train(
            name,
            client_app=ranked_app.EXAMPLE + ranked_app.ROWS + fault,
            server_app=ranked_app.SERVER_APP,
            clusters={"minimum": 1},
            round={"deadlineSeconds": 900},
            client={"image": built[0].name, "processes": 2, "resources": resources},
        )
        status = clusters.ended(name)
        assert status["phase"] == "Completed", condition(status, "Failed")
        digests.add(status["model"]["sha256"])
    assert len(digests) == 1
