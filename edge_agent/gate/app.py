"""Runs a gate: keeps one handler for each route that the agent has published, and gives calls to them."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import fcntl
import functools
import pathlib
from collections.abc import AsyncIterator, Callable

from edge_agent.audit import writer
from edge_agent.gate import (
    activity,
    attestation,
    egress,
    hold_watch,
    holds,
    local_certificates,
    routes,
    server,
    sessions,
    stream_audit,
    streaming,
    upstream,
)
from edge_agent.gate import config as configs
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.attestation import snp
from federation.system import durable, strict_paths, tasks
from federation.telemetry import logs
from federation.trust import credentials
from federation.wire import denials

_log = logs.get_logger(__name__)

POLL_SECONDS = 0.5
"""A changed or withdrawn route ends its open sessions within this time. A new call sees it at once."""

_UTC_NOW = functools.partial(dt.datetime.now, dt.UTC)


def create_handler(outlet: sessions.Outlet) -> sessions.RouteHandler:
    if outlet.route.release is None:
        if not strict_paths.exists(routes.locate_last_filtered(outlet.state_directory, outlet.route.name)):
            return streaming.Streaming(outlet)
        from edge_agent.gate.filtering import removed_release

        return removed_release.RemovedRelease(outlet)
    from edge_agent.gate.filtering import session, steps  # only filters need numpy's memory
    from edge_agent.gate.masking import steps as masking
    from edge_agent.gate.privacy import step as privacy

    route_steps, copies = steps.Steps(), 1
    if (terms := outlet.route.privacy) is not None:
        private = privacy.PrivacyStep(outlet.route, terms, outlet.state_directory)
        route_steps = steps.Steps(
            load_filters=private.load_filters,
            combine=private.combine,
            compute_needed_noise=private.compute_needed_noise,
            sharing=private.sharing,
            waits_for_client=False,
        )
        copies = terms.copies
    if outlet.route.masks is not None:
        route_steps = masking.Masking(outlet.route, outlet.state_directory, route_steps).steps
    return session.Filtering(outlet, outlet.route.release, route_steps, copies)


class Gate:
    """The gate of one edge. `run` runs it until it is cancelled.

    roots: instead of AMD's, for tests. No setting or message may lead here.
    """

    def __init__(
        self,
        config: configs.GateConfig,
        now: Callable[[], dt.datetime] = _UTC_NOW,
        roots: snp.Roots | None = None,
    ) -> None:
        self._roots = roots
        self._config = config
        self._now = now
        self._published = routes.RouteDirectory(config.routes_directory)
        self._audit = writer.AuditLog(config.state_directory, config.cluster)
        self._open: dict[str, _OpenRoute] = {}
        self._counts = egress.Counts(config.state_directory)
        self._refreshing = asyncio.Lock()
        self.listening = asyncio.Event()
        self.port = 0
        """Known once `listening` is set."""

    async def run(self) -> None:
        """Serve the routes that the agent publishes, until the call is cancelled.

        Raises: OSError if the gate cannot use its state directory or its port.
        """
        certificate = credentials.CredentialDirectory(self._config.routes_directory / routes.SERVER)
        while not certificate.exists():  # noqa: ASYNC110  (the agent writes it, and may start later)
            await asyncio.sleep(POLL_SECONDS)
        async with _lock_state(self._config.state_directory):
            with contextlib.suppress(OSError, writer.AuditError):  # each route tries again, and reports it
                stream_audit.recover(self._config.state_directory, self._audit)
            listener, self.port = await server.listen(self._config.listen_address, certificate, self._serve)
            self.listening.set()
            _log.info("gate listens", address=self._config.listen_address)
            try:
                watch = hold_watch.HoldWatch(self._config, self._open.keys())
                await tasks.together(self._follow_routes(), watch.run())
            finally:
                await listener.stop(None)
                await asyncio.gather(*(open_route.close() for open_route in self._open.values()))
                self._counts.close()

    async def _follow_routes(self) -> None:
        while True:
            await self._refresh()
            self._repeat_notes()
            await asyncio.sleep(POLL_SECONDS)

    def _repeat_notes(self) -> None:
        """In the caller's frame, the loop's variable would keep a closed route and its connection alive."""
        for open_route in self._open.values():
            open_route.note_file.repeat()

    async def _serve(self, client: local_certificates.Pass, call: sessions.ClientCall) -> None:
        await self._refresh()
        open_route = self._open.get(client.route)
        if open_route is None or client.purpose != open_route.purpose:
            raise sessions.Interrupted("the gate has no route for this client now")
        await open_route.serve(call)

    async def _refresh(self) -> None:
        async with self._refreshing:
            published = self._published.read()
            for name, open_route in tuple(self._open.items()):
                if open_route.is_over or published.get(name) != open_route.route:
                    await open_route.close()
                    del self._open[name]
                    # The hub starts no aggregator for a cluster that still seems to refuse the last one.
                    hold_file = holds.HoldFile(self._config.routes_directory, open_route.route)
                    hold_file.clear(ClusterReason.AGGREGATOR_NOT_ATTESTED)
                    _log.info("route closed", name=name)
            for name in published.keys() - self._open.keys():
                try:
                    note_file = activity.NoteFile(self._config.routes_directory, name)
                    handler = create_handler(self._create_outlet(published[name], note_file))
                    self._open[name] = _OpenRoute(published[name], handler, note_file)
                except Exception as error:  # one route must not end the others
                    _log.exception("route not opened", name=name)
                    if durable.is_full(error):
                        holds.HoldFile(self._config.routes_directory, published[name]).show(holds.NO_DISK)
                else:
                    _log.info("route opened", name=name)

    def _create_outlet(self, route: routes.Route, note_file: activity.NoteFile) -> sessions.Outlet:
        config = self._config
        hold_file = holds.HoldFile(config.routes_directory, route)
        verifier = (
            attestation.Verifier(route, config, self._audit, self._roots) if route.attestation else None
        )
        return sessions.Outlet(
            cluster=config.cluster,
            route=route,
            upstream=upstream.Upstream(route, config, hold_file, verifier),
            egress=egress.Egress(config.cluster, route, self._counts, hold_file, self._now),
            audit=self._audit,
            holds=hold_file,
            state_directory=config.state_directory,
            now=self._now,
            activity=activity.Tracker(note_file.write),
            bandwidth=config.throttle.limit,
        )


class _OpenRoute:
    """A handler with its tasks. Each copy has at most one call, so an app cannot fill the gate's memory."""

    def __init__(
        self, route: routes.Route, handler: sessions.RouteHandler, note_file: activity.NoteFile
    ) -> None:
        self.route = route
        self.note_file = note_file
        self.purpose = local_certificates.compute_purpose(
            route.dataset, route.app_digest, route.data_revision or 0
        )
        self.is_over = False
        self._handler = handler
        self._calls: dict[int, asyncio.Task[None]] = {}
        self._running = asyncio.create_task(self._run())

    async def serve(self, call: sessions.ClientCall) -> None:
        while (previous := self._calls.get(call.copy)) is not None and not previous.done():
            await _end(previous)
        if not self.is_over:
            serving = self._calls[call.copy] = asyncio.create_task(self._handler.serve(call))
            try:
                await asyncio.wait({serving})
            finally:
                await _end(serving)
                if self._calls.get(call.copy) is serving:
                    del self._calls[call.copy]  # its exception would keep the connection to the hub open
            if not serving.cancelled():
                return serving.result()
        if self.is_over:
            raise sessions.Interrupted("the client's route has changed")
        raise denials.Denied(denials.Reason.SESSION_REPLACED, identity=self.route.name)

    async def close(self) -> None:
        self.is_over = True
        await _end(self._running, *self._calls.values())

    async def _run(self) -> None:
        try:
            await self._handler.run()
        except Exception:
            _log.exception("route failed", name=self.route.name)
            self.is_over = True


async def _end(*running: asyncio.Task[None]) -> None:
    """Cancel tasks and wait for them. A second cancellation would interrupt their last audit lines."""
    for task in running:
        if not task.cancelling():
            task.cancel()
    await asyncio.wait(running)


@contextlib.asynccontextmanager
async def _lock_state(state_directory: pathlib.Path) -> AsyncIterator[None]:
    """Wait until an earlier gate has ended. Two gates would each spend the same limits."""
    durable.make_directory(state_directory, 0o700)
    with (state_directory / "gate.lock").open("ab") as lock:
        while True:
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            await asyncio.sleep(POLL_SECONDS)
        yield
