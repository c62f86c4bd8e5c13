"""The edge on this machine, as its owner reaches it: see `access.Edge`. Files take the place of the API
server.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import fcntl
import getpass
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from edge_agent.agent.machine import agent_status, disk, owner_rules
from edge_agent.agent.owner import owner_objects, owner_report
from edge_agent.policy import overlaps
from federation.api import dataset, meta, policy
from federation.api.statuses import conditions, reasons
from federation.audit import files as audit_files
from federation.kube import client
from federation.system import durable, strict_paths
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.audit import audit_sources
from hanse.edge.membership import leaving
from hanse.edge.reviews import app_reviews
from hanse.installation import edge_manifests

FAULT = "manifests"
"""The name of the policy that stands for unusable files. As on a cluster, it denies everything."""


@dataclasses.dataclass(frozen=True)
class OnMachine:
    session: Session
    machine: machines.Machine
    namespace: str = edge_manifests.NAMESPACE

    def resources(self) -> list[owner_rules.Resource]:
        """Return what is in force, and with each private dataset what it has spent. Raises: Refused."""
        try:
            loaded = owner_rules.load(self.machine.at)
        except owner_rules.Unusable as error:
            raise Refused(f"{error}; until then, nothing runs on this edge") from error
        statuses = _statuses(self._report().datasets)
        return [
            item.model_copy(update={"status": dataset.EdgeDatasetStatus.model_validate(statuses[item.name])})
            if isinstance(item, dataset.EdgeDataset) and item.name in statuses
            else item
            for item in loaded
        ]

    async def objects(self, kind: str) -> Sequence[client.Object]:
        current, is_running = self.machine.read_status(), agent_status.is_running(self.machine.at)
        try:
            resources = self.resources()
            if current.rules_problem and is_running:  # root reads files that the agent cannot
                raise Refused(f"{current.rules_problem}; until then, nothing runs on this edge")
        except Refused as error:
            if kind == policy.EdgePolicy.INFO.kind:
                return [_denying(str(error)), *self._stops()]
            return [item | {"status": item["status"] | {"trainings": []}} for item in self._report().datasets]
        if kind == policy.EdgePolicy.INFO.kind:
            statuses = _statuses(self._report().policies) if is_running else {}
            return [
                _policy(item, statuses.get(item.name, {}), current)
                for item in resources
                if isinstance(item, policy.EdgePolicy)
            ]
        declared = [item for item in resources if isinstance(item, dataset.EdgeDataset)]
        return [self._dataset(item, declared, current, is_running) for item in declared]

    def _dataset(
        self,
        item: dataset.EdgeDataset,
        peers: Sequence[dataset.EdgeDataset],
        current: agent_status.AgentStatus,
        is_running: bool,
    ) -> client.Object:
        reason = reasons.EdgeDatasetReason
        if not is_running:
            link = f"{current.end or 'the agent does not run'}; {self.machine.how_to_start}"
        else:
            link = "" if current.is_connected else current.connection_error or "the agent connects to the hub"
        fault = disk.problem(self.machine.at) or current.capabilities.sandbox_problem
        fault = fault or current.dataset_problems.get(item.spec.name, "")
        status = item.status.manifest() if item.status else {}
        status["conditions"] = [
            conditions.condition("Connected", not link, reason.NO_SESSION, link)
            if link
            else conditions.condition(
                "Connected", True, reason.SESSION_OPEN, "the agent is connected to the hub"
            ),
            *(
                [conditions.condition("Available", False, reason.VOLUME_NOT_SUPPORTED, fault)]
                if fault
                else []
            ),
            *overlaps.build_conditions(item.spec, (peer.spec for peer in peers)),
        ]
        return item.manifest() | {"status": status if is_running else status | {"trainings": []}}

    async def annotate_policy(self, name: str, change: Callable[[client.Object], Mapping[str, str]]) -> None:
        with self._changed_decisions() as decided:
            policies = {item.name: item for item in self.resources() if isinstance(item, policy.EdgePolicy)}
            if name not in policies:
                raise Refused(f"EdgePolicy {name} is no longer in {self.machine.at.resources}")
            changed = {**decided.annotations.get(name, {}), **change(policies[name].manifest())}
            # As on a cluster, approvals go with their policy.
            decided.annotations = {key: old for key, old in decided.annotations.items() if key in policies}
            decided.annotations[name] = changed

    async def add_policy(self, policy: client.Object) -> None:
        with self._changed_decisions() as decided:
            decided.policies[policy["metadata"]["name"]] = policy

    async def remove_policy(self, name: str) -> None:
        with self._changed_decisions() as decided:
            if decided.policies.pop(name, None) is None:
                raise Refused(
                    f"EdgePolicy {name} is in a manifest in {self.machine.at.resources}; remove it there"
                )

    async def mark_reload(self, name: str, mark: str) -> None:
        with self._changed_decisions() as decided:
            decided.reloads[name] = mark

    async def may(self, verb: str, name: str = "") -> bool:
        return os.access(self.machine.at.owner, os.W_OK)

    async def user(self) -> str:
        with contextlib.suppress(KeyError, OSError):  # a container's user may have no name
            return (os.geteuid() == 0 and os.environ.get("SUDO_USER")) or getpass.getuser()
        return ""

    async def app(self, digest: str) -> app_reviews.App | None:
        try:
            archive = owner_report.app_file(self.machine.at.reviews, digest).read_bytes()
        except FileNotFoundError:
            return None
        return app_reviews.of_archive(archive, digest)

    async def audit_log(self, scratch: Path) -> audit_sources.Source:
        return audit_sources.of_machine(self.machine)

    def has_begun_log(self) -> bool:
        """The log's private key is made for its first line, and is not in the log's directory."""
        return strict_paths.exists(self.machine.at.agent.gate_state / audit_files.PRIVATE_KEY)

    def trainings(self) -> list[str]:
        """Return those that use a dataset now."""
        return (
            leaving.trainings_on(self._report().datasets) if agent_status.is_running(self.machine.at) else []
        )

    def _report(self) -> owner_report.Report:
        at = self.machine.at
        with contextlib.suppress(FileNotFoundError, ValueError):
            return owner_report.Report.model_validate_json(at.report.read_bytes())
        return owner_report.Report(
            resource_directory=at.resources, apps_directory=at.reviews, audit_directory=at.audit
        )

    def _stops(self) -> list[client.Object]:
        with contextlib.suppress(owner_rules.Unusable):
            return list(owner_rules.decisions(self.machine.at).policies.values())
        return []

    @contextlib.contextmanager
    def _changed_decisions(self) -> Iterator[owner_rules.Decisions]:
        """Yield the decisions, and write them afterwards. A page may do the same meanwhile."""
        at = self.machine.at
        lock = os.open(at.owner, os.O_RDONLY | os.O_CLOEXEC)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            decided = owner_rules.decisions(at)
            yield decided
            write_for_agent(at.decisions, decided.model_dump_json(indent=1))
        except owner_rules.Unusable as error:
            raise Refused(str(error)) from error
        finally:
            os.close(lock)


def write_for_agent(path: Path, text: str) -> None:
    """Write a file that the agent can read through the group of its directory, whatever the umask."""
    with durable.replacing(path) as partial:
        partial.touch(0o600)
        partial.write_text(text, "utf-8")
        os.chown(partial, -1, path.parent.stat().st_gid)
        partial.chmod(0o640)


def _statuses(reported: Sequence[client.Object]) -> dict[str, client.Object]:
    return {item["metadata"]["name"]: item["status"] for item in reported}


def _policy(
    item: policy.EdgePolicy, reported: client.Object, current: agent_status.AgentStatus
) -> client.Object:
    status = owner_objects.policy_status(item, dt.datetime.now(dt.UTC)).manifest() | reported
    if head := current.audit_head:
        status["audit"] = {"sequence": head.sequence, "head": head.digest, "publicKey": head.public_key}
    return item.manifest() | {"status": status}


def _denying(problem: str) -> client.Object:
    enforced = conditions.condition("Enforced", False, reasons.EdgePolicyReason.INVALID_RULE, problem)
    return {
        "apiVersion": meta.API_VERSION,
        "kind": policy.EdgePolicy.INFO.kind,
        "metadata": {"name": FAULT},
        "spec": {"rules": [{"name": "not-readable", "effect": "Deny"}]},
        "status": {"conditions": [enforced]},
    }
