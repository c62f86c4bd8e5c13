"""Runs a client: one ClientApp beside its data, for one whole training.

Starting Python and importing an app takes seconds, which must not be part of each round. So the app is loaded
once and answers messages until the aggregator ends the session. The app runs on the main thread, as user code
expects. The connection to the aggregator uses another thread.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import pathlib
import queue
import random
from collections.abc import Callable

from flwr.app import Message
from flwr.clientapp import ClientApp

from edge_agent import gpu_check
from edge_agent.client import config as client_config
from edge_agent.client import loading, message_handler, network, shutdown, startup, worker
from edge_agent.client.connection import app_output, link
from edge_agent.client.health import device_errors, garbage, hangs
from edge_agent.client.local_results import kept_models, results
from edge_agent.client.ranks import app_launchers, group
from edge_agent.client.replies import error_texts, form_recorder, reply_check
from edge_agent.client.scripts import restarts
from edge_agent.client.state import saved_state
from federation.api.statuses import reasons
from federation.flower import host, older_clients, randomness, scripts
from federation.flower import messages as flower_messages
from federation.runtime import interface
from federation.system import failpoints
from federation.telemetry import logs
from federation.trust import credentials, tls
from federation.wire.encoding import codec

log = logs.get_logger(__name__)


def run(config: client_config.ClientConfig) -> int:
    """Run until the training ends. Return the exit code: 0 after the aggregator's goodbye, 1 for
    a failure.
    """
    generators = loading.create_randomness(config)
    # The gate decides which lines leave. A private training does not even offer them.
    output = None if config.promises_privacy else app_output.Lines()
    with generators.installed(), contextlib.ExitStack() as stack:
        if output is not None:
            stack.enter_context(app_output.collected(output, config.state_directory / "app"))
        return _run(config, generators, output)


def _run(
    config: client_config.ClientConfig, generators: randomness.Randomness, output: app_output.Lines | None
) -> int:
    tls.require()
    try:
        closed = network.of_other_nodes(
            config.closed_addresses, config.node_addresses, os.environ.get("HOST_IP", "")
        )
        network.wait_until_restricted(closed, config.aggregator_address)
    except network.NotRestricted as error:
        return _write_termination_message(config, reasons.ClusterReason.NETWORK_NOT_RESTRICTED, str(error))
    loading.prepare_process(config)
    logs.adopt("flwr")
    arrivals: queue.Queue[str | link.End] = queue.Queue()
    saved, inbox, process = _create_saved_state(config), message_handler.Inbox(), shutdown.Shutdown()
    watchdog = hangs.Watchdog(config.state_directory, config.termination_log)

    def on_end(end: link.End) -> None:
        watchdog.on_overdue()
        arrivals.put(end)
        process.begins(end.exit_status, end.message)

    exchange = link.ExchangeLink(
        config.aggregator_address,
        config.aggregator_server_name,
        credentials.CredentialDirectory(config.credential_directory),
        on_message=lambda message: arrivals.put(inbox.put(message)),
        on_end=on_end,
        on_confirmed=saved.on_confirmed if saved is not None else lambda _: None,
        on_withdrawn=inbox.withdraw,
        on_overdue=watchdog.limit,
        rng=random.Random(),  # noqa: S311  (spreads retries, not used for security)
        output=output,
    )
    if problem := gpu_check.problem(interface.granted_gpus(os.environ), with_torch=True):
        log.error("gpu not usable", detail=problem)
        return _refuse(exchange, reasons.ClusterReason.GPU_NOT_USABLE, problem)
    try:
        client = Client(config, generators, exchange, saved, watchdog, process.interruptible, output)
    except startup.StartupError as error:
        if error.reason is not None and error.is_transient:
            return _write_termination_message(config, error.reason, str(error))
        if error.reason is reasons.ClusterReason.STATE_LOST:  # the agent must know it, or it would restart
            _write_termination_message(config, error.reason, str(error))
        if error.reason is not None:
            _refuse(exchange, error.reason, str(error))
        return error.exit_status
    if client.is_script:
        atexit.register(client.finish)  # the agent's SIGTERM often comes before the aggregator's goodbye
    idle_devices = gpu_check.describe_idle_devices(os.environ.get(interface.DEVICES_VARIABLE, ""))
    collector = garbage.Collector()
    exchange.start()
    while isinstance(item := shutdown.wait_for_next(arrivals), str):
        if (message := inbox.pop(item)) is None:
            continue
        if idle_devices:  # lines from before the first session would not reach the hub
            app_output.warn(output, idle_devices)
            idle_devices = ""
        collector.on_message(flower_messages.array_bytes(message))
        client.take(message)
        del message  # frees its arrays before those of the next message arrive
        collector.collect_if_due()
    process.acknowledge()
    log.info("training over", reason=item.reason, detail=item.message)
    return item.exit_status


class Client:
    """A loaded ClientApp with its state and its results."""

    def __init__(
        self,
        config: client_config.ClientConfig,
        generators: randomness.Randomness,
        exchange: link.ExchangeLink,
        saved: saved_state.SavedState | None,
        watchdog: hangs.Watchdog,
        around_app: Callable[[shutdown.App], shutdown.App] = lambda app: app,
        output: app_output.Lines | None = None,
    ) -> None:
        """Import the app, change to its directory, and open `saved`.

        output: gets the lines of ranks.

        Raises: startup.StartupError.
        """
        self._loaded = loaded = startup.LoadedApp(config, saved, output)
        ranks = loaded.app if isinstance(loaded.app, group.RankGroup) else None
        run_id, node_id = loading.compute_run_and_node_ids(config)
        context = host.make_context(run_id, node_id, config.node_config, loaded.run_config, loaded.state)
        if config.stops_when_idle:
            exchange.declare_stoppable()
        self._exchange, self._is_ending_unsaved = exchange, False
        self._reset_variables = loaded.list_reset_variables()
        app = _adapt(loaded.app, config)
        if loaded.script_variables is not None:
            app = restarts.keep_state(app, loaded, exchange, config.data_revision)
        check = reply_check.ReplyCheck(
            config.undeclared_records,
            loaded.declared_records,
            is_in_image=loading.locate_directory(config) is None,
        )
        app = form_recorder.around(
            device_errors.guard(kept_models.for_services(app, config)), config.forms_directory
        )
        app = watchdog.around(check.around(app))
        if ranks is None:
            app = app_launchers.guard(app, loading.locate_directory(config))
        else:
            watchdog.on_overdue = ranks.report_busy_ranks
        self._worker = worker.Worker(around_app(app), context, loading.locate_app_code(config))
        was_interrupted = saved is not None and bool(saved.list_earlier_replies())
        self._results = _create_results(config, loaded.copy.read_first_load_ns() if was_interrupted else None)

        def send(reply: codec.OutgoingMessage) -> None:
            if config.results_directory is not None:  # the training may end with this reply
                self._results.save(self._worker.state)
            exchange.send(reply)

        self._handler = message_handler.MessageHandler(
            self._worker,
            saved,
            send=send,
            send_log=exchange.send_log,
            generators=loaded.generators,
            adds_noise=lambda: generators.protects or (ranks is not None and ranks.adds_noise),
            encoding=lambda: exchange.encoding,
            data_revision=config.data_revision,
            sync_files=loaded.sync_files,
            error_substitute=config.error_substitute,
            report_storage=exchange.report_storage,
            has_ended=exchange.has_ended,
        )
        training = f"{config.training_namespace}/{config.training_name}"
        log.info("client app loaded", training=training, node_id=node_id)
        failpoints.reach("client.app-loaded")

    def take(self, message: Message) -> None:
        """Answer a message. Raises: OSError."""
        if self._is_ending_unsaved:
            return
        self._loaded.copy.mark_used()
        if self._reset_variables:  # each time, because a restarted aggregator has forgotten it
            self._exchange.report_reset_variables(self._reset_variables)
        try:
            self._handler.take(message)
        except saved_state.NoRoomError:
            self._is_ending_unsaved = True  # the next client starts from the last commit
            return
        self._results.save(self._worker.state)

    @property
    def is_script(self) -> bool:
        return isinstance(self._loaded.app, scripts.ClientScript)

    def finish(self) -> None:
        """Run the rest of a script, and keep the files that it writes."""
        self._loaded.finish_script()
        self._results.save(self._worker.state)


def _create_saved_state(config: client_config.ClientConfig) -> saved_state.SavedState | None:
    if config.state_key_file is None:
        return None
    return saved_state.SavedState(config.state_directory / "kept", config.state_key_file.read_bytes())


def _create_results(config: client_config.ClientConfig, written_after_ns: int | None) -> results.Results:
    is_installed = config.app_directory is None and config.app_bundle is None
    app_directory = None if is_installed else pathlib.Path.cwd()
    return results.Results(
        config.results_directory,
        app_directory,
        files_place=config.files_directory,
        written_after_ns=written_after_ns,
    )


def _refuse(exchange: link.ExchangeLink, reason: reasons.ClusterReason, message: str) -> int:
    exchange.refuse(reason, message)
    exchange.start()
    exchange.join()
    return 1


def _adapt(app: ClientApp | group.RankGroup, config: client_config.ClientConfig) -> shutdown.App:
    if isinstance(app, group.RankGroup):  # each rank does this for itself
        return app
    return error_texts.withhold_returned(older_clients.adapted(app), config.error_substitute)


def _write_termination_message(
    config: client_config.ClientConfig, reason: reasons.ClusterReason, message: str
) -> int:
    log.error("client cannot work here", reason=reason, detail=message)
    if config.termination_log is not None:
        with contextlib.suppress(OSError):
            config.termination_log.write_text(interface.termination_message(reason, message))
    return 1
