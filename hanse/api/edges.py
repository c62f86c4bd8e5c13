"""What a data owner does with an edge, with the permissions of a kubeconfig."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from typing import Any, Literal

from federation.audit import events
from hanse.api import calls
from hanse.api.tables import Table
from hanse.common.api_server import kube_api
from hanse.common.session import time_spans
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.audit import audit_logs, audit_reports, audit_sources, budgets
from hanse.edge.datasets import reloads, uploads
from hanse.edge.membership import bandwidth_limits, joining, leaving
from hanse.edge.reviews import approvals, halts, policy_trials, stops
from hanse.installation import edge_manifests


class Edge:
    """The cluster of a data owner. Each call makes its own connection.

    kubeconfig, context: as for kubectl (default: KUBECONFIG or ~/.kube/config, and its current context).
    namespace: of the edge agent.
    """

    def __init__(
        self,
        kubeconfig: calls.PathLike | None = None,
        *,
        context: str | None = None,
        namespace: str = edge_manifests.NAMESPACE,
    ) -> None:
        self._cluster = calls.Cluster.of(kubeconfig, context)
        self._namespace = namespace

    def join(
        self,
        hub: str = "",
        *,
        token: str = "",
        ca_hash: str = "",
        name: str = "",
        labels: Mapping[str, str] | None = None,
        registry: str | None = None,
        image_tag: str = "",
        client_state: Literal["claim", "pod"] | None = None,
        storage_class: str = "",
        proxy: str = "",
        upload_limit: str = "",
        download_limit: str = "",
        pull_secret: str = "",
        skip_checks: bool = False,
        replace_hub: bool = False,
        timeout: float | str = "5m",
        quiet: bool = False,
    ) -> None:
        """Install the agent and wait until it is connected, as `hanse join --apply` with the same options.

        On an edge that has joined, it upgrades the agent and needs no argument.
        """
        with calls.session(self._cluster, quiet=quiet) as session:
            if client_state not in (None, *edge_manifests.ClientState):
                raise Refused(f"client_state is {client_state!r}; want claim or pod")
            request = joining.Request(
                hub=hub,
                token=token,
                ca_hash=ca_hash,
                name=name,
                labels=labels,
                namespace=self._namespace,
                registry=registry,
                image_tag=image_tag,
                client_state=edge_manifests.ClientState(client_state) if client_state else None,
                storage_class=storage_class,
                proxy=proxy,
                pull_secret=pull_secret,
                replaces_hub=replace_hub,
                may_rename=True,
                bandwidth=bandwidth_limits.check(upload_limit, download_limit),
            )
            session.run(joining.join, request, timeout=time_spans.seconds(timeout), skip_checks=skip_checks)

    def leave(self, *, timeout: float | str = "2m") -> None:
        """Tell the hub, and delete the agent and its clients. Datasets, policies and the audit log stay."""
        with calls.session(self._cluster) as session:
            seconds, plan = time_spans.seconds(timeout), session.run(leaving.plan, self._namespace)
            for line in plan.lines(self._namespace):
                session.reporter.progress(line)
            session.run(leaving.leave, self._namespace, plan, timeout=seconds)
            if plan.notice.is_member:
                session.note(plan.notice.sentence())

    def upload(
        self,
        source: calls.PathLike,
        claim: str,
        *,
        replace: bool = False,
        folder: str = "",
        change_group: bool = False,
    ) -> list[str]:
        """Copy a file, or those below a directory, into a PVC. Return those that it did not have yet.

        folder: the target within the PVC (default: its root).
        change_group: let Kubernetes give every file in the PVC Hanse's group and group access.
        """
        with calls.session(self._cluster) as session:
            upload = session.run(
                uploads.upload,
                self._namespace,
                calls.path(source),
                claim,
                replace=replace,
                folder=folder,
                change_group=change_group,
            )
            return list(upload.copied)

    def waiting(self) -> Table:
        """Return a row for each `training` that waits for your approval, with its `policy` and `terms`."""
        with calls.session(self._cluster) as session:
            return Table(access.run(session, self._namespace, approvals.waiting))

    def review(self, training: str, *, request: str = "", save: calls.PathLike | None = None) -> Table:
        """Return what a training (NAMESPACE/NAME) asks for: a row for each `request` under this name.

        request: only the request with this id.
        save: a new directory for the app's files.
        """
        with calls.session(self._cluster) as session:
            open_reviews = self._reviews(session, training, request)
            if save is not None:
                approvals.save_app(open_reviews, calls.path(save))
            return Table(review.document() for review in open_reviews)

    def approve(
        self,
        training: str,
        *,
        request: str = "",
        valid_for: float | str | None = None,
        runs: int | None = None,
    ) -> None:
        """Approve the app and run config with which a training (NAMESPACE/NAME) waits now.

        request: an id from `review`; if the training has changed since, nothing is approved.
        valid_for: in seconds or as a text such as "30d" (default: the approval does not expire).
        runs: for how many runs the approval of a project suffices (default: ten).
        """
        with calls.session(self._cluster) as session:
            open_reviews = self._reviews(session, training, request)
            access.run(
                session,
                self._namespace,
                approvals.approve,
                open_reviews,
                valid_seconds=calls.seconds(valid_for),
                runs=runs,
            )

    def reject(self, training: str, reason: str, *, request: str = "") -> None:
        """Reject a training that waits. The data scientist reads the reason in its status."""
        with calls.session(self._cluster) as session:
            access.run(
                session, self._namespace, approvals.reject, self._reviews(session, training, request), reason
            )

    def withdraw(self, training: str) -> None:
        """Remove a training's approvals and rejections. Its client ends, and it waits again."""
        with calls.session(self._cluster) as session:
            kube_api.namespaced(training)
            access.run(session, self._namespace, approvals.withdraw, training)

    def decided(self) -> Table:
        """Return a row for each approval and rejection, with its `result`, `terms`, `by` and `at`."""
        with calls.session(self._cluster) as session:
            return Table(access.run(session, self._namespace, approvals.decided))

    def stop(self, training: str, *, undo: bool = False) -> None:
        """Deny a training (NAMESPACE/NAME), so that its client ends. undo: let your rules decide again."""
        with calls.session(self._cluster) as session:
            access.run(session, self._namespace, stops.lift if undo else stops.stop, training)

    def halt(self, *, undo: bool = False) -> None:
        """End all clients and model servers. Trainings wait meanwhile. undo: let your rules decide again."""
        with calls.session(self._cluster) as session:
            if undo:
                access.run(session, self._namespace, halts.lift)
            else:
                access.run(session, self._namespace, halts.halt)

    def reload(self, dataset: str) -> None:
        """Make all clients read a dataset again. It returns when no client has the earlier data open."""
        with calls.session(self._cluster) as session:
            access.run(session, self._namespace, reloads.reload, dataset)

    def _reviews(self, session: Session, training: str, request: str) -> list[approvals.Review]:
        kube_api.namespaced(training)
        return access.run(session, self._namespace, approvals.reviews, training, request)

    def test_policy(
        self,
        training: calls.PathLike,
        *,
        policies: Sequence[calls.PathLike] = (),
        hub: str = "",
        examples: int | None = None,
        settings: Mapping[str, object] | None = None,
        signatures: Sequence[calls.PathLike] = (),
    ) -> dict[str, Any]:
        """Return the `decision` about a training's manifest, and under `leaves` what the training could send.

        policies: files or directories with your manifests (default: those on the edge).
        hub: the hub's name, if a rule names hubs.
        examples: how many the dataset has (default: as it declares).
        """
        with calls.session(self._cluster) as session:
            return policy_trials.run(
                session,
                calls.path(training),
                policy_paths=list(map(calls.path, policies)),
                hub=hub,
                examples=examples,
                settings=calls.settings(settings),
                signature_paths=list(map(calls.path, signatures)),
                namespace=self._namespace,
            )

    def budgets(self) -> Table:
        """Return a row for each private dataset, with the epsilon that it has spent and has left."""
        with calls.session(self._cluster) as session:
            return Table(access.run(session, self._namespace, budgets.listed))

    def audit(
        self,
        log: calls.PathLike = "",
        *,
        training: str = "",
        event: calls.Texts = (),
        since: float | str | None = None,
        after: int | None = None,
    ) -> Table:
        """Return the lines of the audit log in the format OCSF, oldest first. `verify_audit` checks them.

        log: a simulation, a log's directory or a file of lines (default: the log on the edge).
        event: only such events, as "Sent" or "Stopped".
        since: only younger lines, in seconds or as a text such as "24h".
        after: only the lines after this number, such as the last `metadata.sequence` of an earlier call.
        """
        with calls.session(self._cluster) as session:
            kinds, seconds = list(map(_kind, calls.texts(event))), calls.seconds(since)
            skipped = max(0, (after or 0) - 1)
            with audit_sources.opened(session, _place(log), "", self._namespace, after=skipped) as sources:
                lines = audit_logs.lines(
                    session, sources, training=training, kinds=kinds, since_seconds=seconds, after=after
                )
                return Table(json.loads(line) for _, line in lines)

    def verify_audit(
        self, log: calls.PathLike = "", *, key: calls.PathLike | None = None, head: str = "", after: str = ""
    ) -> Table:
        """Return a row for each log, with its `head` and its `findings`. An intact log has no findings.

        key: a file with the edge's public key (default: the published one).
        head: a head that an earlier call returned; the log must contain it.
        after: the head of the previous piece of an archive; `log` must continue it.
        """
        with calls.session(self._cluster) as session:
            heads = audit_logs.position_of(head), audit_logs.position_of(after, "after")
            with audit_sources.opened(session, _place(log), "", self._namespace) as sources:
                return Table(audit_logs.verify(session, sources, calls.optional_path(key), *heads))

    def audit_report(
        self,
        to: calls.PathLike,
        log: calls.PathLike = "",
        *,
        since: float | str | None = None,
        key: calls.PathLike | None = None,
        after: str = "",
    ) -> bool:
        """Write the HTML file of `hanse audit report`, and return whether the log is intact."""
        with calls.session(self._cluster) as session:
            seconds, previous_head = calls.seconds(since), audit_logs.position_of(after, "after")
            with audit_sources.opened(session, _place(log), "", self._namespace) as sources:
                return audit_reports.write(
                    session,
                    sources,
                    calls.path(to),
                    since_seconds=seconds,
                    key=calls.optional_path(key),
                    after=previous_head,
                )


def _place(log: calls.PathLike) -> str:
    return os.fspath(log) and str(calls.path(log))


def _kind(name: str) -> events.Kind:
    for kind in events.Kind:
        if kind.casefold() == name.casefold():
            return kind
    raise Refused(f"there is no event {name}; there are {', '.join(events.Kind)}")
