"""The aggregator's event loop: the Exchange server, the driver, and the link to the coordinator.

The ServerApp runs in the main thread and may block it for any time, so this loop has its own thread. `app`
has the ServerApp's part of the process.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import random
import threading
from collections.abc import Callable

from coordinator.aggregator import (
    certificate,
    coordinator_link,
    final_report,
    hosts,
    hub_messages,
    progress_collector,
    state_losses,
)
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator.driver import app_handle, core
from coordinator.aggregator.exchange import server
from coordinator.aggregator.journal import database
from coordinator.aggregator.rounds import events, round_rules
from coordinator.aggregator.rounds import machine as rounds
from federation.api import training
from federation.api.statuses import reasons
from federation.flower import node_ids
from federation.system import paused_clock
from federation.telemetry import logs
from federation.trust import identity as identities
from federation.trust import tls
from federation.wire import denials
from federation.wire import hanse_pb2 as pb

log = logs.get_logger(__name__)


class Service:
    """Serves one training's clients, from `start` to `shut_down`."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        progress: progress_collector.Collector,
        journal: database.Journal,
        *,
        resumes_in: int | None = None,
        on_rounds: Callable[[int], None] = lambda _: None,
        on_refusal: Callable[[str], None] = lambda _: None,
        aggregator_host: hosts.Host,
        fatal_losses: frozenset[state_losses.Kind] = frozenset(),
    ) -> None:
        """Store the dependencies. Nothing is opened yet.

        resumes_in: the last round that an earlier process started, 0 before the first; None if there was no
            earlier process.
        on_rounds: called on the event loop with spec.strategy's number of rounds whenever rules arrive.
        on_refusal: called on the event loop if the hub denies this aggregator before its training is over.
        """
        self._config = config
        self._spec = spec
        self._progress = progress
        self._journal = journal
        self._resumes_in = resumes_in
        self._on_rounds = on_rounds
        self._on_refusal = on_refusal
        self._host = aggregator_host
        self._fatal_losses = fatal_losses
        self._loop = asyncio.new_event_loop()
        # A separate generator, because the renewal of certificates must not affect an app's random numbers.
        self._rng = random.Random()  # noqa: S311  (spreads retries, not used for security)
        self._certificate = certificate.Certificate(config, aggregator_host, self._rng, self._notify_hub)
        self._tasks: list[asyncio.Task[None]] = []
        self._ready: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._hub: coordinator_link.CoordinatorLink | None = None
        self._shutting_down = False
        self.models_in_use: frozenset[str] | None = None
        """The versions that keepRounds must not delete; None if it must delete none."""

    def start(self) -> app_handle.AppHandle:
        """Open the port and connect to the coordinator. Return the driver's handle for the app.

        Raises: the exception that prevented the server's start.
        """
        threading.Thread(target=self._run_loop, name="exchange", daemon=True).start()
        self._ready.result()
        return app_handle.AppHandle(self._driver)

    def shut_down(self, finished: final_report.Finished) -> bool:
        """Report the end, end the clients' sessions, and close the port. Return whether the hub has received
        the report.
        """
        return asyncio.run_coroutine_threadsafe(self._shut_down(finished), self._loop).result()

    # -- on the loop -----------------------------------------------------------------------------

    def _run_loop(self) -> None:
        asyncio.set_event_loop(self._loop)
        self._tasks.append(self._loop.create_task(self._open()))
        self._loop.run_forever()

    async def _open(self) -> None:
        try:
            await self._serve()
        except Exception as error:
            self._ready.set_exception(error)
            self._loop.stop()
        else:
            self._ready.set_result(None)

    async def _serve(self) -> None:
        tls.require()
        if self._host.key is not None and not await self._certificate.certify_guest_key():
            # The first certificate may have expired while the pod was pending. A restart gets a new one.
            cause = "it got no certificate for the key of its guest"
            self._on_refusal(cause)
            raise ConnectionError(cause)
        config, spec = self._config, self._spec
        self._progress.rules = round_rules.of_spec(spec)
        machine = rounds.RoundMachine(
            f"{config.namespace}/{config.name}",
            self._add_grace_periods(self._progress.rules),
            paused_clock.monotonic(),
            resumes_in=self._resumes_in,
        )
        self._driver = core.Driver(
            machine,
            self._progress,
            self._journal,
            loop=self._loop,
            on_change=self._notify_hub,
            one_refusal_ends=spec.update_checks.on_violation is training.OnViolation.FAIL_TRAINING,
            fatal_losses=self._fatal_losses,
        )
        self._server = server.ExchangeServer(
            config, spec, self._driver, self._progress, self._journal, self._host
        )
        port = await self._server.start(self._certificate.credentials.server_credentials())
        address = coordinator_link.advertised_address(config, port)
        identity = identities.AggregatorIdentity(config.trust_domain, config.namespace, config.name)
        self._certificate.announce_bundle()
        self._hub = coordinator_link.CoordinatorLink(
            config.hub_address,
            config.hub_server_name,
            self._certificate.credentials,
            hello=coordinator_link.hello(address, identity.server_name),
            report=self._progress.report,
            on_directive=self._handle_directive,
            rng=self._rng,
            history=self._progress.recorder.file,
            follower=self._certificate.follower,
            journal_directory=config.journal_path,
        )
        self._tasks.append(self._loop.create_task(self._run_hub_link()))
        self._tasks.append(self._loop.create_task(self._certificate.keep_renewing()))

    async def _run_hub_link(self) -> None:
        try:
            assert self._hub is not None
            await self._hub.run()
        except denials.Denied as denied:
            # The hub may be newer, or may not know its trainings yet, so the training itself is not affected.
            log.error("the hub refuses this aggregator", denial=denied.reason, detail=str(denied))
            if not self._shutting_down:
                self._on_refusal(str(denied))
        except Exception as error:  # a bug; without a hub the training cannot continue
            log.exception("hub link failed")
            self._driver.handle(
                events.StopAsked(
                    reasons.TrainingReason.INTERNAL_ERROR, f"the link to the hub failed: {error}"
                )
            )

    def _handle_directive(self, directive: pb.AggregatorDirective) -> None:
        now = self._driver.clock.now()
        match directive.WhichOneof("body"):
            case "roster":
                roster = directive.roster.members
                self._server.apply_roster(roster)
                self._driver.handle(
                    events.RosterChanged(
                        tuple(
                            events.RosterEntry(
                                self._compute_node_id(entry.cluster),
                                entry.cluster,
                                entry.expected,
                                entry.reason,
                                entry.message,
                                entry.agent_lost,
                            )
                            for entry in roster
                        ),
                        now,
                    )
                )
            case "stop":
                self._driver.handle(events.StopAsked(directive.stop.reason, directive.stop.message))
            case "models_in_use":
                in_use = directive.models_in_use
                self.models_in_use = None if in_use.all else frozenset(in_use.versions)
            case "rules":
                rules = hub_messages.rules_from_wire(directive.rules)
                self._driver.handle(events.RulesChanged(self._add_grace_periods(rules), now))
                self._progress.rules = rules
                self._on_rounds(rules.rounds)
                self._notify_hub()

    async def _shut_down(self, finished: final_report.Finished) -> bool:
        assert self._hub is not None
        self._shutting_down = True
        self._hub.finish(finished)
        hub_informed = False
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._config.delivery_seconds):
                await self._hub.delivered()
            hub_informed = True
        self._driver.close(denials.Reason.TRAINING_ENDED, finished.render())
        await self._server.stop()
        for task in self._tasks:
            task.cancel()
        return hub_informed

    def _notify_hub(self) -> None:
        if self._hub is not None:
            self._hub.changed()

    def _add_grace_periods(self, rules: round_rules.RoundRules) -> round_rules.RoundRules:
        """Add the settings of the hub administrator."""
        config = self._config
        return dataclasses.replace(
            rules,
            link_grace_seconds=config.link_grace_seconds,
            start_grace_seconds=config.start_grace_seconds,
            start_deadline_seconds=max(config.start_deadline_seconds, rules.deadline_seconds or 0),
        )

    def _compute_node_id(self, cluster: str) -> int:
        return node_ids.node_id(self._config.namespace, self._config.name, cluster)
