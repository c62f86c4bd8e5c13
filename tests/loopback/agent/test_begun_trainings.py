"""The whole agent of a cluster takes over a client of 0.12.0 under a rule that omits `approval`."""

import json

from edge_agent.agent.clients import setups
from edge_agent.gate import routes
from federation.runtime import processes
from tests.fakes import agent_link, wired_edge
from tests.fakes.wired_edge import NAMESPACE, WiredEdge

hub, edge = agent_link.hub, wired_edge.edge


async def test_a_running_client_keeps_its_approval_if_the_gate_has_lost_its_files(edge: WiredEdge) -> None:
    await edge.declare()
    await edge.allow()
    begun, new = edge.training(), edge.training("oncology")
    async with edge.running():
        edge.assign(begun)
        job = await edge.start(begun)
    processes.remove_tree(routes.locate_state(edge.paths.gate_state, job.name))
    setup = json.loads(job.manifest["metadata"]["annotations"][setups.ANNOTATION])
    del setup["error text"], setup["undeclared records"]
    annotations = {setups.ANNOTATION: json.dumps(setup)}
    await edge.api.patch("Job", job.name, NAMESPACE, {"metadata": {"annotations": annotations}})
    await edge.apply("EdgePolicy", "owner", spec={"rules": [{"name": "research"}]})

    async with edge.running():
        edge.assign(begun, new)
        status = await edge.read_status("EdgePolicy", "owner", lambda status: status.get("requests"))
        assert status["awaitingApproval"] == [f"{new.namespace}/{new.name}"]
        assert await edge.is_untouched(job)
