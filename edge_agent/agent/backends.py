"""The interface between the agent and the place where its clients run: local processes, sandboxes or a
Kubernetes namespace.
"""

# ruff: noqa: B027  (empty methods are defaults)

from __future__ import annotations

import abc
import dataclasses
import functools
import math
import platform
from collections.abc import Callable
from typing import TYPE_CHECKING

from edge_agent.agent.clients import app_downloads, app_environments, client_workloads, setups
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import gate_access
from edge_agent.agent.owner import owner_files, owner_report, owner_usage
from edge_agent.parts import division_files
from edge_agent.policy import decision
from federation.api.owner_rules import app_packages, approvals
from federation.apps import contents
from federation.runtime import interface
from federation.wire.messages import assignments

if TYPE_CHECKING:  # a simulation does not need the Kubernetes client
    from edge_agent.agent.owner import owner_apps
    from edge_agent.agent.serving import model_servers

POLL_SECONDS = 1.0


@dataclasses.dataclass(frozen=True, slots=True)
class ExistingClient:
    """A client that an earlier agent started, by the name of its workload. `hub` is the hub that
    assigned it.
    """

    name: str
    hub: str
    assignment: assignments.Checked
    setup: setups.Setup


_own_packages = functools.cache(contents.installed)


class Backend(abc.ABC):
    """Where one agent's clients run and its owner's resources are. A backend overrides what applies to it."""

    runtime: interface.Runtime
    paths: client_workloads.AgentPaths
    bundle_store: app_downloads.BundleStore
    default_image = ""
    """The image of clients whose training names none. Empty where clients need no image."""
    processor = platform.machine()
    """That of the clients' machines, for which the hub needs an app's wheels."""
    servers: model_servers.ModelServers | None = None
    """Runs model servers; None where there can be none."""
    reviewed_apps: owner_apps.ReviewedApps | owner_report.Writer | None = None
    """Keeps apps for the owner's review; None where no one reviews them."""
    mirror: approvals.Mirror | None = None
    """How wheels come from the owner's mirror; None without one."""
    is_simulated = False
    """Whether the user of the hub also owns the data."""
    has_audit_log = True
    keeps_state = True
    """Whether a client's saved state outlives its pod or process."""
    gate_storage_problem = ""
    """Why the gate's state does not outlive the agent, as a sentence; empty if it does."""

    @functools.cached_property
    def has_fixed_decisions(self) -> bool:
        """Whether nothing at the edge can change a decision: no edit, no clock, no gate and no budget."""
        return False

    @functools.cached_property
    def poll_seconds(self) -> float:
        """How often the agent reads the owner's files and the clients' logs, and checks schedules."""
        return math.inf if self.has_fixed_decisions else POLL_SECONDS

    @functools.cached_property
    def witnessed_budgets(self) -> dict[str, float]:
        """The second record of `sample_and_aggregate.admission`. A cluster keeps it over restarts."""
        return {}

    @functools.cached_property
    def gate(self) -> gate_access.GateAccess:
        return gate_access.GateAccess(self.paths.routes, self.paths.gate_state, self.paths.pass_authority)

    @abc.abstractmethod
    async def declared(self) -> owner_files.Resources:
        """Return the owner's current datasets and policies. The same object is returned while nothing has
        changed.
        """

    def restrict(
        self,
        assignment: assignments.Checked,
        decided: decision.Decision,
        eventual: Callable[[], decision.Decision],
    ) -> decision.Decision:
        """Return the policy's decision, or a refusal of what cannot run or be enforced here.

        eventual: returns the decision after all waiting.
        """
        return decided

    def find_installed(self, brought: app_packages.Summary) -> approvals.Installed:
        """Return what clients have of an app's packages. Outside a cluster, they have the agent's own."""
        versions = {name: version for name, version in _own_packages().items() if name in brought.names}
        return approvals.Installed(python=".".join(platform.python_version_tuple()[:2]), packages=versions)

    def setup_of(self, allowed: decision.Allowed, offer: offers.Offer) -> setups.Setup:
        """Return what `workload` takes from the dataset and from this edge's settings."""
        return setups.of_offer(offer)

    async def existing_clients(self) -> tuple[ExistingClient, ...]:
        """Return the clients that an earlier agent left. Clients without a readable annotation
        are stopped.
        """
        return ()

    async def provide_environment(
        self,
        assignment: assignments.Checked,
        report: app_environments.Report,
        hub_wheels: app_environments.HubWheels,
    ) -> None:
        """Return when the app's packages and files are ready for `workload`. It may be cancelled.

        Local processes inherit the environment that the simulation has built.

        Raises: app_environments.NoEnvironment, and as `workload`.
        """

    @abc.abstractmethod
    async def workload(
        self, hub: str, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> interface.Workload:
        """Return the client's workload, after preparing its data, app and credentials.

        Raises: offers.DatasetUnavailable; interface.RuntimeFailure (RuntimeUnavailable may be retried);
            pydantic.ValidationError; OSError.
        """

    @abc.abstractmethod
    async def division_workload(
        self, client: interface.Workload, offer: offers.Offer, order: division_files.PartitionRequest
    ) -> interface.Workload:
        """Return what must succeed before the copies of a private client start. Raises: as `workload`."""

    @abc.abstractmethod
    async def copy_workload(
        self,
        client: interface.Workload,
        assignment: assignments.Checked,
        offer: offers.Offer,
        order: division_files.PartitionRequest,
        copy: int,
    ) -> interface.Workload:
        """Return the client beside one part of the data. Raises: interface.RuntimeFailure, OSError."""

    async def show_usage(self, usage: owner_usage.Usage) -> None:
        """Show the owner what waits and what runs, in statuses or in a report."""

    def follow_log(self, name: str) -> None:
        """Start to collect new lines of this client's log.

        Only local processes need this. Elsewhere, live lines leave only through the gate.
        """

    async def new_lines(self, name: str) -> list[str]:
        """Return the complete lines since the last call; only the latest if there are too many."""
        return []

    @abc.abstractmethod
    async def discard(self, assignment: assignments.Checked) -> None:
        """Remove the assignment's files and its client's saved state."""

    @abc.abstractmethod
    async def prune(self, is_wanted: Callable[[str], bool]) -> None:
        """Remove leftovers of an earlier agent. `is_wanted` takes the name of a workload."""
