"""An edge in a cluster: clients are Jobs in one namespace, and the owner's data sets and policies are its
custom resources.
"""

from __future__ import annotations

import asyncio
import base64
import secrets
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from edge_agent import kube_objects
from edge_agent.agent import backends, owner_files, owner_watch
from edge_agent.clients import app_bundles, name_resolution, state_claims, workloads
from edge_agent.datasets import offers
from edge_agent.serving import model_servers
from federation.kube import client, errors
from federation.policy import decision
from federation.runtime import pods as runtime_pods
from federation.runtime import port, processes
from federation.telemetry import logs
from federation.trust import credentials, directory
from federation.wire import addresses, assignments

_log = logs.get_logger(__name__)

ANSWER_SECONDS = 5.0
"""Time limit to connect to an aggregator. It is enough for a slow link."""


class KubernetesBackend(backends.Backend):
    def __init__(
        self,
        api: client.Client,
        *,
        runtime: port.Runtime,
        owner: owner_watch.Owner,
        paths: workloads.AgentPaths,
        settings: workloads.Settings,
        claims: state_claims.StateClaims | None,
        stop_grace_seconds: float,
        servers: model_servers.ModelServers | None = None,
    ) -> None:
        """`paths` is on a disk that may be lost with the pod.

        claims: None if clients keep their state in the pod, where it is lost with it.
        """
        self._api = api
        self.runtime = runtime
        self._owner = owner
        self.paths = paths
        self._settings = settings
        self._claims = claims
        self.servers = servers
        self.default_image = settings.default_image
        self._stop_grace_seconds = stop_grace_seconds
        self.bundle_store: app_bundles.Archives = app_bundles.Archives(
            paths.bundles
        )  # a pod receives the archive
        self._resolving = asyncio.Lock()
        self._destinations: dict[str, tuple[port.Destination, ...]] = {}
        """The addresses to which each client can connect, by the name of its workload."""

    async def declared(self) -> owner_files.Resources:
        return await self._owner.declared()

    async def existing_clients(self) -> tuple[backends.ExistingClient, ...]:
        """Return the clients whose Jobs exist, from the annotation on each Job."""
        # List the running workloads first: the runtime also reports the end of each workload that it lists.
        running = {workload.name for workload in await self.runtime.list()}
        labels = kube_objects.selector(workloads.LABELS)
        jobs = await self._api.list("Job", self._settings.namespace, labels=labels)
        clients = []
        for job in jobs.items:
            metadata = job["metadata"]
            if metadata["name"] not in running:
                continue
            annotations = metadata.get("annotations") or {}
            note = annotations.get(workloads.ASSIGNMENT_ANNOTATION, "")
            try:
                hub, assignment = assignments.from_text(note)
                name = workloads.name_of(assignment.uid, assignment.name)
                if name != metadata["name"]:
                    raise assignments.InvalidAssignment(f"the note is one of {name}")
                if not assignment.run_config:
                    assignment = workloads.completed(assignment, await self._client_config(name))
            except assignments.InvalidAssignment as error:
                _log.warning(
                    "client ended that cannot be taken over", name=metadata["name"], error=str(error)
                )
                await self.runtime.stop(metadata["name"], self._stop_grace_seconds)
                continue
            self._destinations[name] = workloads.addresses_of(annotations)
            clients.append(backends.ExistingClient(name, hub, assignment))
        return tuple(clients)

    async def _client_config(self, name: str) -> bytes:
        """Return the configuration of a running client. Raises: InvalidAssignment."""
        try:
            secret = await self._api.get("Secret", runtime_pods.files_name(name), self._settings.namespace)
        except errors.NotFound as error:
            raise assignments.InvalidAssignment("its configuration is not there any more") from error
        return base64.b64decode(secret["data"][workloads.CONFIG_NAME])

    async def hand_over_credentials(self, assignment: assignments.Assignment) -> None:
        name = workloads.name_of(assignment.uid, assignment.name)
        material = await self._material(assignment)
        await self.runtime.refresh(name, workloads.CREDENTIALS, material.files)

    async def workload(
        self, hub: str, assignment: assignments.Assignment, allowed: decision.Allowed, offer: offers.Offer
    ) -> port.Workload:
        if not (assignment.image or self.default_image):
            raise port.RuntimeFailure(
                "the training names no client image, and the edge has no default image; set spec.client.image"
            )
        if refusal := workloads.why_not_allowed(assignment.aggregator_address, self._settings):
            raise port.RuntimeFailure(refusal)
        destinations = await self._resolve(assignment)
        if refusal := workloads.why_closed(destinations, self._settings):
            raise port.RuntimeFailure(refusal)
        material = await self._material(assignment)
        archive = (
            await asyncio.to_thread(self.bundle_store.read, assignment.app_digest)
            if assignment.from_bundle
            else None
        )
        state, state_key = await self._state(assignment)
        models = None if self.servers is None else await self.servers.kept_model(assignment)
        prepared = workloads.Prepared(material.files, archive, destinations, state_key, state, models)
        self._destinations[workloads.name_of(assignment.uid, assignment.name)] = destinations
        return workloads.pod(hub, assignment, allowed, offer, prepared, self._settings)

    async def has_moved(self, assignment: assignments.Assignment) -> bool:
        """Whether the client has lost its aggregator and would reach it after a restart.

        DNS answers also change for other reasons, for example when a name has several addresses. So the
        client is restarted only if the aggregator no longer answers at the old address and does at the new
        one.
        """
        name = workloads.name_of(assignment.uid, assignment.name)
        dialled = self._destinations.get(name)
        if not dialled or not assignment.aggregator_address:
            return False
        try:
            destinations = await self._resolve(assignment)
        except port.RuntimeFailure:
            return False  # without a DNS answer no other address is known
        if (
            not destinations
            or set(destinations) & set(dialled)
            or workloads.why_closed(destinations, self._settings)
        ):
            return False
        if not await self._is_reachable_at(destinations, assignment) or await self._is_reachable_at(
            dialled, assignment
        ):
            return False
        return self._destinations.get(name) is dialled  # the client was not restarted meanwhile

    async def _resolve(self, assignment: assignments.Assignment) -> tuple[port.Destination, ...]:
        # While no name server answers, each lookup blocks one of the process's few threads.
        async with self._resolving:
            return await _addresses(self._settings.relay or assignment.aggregator_address)

    async def _is_reachable_at(
        self, destinations: Sequence[port.Destination], assignment: assignments.Assignment
    ) -> bool:
        """Whether the aggregator answers at one of these addresses. Its certificate proves that it is the
        aggregator.
        """
        try:
            own = credentials.CredentialDirectory(self.paths.identity)
            async with (
                own.channel(workloads.target(destinations), assignment.aggregator_server_name) as channel,
                asyncio.timeout(ANSWER_SECONDS),
            ):
                await channel.channel_ready()
        except (TimeoutError, directory.CredentialsUnusable):
            return False
        return True

    async def show_use(
        self, in_use: Mapping[str, Sequence[str]], waiting: Mapping[str, Sequence[str]]
    ) -> None:
        """Write the use into the statuses of data sets and policies, soon."""
        self._owner.use(in_use, waiting)

    async def discard(self, assignment: assignments.Assignment) -> None:
        """Remove the client's keys from this disk and its saved state. Its other objects were removed when it
        ended.
        """
        name = workloads.name_of(assignment.uid, assignment.name)
        self._destinations.pop(name, None)
        await asyncio.to_thread(processes.remove_tree, self.paths.client(assignment))
        if self._claims is not None:
            await self._claims.remove(name)

    async def prune(self, is_wanted: Callable[[str], bool]) -> None:
        """Remove the state claims of clients that are no longer wanted. An earlier agent may have
        left them.
        """
        if self._claims is not None:
            await self._claims.prune(is_wanted)

    async def _state(self, assignment: assignments.Assignment) -> tuple[dict[str, Any] | None, bytes]:
        if self._claims is None:
            # Without a claim a new pod has no saved state, so any key will do.
            return None, secrets.token_bytes(workloads.STATE_KEY_BYTES)
        name = workloads.name_of(assignment.uid, assignment.name)
        return await self._claims.provide(name, workloads.labels_of(assignment))

    async def _material(self, assignment: assignments.Assignment) -> directory.Material:
        try:
            return await asyncio.to_thread(directory.read, self.paths.client_credentials(assignment))
        except directory.CredentialsUnusable as error:
            raise port.RuntimeFailure(f"the client's certificate cannot be read: {error}") from error


async def _addresses(address: str) -> tuple[port.Destination, ...]:
    """Return the IP addresses that a client must reach, because it has no name server.

    Raises: name_resolution.NameNotResolved; port.RuntimeFailure if `address` is invalid.
    """
    try:
        host, number = addresses.split(address)
        ips = await name_resolution.ips(host, number)
    except OSError as error:
        raise name_resolution.NameNotResolved(
            f"the aggregator's address {address} cannot be found: {error}; check the edge's name server"
        ) from error
    except ValueError as error:
        raise port.RuntimeFailure(f"{address} is not an address of an aggregator: {error}") from error
    return tuple(port.Destination(ip, number) for ip in ips)
