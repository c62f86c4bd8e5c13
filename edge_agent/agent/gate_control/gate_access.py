"""The agent's side of the gate: publishes routes, issues passes, and reads why the gate holds a route."""

from __future__ import annotations

import datetime as dt
import functools
import pathlib
from collections.abc import Callable, Sequence

from edge_agent.agent import events
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import allowances, revisions
from edge_agent.gate import activity, holds, local_certificates, routes
from edge_agent.policy import decision
from federation.runtime import processes
from federation.system import durable
from federation.trust import directory
from federation.wire.messages import assignments


def interpret_hold(
    route: routes.Route, hold: holds.Hold | None, now: dt.datetime
) -> events.Decided | events.GateHolds:
    """Return the lifecycle's event for a route's hold. One that stops the client replaces the decision."""
    if hold is None or (hold.until is not None and now >= hold.until):
        return events.GateHolds(route.uid)
    if hold.stops_client:
        return events.Decided(route.uid, decision.Waiting(hold.reason, route.rule, hold.until, hold.message))
    return events.GateHolds(route.uid, hold.reason, hold.message)


class GateAccess:
    """The two directories that the agent shares with its gate. Methods block briefly, and raise OSError."""

    def __init__(
        self, routes_directory: pathlib.Path, state_directory: pathlib.Path, authority_directory: pathlib.Path
    ) -> None:
        """Take the two directories of `GateConfig`, and one that only the agent needs."""
        self._authority_directory = authority_directory
        self.routes_directory = routes_directory
        self.state_directory = state_directory
        self._routes = routes.RouteDirectory(routes_directory)
        self.allowances = allowances.Allowances(state_directory)
        self.revisions = revisions.Revisions(state_directory)

    @functools.cached_property
    def _authority(self) -> local_certificates.Authority:
        return local_certificates.Authority(self._authority_directory)

    def certify_gate(self) -> None:
        """Write the gate's certificate. The gate listens once it has one."""
        directory.write(self.routes_directory / routes.SERVER, self._authority.issue_for_gate())

    def issue_pass(self, assignment: assignments.Checked, copy: int = 0) -> directory.Material:
        """Return the credentials of a client. Earlier ones stay valid."""
        name = client_workloads.make_name(assignment.uid, assignment.name)
        revision = self.revisions.read_number(name)
        purpose = local_certificates.compute_purpose(assignment.dataset, assignment.proven_digest, revision)
        return self._authority.issue(local_certificates.Pass(name, copy, purpose))

    def build_route(
        self, hub: str, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> routes.Route:
        name = client_workloads.make_name(assignment.uid, assignment.name)
        # A trainer's average needs its divisor as its weight, also after the owner has corrected the count.
        trainer_persons = None if allowed.privacy is None else allowed.privacy.trainer_persons
        return routes.Route(
            name=name,
            hub=hub,
            namespace=assignment.namespace,
            training=assignment.name,
            uid=assignment.uid,
            rounds=assignment.rounds,
            dataset=assignment.dataset,
            app_digest=assignment.proven_digest,
            policy=allowed.policy,
            rule=allowed.rule,
            aggregator_address=assignment.aggregator_address,
            aggregator_server_name=assignment.aggregator_server_name,
            credential_directory=self.routes_directory / name / client_workloads.CREDENTIALS.name,
            egress_bytes_per_day=allowed.egress_bytes_per_day,
            egress_rule=allowed.egress_rule,
            higher_limits=allowed.higher_limits,
            release=allowed.release,
            approved_replies=allowed.approved_replies,
            approval=allowed.approval,
            allowance=allowed.allowance,
            sharing=allowed.sharing,
            masks=allowed.masks,
            attestation=allowed.attestation,
            run_config=assignment.run_config if allowed.masks or allowed.attestation else None,
            strategy=assignment.strategy if allowed.attestation else None,
            privacy=allowed.privacy,
            data_revision=allowed.data_revision or None,
            idles=bool(allowed.idle_seconds) or None,
            sends_output=allowed.sends_output or None,
            only_message_type=None if assignment.evaluates is None else "evaluate",
            examples=None if allowed.release is None else trainer_persons or offer.examples,
        )

    def publish(self, open_routes: Sequence[routes.Route]) -> None:
        """Make these the only routes. If one cannot be written, its earlier version does not stay open."""
        published = self._routes.read()
        for name in published.keys() - {route.name for route in open_routes}:
            self._routes.withdraw(name)
        changed = []
        for route in open_routes:
            earlier = published.get(route.name)
            if not route.aggregator_address and earlier is not None:
                # A restarted hub does not know the address at first, while the aggregator continues.
                place = earlier.model_dump(include={"aggregator_address", "aggregator_server_name"})
                route = route.model_copy(update=place)
            if route != earlier and route.aggregator_address:
                self._routes.withdraw(route.name)
                changed.append(route)
        for route in changed:
            self._routes.publish(route)

    def mark_failure(self, name: str, has_failed: bool) -> None:
        """Tell the gate whether to wait for a client. A changed route would show the moment to the hub."""
        mark = routes.locate_failure_mark(self.state_directory, name)
        if not has_failed:
            mark.unlink(missing_ok=True)
        elif mark.parent.exists() and not mark.exists():
            durable.replace(mark, b"")

    def read_hold(self, route: routes.Route) -> holds.Hold | None:
        return holds.HoldFile(self.routes_directory, route).read()

    def read_activity(self, route: routes.Route) -> events.GateSees:
        return events.GateSees(route.uid, activity.read(self.routes_directory, route.name))

    def discard(self, name: str) -> None:
        """Remove a client's route, its certificate, and the messages that the gate has kept for it."""
        self._routes.withdraw(name)
        processes.remove_tree(self.routes_directory / name)
        processes.remove_tree(routes.locate_state(self.state_directory, name))
        self.revisions.forget(name)

    def remove_credentials(self) -> None:
        """Remove the certificates with which the gate connects. It waits until there are new ones."""
        for path in list(self.routes_directory.glob(f"client-*/{client_workloads.CREDENTIALS.name}")):
            processes.remove_tree(path)

    def prune(self, is_wanted: Callable[[str], bool]) -> None:
        """Discard what an earlier agent has left."""
        for parent in (self.routes_directory, routes.locate_state(self.state_directory)):
            for path in list(parent.glob("client-*")):
                if not is_wanted(path.name):
                    self.discard(path.name)
