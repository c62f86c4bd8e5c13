"""An edge of a simulation, as its owner reaches it. Files take the place of the API server.

The agent writes a report among the run's logs. While the run lasts, the owner changes the file with the
edge's policies, which the agent reads again. Afterwards only the report and the audit log remain.
"""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import getpass
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from coordinator.models.training_view import Training
from edge_agent.agent.owner import owner_report
from federation.api import sentences
from federation.api.statuses.reasons import ClusterState
from federation.api.text import yaml_text
from federation.apps import bundle
from federation.apps import errors as app_errors
from federation.audit import files as audit_files
from federation.kube import client
from federation.system import durable
from hanse.common.display import failure_report
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access, rehearsed_decisions
from hanse.edge.audit import audit_sources
from hanse.edge.reviews import app_reviews
from hanse.installation import edge_manifests
from hanse.results import earlier_runs, edge_reports, outcomes


@dataclasses.dataclass(frozen=True)
class Simulated:
    """The edge `name` of the simulation whose results are in `run`."""

    session: Session
    run: Path
    name: str
    namespace: str = edge_manifests.NAMESPACE

    @property
    def is_live(self) -> bool:
        return not (self.run / outcomes.REPORT_FILE).exists() and outcomes.is_running(self.run)

    async def objects(self, kind: str) -> Sequence[client.Object]:
        report = self._report()
        reported = report.policies if kind == access.POLICY else report.datasets
        if not self.is_live:
            return [_without_activity(resource) for resource in reported]
        if kind == access.POLICY:
            with contextlib.suppress(FileNotFoundError):  # there is no policy, or the run is just ending
                statuses = {policy["metadata"]["name"]: policy["status"] for policy in reported}
                return [
                    policy | {"status": statuses.get(policy["metadata"]["name"], {})}
                    for policy in _policies_in(report.resource_directory)
                ]
        return reported

    async def annotate_policy(self, name: str, change: access.Annotate) -> None:
        with self._changed_policies() as policies:
            for policy in policies:
                if policy["metadata"]["name"] == name:
                    annotations = {**(policy["metadata"].get("annotations") or {}), **change(policy)}
                    policy["metadata"]["annotations"] = {
                        key: text for key, text in annotations.items() if text
                    }
            self._decisions().save(policies, self._report().apps_directory)

    async def add_policy(self, policy: client.Object) -> None:
        with self._changed_policies() as policies:
            name = policy["metadata"]["name"]
            policies[:] = [*(other for other in policies if other["metadata"]["name"] != name), policy]

    async def remove_policy(self, name: str) -> None:
        with self._changed_policies() as policies:
            policies[:] = [policy for policy in policies if policy["metadata"]["name"] != name]

    async def mark_reload(self, name: str, mark: str) -> None:
        raise Refused("a simulation does not read its data again; start it again")

    async def may(self, verb: str, name: str = "") -> bool:
        return True

    async def user(self) -> str:
        try:
            return getpass.getuser()
        except (KeyError, OSError):  # a container's user may have no name
            return ""

    async def app(self, digest: str) -> app_reviews.App | None:
        """The agent's copy is removed with the run, and is kept only if the owner has decided about it."""
        for path in (
            owner_report.app_file(self._report().apps_directory, digest),
            self.run / outcomes.APP_FILE,
            self._decisions().locate_app(digest),
        ):
            with contextlib.suppress(FileNotFoundError):
                if app := app_reviews.of_archive(path.read_bytes(), digest):
                    return app
        if directory := failure_report.app_directory(earlier_runs.training_of(self.run)):
            with contextlib.suppress(OSError, app_errors.AppError):  # the user has changed or removed it
                return app_reviews.of_archive(bundle.pack(Path(directory)).data, digest)
        return None

    async def audit_log(self, scratch: Path) -> audit_sources.Source:
        live = self._report().audit_directory
        directory = live if self.is_live and live.is_dir() else self.run / outcomes.AUDIT_LOGS / self.name
        if directory.is_dir():
            return audit_sources.in_directory(self.name, directory)
        return audit_sources.Source(self.name, [])

    def has_begun_log(self) -> bool:
        """The log's private key is made for its first line. After the run, only its status can tell."""
        if self.is_live:
            return (self._report().audit_directory.parent / audit_files.PRIVATE_KEY).exists()
        members = Training(earlier_runs.training_of(self.run)).clusters
        asked = [member.name for member in members if member.round or member.state != ClusterState.EXCLUDED]
        return self.name in asked or not members

    def _decisions(self) -> rehearsed_decisions.Decisions:
        training = Training(earlier_runs.training_of(self.run)).full_name
        return rehearsed_decisions.Decisions.of(self.run, training, self.name)

    def _report(self) -> owner_report.Report:
        choices = edge_reports.names(self.run)
        if self.name not in choices:
            others = f"choose {sentences.listed(choices)}, or " if choices else ""
            raise Refused(
                f"this run has no report of an edge {self.name}; {others}wait until it has started. Edges "
                "that share a process write none, so simulate with --as-owner EDGE"
            )
        path = edge_reports.file(self.run, self.name)
        try:
            return owner_report.Report.model_validate_json(path.read_bytes())
        except ValueError as error:
            raise Refused(f"{path} is damaged; run the simulation again") from error

    @contextlib.contextmanager
    def _changed_policies(self) -> Iterator[list[client.Object]]:
        """Yield the policies, and write them afterwards. Another page may do the same meanwhile."""
        if not self.is_live:
            raise Refused("this simulation has ended, so nothing was changed")
        directory = self._report().resource_directory
        lock = os.open(directory, os.O_RDONLY | os.O_CLOEXEC)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            policies = _policies_in(directory)
            yield policies
            durable.replace(
                directory / edge_reports.POLICIES_FILE, yaml_text.dump(policies).encode(), mode=0o600
            )
        finally:
            os.close(lock)


def _policies_in(directory: Path) -> list[client.Object]:
    text = (directory / edge_reports.POLICIES_FILE).read_text("utf-8")
    return [dict(document) for document in yaml_text.documents(text, edge_reports.POLICIES_FILE)]


def _without_activity(resource: client.Object) -> client.Object:
    """Nothing waits or runs after the end, whatever the agent has reported last."""
    return resource | {"status": {"privacy": resource["status"].get("privacy")}}
