"""Prepares an aggregator's start as a local process: directory, credentials, configuration and command."""

from __future__ import annotations

import asyncio
import dataclasses
import os
import pathlib
from collections.abc import Callable

from coordinator.operator import config as hub_config
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.enrollment import authority
from coordinator.operator.planning import snapshot
from coordinator.operator.storage import app_store
from coordinator.telemetry import trace_ids
from federation.runtime import interface as runtimes
from federation.system import interpreter
from federation.trust import identity as identities


@dataclasses.dataclass(frozen=True)
class Launcher:
    """Builds the workloads of aggregators."""

    settings: hub_config.CoordinatorConfig
    issuer: authority.Authority
    bundles: app_store.BundleDirectory
    control_address: Callable[[], str]

    async def prepare_workload(self, training: snapshot.Training, clusters: int) -> runtimes.Workload:
        """Write the credentials of a training's aggregator, and return its workload.

        clusters: how many take part now; more may join later.

        Raises: OSError, WorkloadImpossible.
        """
        if training.spec.confidential:
            raise runtimes.WorkloadImpossible(
                aggregator_workloads.workload_name(training.uid),
                "spec.confidential needs a hub on Kubernetes",
            )
        home = self._home(training)
        identity = identities.AggregatorIdentity(self.issuer.trust_domain, training.namespace, training.name)
        credentials = home / "credentials"
        await asyncio.to_thread(self.issuer.write_credentials, credentials, identity)
        assert isinstance(training.app, snapshot.App)
        volume = training.spec.server.data
        aggregator_config = aggregator_workloads.build_config(
            training,
            clusters,
            self.settings,
            app_bundle=self.bundles.path(training.app.digest),
            hub_address=self.control_address(),
            credential_directory=credentials,
            listen_address=self.settings.aggregator_listen,
            advertised_host=self.settings.advertised_host,
            work_directory=home / "work",
            model_store=self._model_store(training.spec.model.store or ""),
            data_directory=pathlib.Path(volume.path) if volume and volume.path else None,
            interim_models=self.settings.interim_models,
            first_model=aggregator_workloads.locate_first_model(training),
            logs_client_output=False,
        )
        return runtimes.Workload(
            name=aggregator_workloads.workload_name(training.uid),
            argv=interpreter.command("coordinator.aggregator", "--config", "aggregator.json"),
            directory=home,
            environment={
                **_own_environment(training),
                **trace_ids.settings(os.environ),
                **aggregator_workloads.ENVIRONMENT,
            },
            files={"aggregator.json": aggregator_config.model_dump_json(indent=1).encode()},
            resources=aggregator_workloads.read_resources(training),
        )

    async def renew(self, training: snapshot.Training) -> None:
        """Processes are in no queue."""

    def cleanup(self, training: snapshot.Training) -> runtimes.Workload:
        """Return the workload that deletes the journal of a training that was deleted while it
        was running.
        """
        home = self._home(training)
        journal = str(home / "work" / "journal")
        return runtimes.Workload(
            name=aggregator_workloads.cleanup_name(training.uid),
            argv=interpreter.command("coordinator.aggregator.journal.removal", journal, training.uid),
            directory=home,
        )

    def track(self, training: snapshot.Training) -> None:
        """Return none: `hanse simulate --track` logs a simulation itself."""

    def _home(self, training: snapshot.Training) -> pathlib.Path:
        return self.settings.state_directory.absolute() / "aggregators" / training.namespace / training.name

    def _model_store(self, url: str) -> str:
        """Return the URL of the model store. Claims exist only in clusters, so their place is taken by this
        hub's own store.
        """
        if url and not url.startswith("pvc://"):
            return url
        return self.settings.model_store or f"file://{self.settings.state_directory.absolute() / 'models'}"


def _own_environment(training: snapshot.Training) -> dict[str, str]:
    """Return what takes the place of the objects in spec.server.envFrom, which exist only in clusters: this
    process's environment. Otherwise an aggregator inherits only a few variables.
    """
    if not training.spec.server.env_from:
        return {}
    return {name: value for name, value in os.environ.items() if not name.startswith("HANSE_")}
