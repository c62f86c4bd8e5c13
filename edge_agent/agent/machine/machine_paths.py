"""The files of a machine's edge. The owner writes in `owner`, and only the agent in `state`."""

from __future__ import annotations

import dataclasses
import pathlib

from edge_agent.agent import config as configs
from edge_agent.agent.clients import client_workloads
from federation.audit import files as audit_files

CONFIG_NAME = "config.json"


@dataclasses.dataclass(frozen=True)
class MachinePaths:
    owner: pathlib.Path
    resources: pathlib.Path
    state: pathlib.Path
    sockets: pathlib.Path

    @classmethod
    def of(cls, config: configs.AgentConfig) -> MachinePaths:
        assert config.machine is not None
        assert config.resource_directory is not None
        owner, sockets = config.machine.owner_directory, config.machine.socket_directory
        return cls(
            *(path.absolute() for path in (owner, config.resource_directory, config.state_directory, sockets))
        )

    @property
    def agent(self) -> client_workloads.AgentPaths:
        return client_workloads.AgentPaths(self.state)

    @property
    def decisions(self) -> pathlib.Path:
        return self.owner / "decisions.json"

    @property
    def leaving(self) -> pathlib.Path:
        """`hanse leave` creates it. The agent then tells the hub, and ends."""
        return self.owner / "leaving"

    @property
    def socket(self) -> pathlib.Path:
        return self.sockets / "gate.sock"

    @property
    def lock(self) -> pathlib.Path:
        """The running agent holds it."""
        return self.state / "agent.lock"

    @property
    def agent_status(self) -> pathlib.Path:
        """The file's name stays, because commands and agents of other versions share it."""
        return self.state / "situation.json"

    @property
    def report(self) -> pathlib.Path:
        return self.state / "report.json"

    @property
    def stored_rules(self) -> pathlib.Path:
        """The digests of the rules that may omit knownMembers. Only an agent of 0.13.0 wrote this file."""
        return self.state / "stored-rules.txt"

    @property
    def reviews(self) -> pathlib.Path:
        return self.state / "reviews"

    @property
    def packages(self) -> pathlib.Path:
        return self.state / "packages"

    @property
    def building(self) -> pathlib.Path:
        """The files of the sandbox that builds an environment in `packages`."""
        return self.state / "building"

    @property
    def audit(self) -> pathlib.Path:
        return self.agent.gate_state / audit_files.DIRECTORY

    @property
    def witnessed_budgets(self) -> pathlib.Path:
        """The second record of budgets. It is outside the gate's directory, whose loss it shows."""
        return self.state / "witnessed-budgets.json"
