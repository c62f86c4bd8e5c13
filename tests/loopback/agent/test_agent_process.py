"""The edge agent as the process that it is: started by its module, with a real client below it."""

import asyncio
import json
import os
import pathlib
import select
import signal
import sys

import pytest

from federation.apps import bundle
from federation.trust import tls
from federation.wire import hanse_pb2
from tests.fakes import agent_link, apps

hub = agent_link.hub
ROOT = pathlib.Path(__file__).parents[3]


def wait_until_gone(pid_descriptor: int) -> None:
    """Block until the process behind a pidfd is gone."""
    select.select([pid_descriptor], [], [])
    os.close(pid_descriptor)


def write_config(
    tmp_path: pathlib.Path, the_hub: agent_link.AgentsHub, address: str, code: str = ""
) -> pathlib.Path:
    """Write what the agent needs, and make its app a real Flower app."""
    code += "from flwr.clientapp import ClientApp\n\nclient = server = ClientApp()\n"
    the_hub.app = bundle.pack(apps.write(tmp_path / "flower-app", code=code))
    edge = agent_link.RunningAgent(tmp_path, the_hub, address)
    path = tmp_path / "agent.json"
    config = {
        "cluster": "budapest",
        "enrollment_address": address,
        "token_file": str(edge.invitation.token_file),
        "ca_pin": the_hub.authority.pin,
        "trust_domain": "hanse.local",
        "resource_directory": str(edge.declared),
        "state_directory": str(tmp_path / "state"),
    }
    path.write_text(json.dumps(config))
    return path


async def start(config: pathlib.Path) -> asyncio.subprocess.Process:
    return await asyncio.create_subprocess_exec(
        sys.executable,
        *("-m", "edge_agent", "--config", str(config)),
        cwd=ROOT,
        stdin=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={**os.environ, tls.VARIABLE: ""},  # the agent sets it by itself
    )


async def client_of(agent: asyncio.subprocess.Process) -> int:
    """Read the agent's log up to the start of its client; return a pidfd of it."""
    assert agent.stderr is not None
    async for line in agent.stderr:
        event = json.loads(line)
        if event["event"] == "client started":
            return os.pidfd_open(int(event["pid"]))
    raise AssertionError("the agent's log ended")


@pytest.mark.slow
@pytest.mark.process
@pytest.mark.parametrize("how", ["terminated", "killed", "lifeline closed", "sent away"])
@pytest.mark.linux
async def test_no_client_outlives_its_agent(hub, tmp_path: pathlib.Path, how: str) -> None:
    """However the agent ends, its clients end too; asked to end, it ends with 0."""
    the_hub, address = hub
    config = await asyncio.to_thread(write_config, tmp_path, the_hub, address)
    the_hub.want(the_hub.assignment())
    agent = await start(config)
    try:
        client = await client_of(agent)
        await the_hub.hear_state("RUNNING")
        if how == "terminated":
            agent.terminate()
        elif how == "killed":
            agent.kill()
        elif how == "lifeline closed":
            agent.stdin.close()
        else:
            goodbye = hanse_pb2.Goodbye(reason="Expelled", message="expelled", may_return=False)
            the_hub.to_say.put_nowait(hanse_pb2.HubMessage(goodbye=goodbye))
        await asyncio.to_thread(wait_until_gone, client)
        await agent.communicate()
        want = {"killed": -signal.SIGKILL, "sent away": 3}.get(how, 0)
        assert agent.returncode == want
        assert how == "killed" or not await asyncio.to_thread((tmp_path / "state" / "data").exists)
    finally:
        if agent.returncode is None:
            agent.kill()
            await agent.wait()


@pytest.mark.slow
@pytest.mark.process
async def test_the_agents_packages_hide_none_of_an_app(hub, tmp_path: pathlib.Path) -> None:
    """`import datasets` must not find `edge_agent/agent/datasets`."""
    the_hub, address = hub
    report = tmp_path / "origin"
    code = (
        "import importlib.util, os, pathlib\n"
        f"pathlib.Path({str(report)!r}).write_text(str(importlib.util.find_spec('datasets')))\n"
        "os._exit(0)\n"
    )
    config = await asyncio.to_thread(write_config, tmp_path, the_hub, address, code)
    assignment = the_hub.assignment()
    assignment.run_config_json = "{}"
    the_hub.want(assignment)
    agent = await start(config)
    try:
        await the_hub.hear_state("STOPPED")
    finally:
        agent.terminate()
        await agent.communicate()
    assert "edge_agent" not in report.read_text()
