"""Starts a training on each system, as its manual does for real sites: separate processes, with TLS.

The process that stands for the server is named SERVER in each group. All listen on loopback only.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import json
import shutil
import sys
from pathlib import Path

from hanse.simulation import local_run
from hanse.simulation.local import scenario
from tests.bench import hanse, processes, stock
from tests.bench.realistic import lines
from tests.chaos import federation as chaos
from tests.fakes import ports

APPS = Path(__file__).resolve().parent / "apps"
SERVER, SUBMISSION = stock.SERVER, stock.SUBMISSION
SITES = ("site-1", "site-2")

_START_SECONDS = 300.0
_ADMIN = "admin@bench.example"


@dataclasses.dataclass(frozen=True)
class Workload:
    """width: of the model. steps: of each site in each round. timings, network: see `task.train`."""

    rounds: int
    width: int
    steps: int
    timings: Path
    network: str

    @property
    def run_config(self) -> dict[str, object]:
        numbers = {"num-server-rounds": self.rounds, "width": self.width, "steps": self.steps}
        return {**numbers, "network": self.network, "timings-file": str(self.timings)}


def start_hanse(group: processes.Group, workload: Workload, network: lines.Lines) -> None:
    """A coordinator, and two agents with gates. All settings are the defaults."""
    directory, hosts = group.directory, chaos.Hosts.of(0)
    hanse.write_federation(directory / "federation", APPS / "flower", workload.run_config, len(SITES))
    plan = scenario.read(directory / "federation")
    scenario.write_hub(plan, directory / "hub.yaml")
    for port in (chaos.CONTROL_PORT, chaos.EXCHANGE_PORT):
        network.of_each_connection(hosts.dialled, hosts.listening, port)

    def start(name: str, module: str, config: dict[str, object]) -> None:
        common = {"trust_domain": "hanse.local", "state_directory": str(directory / name)}
        (directory / f"{name}.json").write_text(json.dumps(common | config), encoding="utf-8")
        group.start(name, [sys.executable, "-P", "-m", module, "--config", str(directory / f"{name}.json")])

    expires_at = dt.datetime.now(dt.UTC) + dt.timedelta(hours=1)
    tokens = {edge.name: local_run.new_token(edge.name, expires_at) for edge in plan.edges}
    hub_config: dict[str, object] = {
        "enrollment_listen": f"{hosts.listening}:{chaos.ENROLLMENT_PORT}",
        "control_listen": f"{hosts.listening}:{chaos.CONTROL_PORT}",
        "aggregator_listen": f"{hosts.listening}:{chaos.EXCHANGE_PORT}",
        "advertised_host": hosts.dialled,
        "resources": [str(directory / "hub.yaml")],
        "join_tokens": [record for _, record in tokens.values()],
        "model_store": f"file://{directory / 'models'}",
    }
    start(SERVER, "coordinator", hub_config)
    endpoints = directory / SERVER / "endpoints.json"
    group.wait_until(endpoints.exists, "the coordinator", _START_SECONDS)
    for edge in plan.edges:
        token_file, resources = directory / f"{edge.name}.token", directory / f"{edge.name}-resources"
        token_file.touch(mode=0o600)
        token_file.write_text(tokens[edge.name][0], encoding="ascii")
        scenario.write_edge(edge, resources)
        agent_config: dict[str, object] = {
            "cluster": edge.name,
            "enrollment_address": hub_config["enrollment_listen"],
            "token_file": str(token_file),
            "ca_pin": json.loads(endpoints.read_bytes())["ca_pin"],
            "resource_directory": str(resources),
        }
        start(edge.name, "edge_agent", agent_config)


def start_flower(group: processes.Group, workload: Workload, network: lines.Lines) -> None:
    stock.deploy(group, APPS / "flower", workload.run_config, through=network.of_one_site)


def start_nvflare(group: processes.Group, workload: Workload, network: lines.Lines) -> None:
    """A provisioned project with mutual TLS. A server with the name localhost listens on loopback."""
    directory, port = group.directory, ports.reserve()
    sites: list[dict[str, object]] = [
        {
            "name": site,
            "type": "client",
            "connect_to": {"host": "localhost", "port": network.of_one_site(port)},
        }
        for site in SITES
    ]
    server: dict[str, object] = {"name": "localhost", "type": "server", "fed_learn_port": port}
    admin: dict[str, object] = {"name": _ADMIN, "type": "admin", "role": "project_admin"}
    builders = ("workspace.Workspace", "static_file.StaticFile", "cert.Cert", "signature.Signature")
    project = {
        "api_version": 3,
        "name": "bench",
        "description": "",
        "participants": [{**participant, "org": "bench"} for participant in [server, *sites, admin]],
        "builders": [{"path": f"nvflare.lighter.impl.{builder}Builder"} for builder in builders],
    }
    (directory / "project.yml").write_text(json.dumps(project), encoding="utf-8")
    group.complete("provision", [stock.tool("nvflare"), "provision", "-p", "project.yml"], _START_SECONDS)
    kits = directory / "workspace" / "bench" / "prod_00"
    # By default, the server keeps jobs in one place for all projects of a machine.
    resources = kits / "localhost" / "local" / "resources.json.default"
    resources.write_text(resources.read_text("utf-8").replace("/tmp/nvflare", str(directory)), "utf-8")

    def start(name: str, kit: str, role: str, *settings: str) -> None:
        """Run the command of a kit's start.sh, which would leave the process in the background."""
        command = [sys.executable, "-u", "-m", f"nvflare.private.fed.app.{role}.{role}_train"]
        command += ["-m", str(kits / kit), "-s", f"fed_{role}.json", "--set", "secure_train=true", *settings]
        group.start(name, [*command, "org=bench", "config_folder=config"], {"MALLOC_ARENA_MAX": "4"})

    start(SERVER, "localhost", "server")
    group.wait_until(lambda: "Server started" in group.said(SERVER), "NVFLARE's server", _START_SECONDS)
    for site in SITES:
        start(site, site, "client", f"uid={site}")
    group.wait_until(
        lambda: all("Successfully registered" in group.said(site) for site in SITES),
        "NVFLARE's clients",
        _START_SECONDS,
    )
    for script in (*(APPS / "nvflare").glob("*.py"), APPS / "flower" / "resnet" / "task.py"):
        shutil.copy(script, directory)
    arguments = (kits / _ADMIN, workload.rounds, workload.width, workload.steps, workload.timings)
    group.start(SUBMISSION, [sys.executable, "job.py", *map(str, arguments), workload.network])
