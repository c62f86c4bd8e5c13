"""The backends of pooled edges: with a gate, and without one where nothing restricts what leaves."""

from __future__ import annotations

import dataclasses
import functools
import json
import pathlib
from collections.abc import Callable, Sequence

from edge_agent.agent import events
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import gate_access
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from edge_agent.gate import holds, routes
from edge_agent.policy import decision
from federation.api import manifests, meta
from federation.api.owner_rules import approvals
from federation.runtime import interface
from federation.wire.messages import assignments
from hanse.simulation.pool import config


@functools.lru_cache(maxsize=64)
def _parsed(document_json: str) -> meta.Resource | manifests.ConfigMap | None:
    """Copies of an edge share their resources, which nobody changes."""
    return manifests.parse(json.loads(document_json), config.RESOURCES_NAME)


class FixedDirectory(owner_files.Directory):
    """The owner's resources as they were at the start. So an edge without a gate never comes to need one.

    Raises: OSError, ManifestError.
    """

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        documents = json.loads((path / config.RESOURCES_NAME).read_bytes())
        self._resources = owner_files.resources_of([_parsed(json.dumps(document)) for document in documents])

    def read(self) -> owner_files.Resources:
        return self._resources

    def depends_on_time(self) -> bool:
        """Whether a decision can change by itself, because a rule has hours or an approval may expire."""
        return any(
            approvals.ANNOTATION in policy.metadata.annotations
            or any(rule.schedule for rule in policy.spec.rules)
            for policy in self._resources.policies
        )


class PooledBackend(process_backend.ProcessBackend):
    async def declared(self) -> owner_files.Resources:
        return self._directory.read()

    def follow_log(self, name: str) -> None:
        """Do nothing: the logs are among the results, and the hub would only pass their lines on."""

    async def prune(self, is_wanted: Callable[[str], bool]) -> None:
        """Do nothing: a pooled agent is never restarted, and a resumed one keeps the earlier clients."""


class _NoGate(gate_access.GateAccess):
    def publish(self, open_routes: Sequence[routes.Route]) -> None:
        pass

    def read_hold(self, route: routes.Route) -> holds.Hold | None:
        return None

    def read_activity(self, route: routes.Route) -> events.GateSees:
        return events.GateSees(route.uid, None)


class DirectBackend(PooledBackend):
    """Its clients connect to the aggregator with the edge's certificate."""

    has_audit_log = False  # one without the replies would say that nothing has left

    @functools.cached_property
    def has_fixed_decisions(self) -> bool:
        return isinstance(self._directory, FixedDirectory) and not self._directory.depends_on_time()

    @functools.cached_property
    def gate(self) -> gate_access.GateAccess:
        return _NoGate(self.paths.routes, self.paths.gate_state, self.paths.pass_authority)

    def _choose_upstream(
        self, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> client_workloads.Upstream:
        # This names the fields that need no gate, so that a new restriction is refused too.
        restrictions = dataclasses.replace(
            allowed,
            limits={},
            policy="",
            other_rules=(),
            signed_by=(),
            queue=None,
            setup={},
            allows_output=False,
            is_simulated=False,
        )
        if restrictions != decision.Allowed(allowed.rule) or offer.protection is not None:
            raise interface.WorkloadImpossible(
                assignment.name, f"rule {allowed.rule} needs a gate, and this edge has none; use --no-pool"
            )
        return client_workloads.Upstream(
            assignment.aggregator_address,
            assignment.aggregator_server_name,
            credential_directory=self.paths.client_credentials(assignment),
        )
