"""A hub with its trainings, clusters and tokens, with the permissions of a kubeconfig."""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.models.runs import Record
from federation.api.cluster import Acceptance
from federation.api.statuses.reasons import TrainingPhase
from federation.api.training import FederatedTraining
from hanse.api import calls
from hanse.api.results import Run, Runs, TrainingFailed
from hanse.api.tables import Table
from hanse.apps import packing
from hanse.common.api_server import kube_api
from hanse.common.session import time_spans
from hanse.common.session.errors import Refused
from hanse.hub import trainings
from hanse.hub.administration import clusters, invitations
from hanse.hub.storage import histories
from hanse.hub.submitting import offers, restarts, retraining, selectors, submission
from hanse.results import selection


class Hub:
    """A hub. Each call makes its own connection. Name a training as NAME or NAMESPACE/NAME.

    kubeconfig, context: as for kubectl (default: KUBECONFIG or ~/.kube/config, and its current context).
    namespace: of the trainings (default: that of the manifest or of the context).
    hub_namespace: where the hub is installed.
    """

    def __init__(
        self,
        kubeconfig: calls.PathLike | None = None,
        *,
        context: str | None = None,
        namespace: str = "",
        hub_namespace: str = kube_api.HUB_NAMESPACE,
    ) -> None:
        self._cluster = calls.Cluster.of(kubeconfig, context)
        self._namespace = namespace
        self._hub_namespace = hub_namespace

    # ---- trainings ----

    def apply(
        self,
        directory: calls.PathLike,
        *,
        rounds: int | None = None,
        settings: Mapping[str, object] | None = None,
        signatures: Sequence[calls.PathLike] = (),
        watch: bool = True,
        timeout: float | str | None = None,
        quiet: bool = False,
        replace: bool = False,
    ) -> Run:
        """Start the training of a directory or a manifest, and `watch` it. See `hanse.simulate`.

        After a change of the app, the training starts again. replace: also if that ends a running training.
        It is refused if it would delete the only copy of finished rounds.
        """
        with calls.session(self._cluster, quiet=quiet) as session:
            place, options, seconds = calls.path(directory), calls.settings(settings), calls.seconds(timeout)
            resources = packing.read_manifest(place, options)
            training, *further = (
                resource for resource in resources if isinstance(resource, FederatedTraining)
            )
            if further:
                raise Refused(f"{place} has several trainings; give each its own file")
            if rounds is not None:
                options.append(calls.rounds_setting(training, rounds))
            signature_paths = list(map(calls.path, signatures))
            packed = packing.submission_of(session, place, options, self._namespace, signature_paths)
            submission.check(session, packed, place)
            needed = session.run(restarts.needed, packed.objects)
            restarts.refuse_lost_rounds(session, needed)
            if (concerns := restarts.concerns_of(needed)) and not replace:
                raise Refused(
                    f"the change needs a new start. {' '.join(concerns)} Pass replace=True to agree"
                )
            session.run(submission.send, packed, needed)
        (name,) = packing.training_names(packed.objects)
        return self.watch(name, timeout=seconds, quiet=quiet) if watch else self.run(name)

    def watch(self, training: str, *, timeout: float | str | None = None, quiet: bool = False) -> Run:
        """Show a training until it ends. It continues after a timeout or a KeyboardInterrupt.

        Raises: Error; TrainingFailed if it ends and has not completed.
        """
        with calls.session(self._cluster, quiet=quiet) as session:
            name = session.training_name(training, self._namespace)
            ended = session.run(trainings.follow, name, calls.seconds(timeout))
        run = self._run_of(Record(ended))
        if ended.phase != TrainingPhase.COMPLETED:
            raise TrainingFailed("\n".join(trainings.ending(session, ended)).strip(), run)
        return run

    def run(self, training: str) -> Run:
        """Return a training as it is now. The `Run` has its rounds, its logs and its model."""
        with calls.session(self._cluster) as session:
            current = session.run(trainings.get, session.training_name(training, self._namespace))
            return self._run_of(Record(current))

    def runs(
        self, *, where: calls.Texts = (), sort: str = "", reverse: bool = False, all_namespaces: bool = False
    ) -> Runs:
        """Return the trainings, oldest first. See `hanse.runs`."""
        with calls.session(self._cluster) as session:
            listed = session.run(histories.records_of, self._namespace, everywhere=all_namespaces)
            matching = selection.select(listed, where=calls.texts(where), sort=sort, reverse=reverse)
            return Runs(map(self._run_of, matching))

    def logs(self, training: str, *, tail: int = 0) -> Table:
        """Return the log of a training's aggregator. See `Run.logs`."""
        return self.run(training).logs(tail=tail)

    def suspend(self, training: str) -> None:
        """End all pods of a training. `resume` continues it in the same round."""
        self._set_suspended(training, suspended=True)

    def resume(self, training: str) -> None:
        """Continue a suspended training."""
        self._set_suspended(training, suspended=False)

    def retry(self, training: str) -> None:
        """Continue a failed training in its round, after you have removed the cause."""
        with calls.session(self._cluster) as session:
            session.run(trainings.retry, session.training_name(training, self._namespace))

    def retrain(
        self, training: str, *, service: str = "", replace_failed: bool = False
    ) -> retraining.Retraining:
        """Start a new run of a training that has ended. A running or suspended training is skipped.

        Args:
            training: A training with `retrainPolicy: OnChange`.
            service: Start from the version that this ModelService has pinned or accepted, instead of the last
                completed model.
            replace_failed: Replace a failed run, and discard its rounds if no stored model has them.

        Returns:
            A result with `started`, `run`, `initial_model`, `discarded_rounds` and `message`.
        """
        with calls.session(self._cluster) as session:
            name = session.training_name(training, self._namespace)
            return session.run(retraining.retrain, name, service=service, replace_failed=replace_failed)

    def delete(self, *names: str) -> None:
        """Delete trainings and their packed apps. It lists them and does not ask. Stored models stay."""
        with calls.session(self._cluster) as session:
            full_names = [session.training_name(name, self._namespace) for name in dict.fromkeys(names)]
            plan = session.run(trainings.deletion, full_names)
            session.reporter.progress("\n".join(plan.lines(session)))
            session.run(trainings.delete, plan)

    # ---- the federation ----

    def clusters(self) -> Table:
        """Return a row for each cluster, with the fields of `hanse clusters list -o json`."""
        with calls.session(self._cluster) as session:
            return Table(map(clusters.document, session.run(clusters.listed_with_trainings)))

    def approve(self, cluster: str) -> None:
        """Allow a cluster that has joined to take part in trainings."""
        with calls.session(self._cluster) as session:
            session.run(clusters.set_acceptance, cluster, Acceptance.ACCEPTED)

    def expel(self, cluster: str) -> None:
        """Revoke a cluster's certificate, and close its connections."""
        with calls.session(self._cluster) as session:
            session.run(clusters.set_acceptance, cluster, Acceptance.EXPELLED)

    def datasets(self, selector: str = "") -> Table:
        """Return a row for each dataset, with the clusters that offer it.

        selector: only those of clusters with these labels, such as "region=europe".
        """
        with calls.session(self._cluster) as session:
            return Table(session.run(offers.datasets, selectors.read(selector)))

    def tokens(self) -> Table:
        """Return a row for each join token, without its secret."""
        with calls.session(self._cluster) as session:
            listed, now = session.run(invitations.listed, self._hub_namespace), dt.datetime.now(dt.UTC)
            return Table(invitations.document(record, now) for record in listed)

    def create_token(
        self,
        cluster: str = "",
        *,
        expires: float | str = invitations.DEFAULT_LIFETIME,
        approve: bool = False,
        address: str = "",
    ) -> dict[str, Any]:
        """Create a token for one join. Return the fields of `hanse token create -o json`, for `Edge.join`.

        cluster: the only name for which it is valid (default: any).
        approve: accept the cluster when it joins.
        address: HOST:PORT at which edges reach the hub (default: that of its Service).
        """
        with calls.session(self._cluster) as session:
            lifetime = dt.timedelta(seconds=time_spans.seconds(expires))
            invitation = session.run(
                invitations.create,
                self._hub_namespace,
                cluster=cluster,
                lifetime=lifetime,
                approves=approve,
                hub=address,
            )
            return invitation.document()

    def revoke_token(self, token_id: str) -> None:
        """Delete a token. A cluster that has joined with it stays."""
        with calls.session(self._cluster) as session:
            session.run(invitations.revoke, self._hub_namespace, token_id)

    def _set_suspended(self, training: str, *, suspended: bool) -> None:
        with calls.session(self._cluster) as session:
            name = session.training_name(training, self._namespace)
            session.run(trainings.set_suspended, name, suspended=suspended)

    def _run_of(self, record: Record) -> Run:
        return Run(record, self._cluster, self._hub_namespace)
