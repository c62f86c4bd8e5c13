"""Runs a whole federation as local processes, until the training ends.

`hanse simulate` uses the real coordinator, aggregator, edge agents and clients, with enrollment and mutual
TLS. This module starts the coordinator and the agents, follows the training's status, carries out drills, and
removes everything but the results.

A run that ends early suspends its training and leaves a checkpoint; for one that is killed, see
`killed_runs`. A resumed run is a new federation with the uid, the journal and the clients' state of the
earlier one.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import functools
import json
import os
import shutil
import signal
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import Any

from coordinator import open_files
from coordinator.models import training_status
from coordinator.models.training_view import Training
from coordinator.telemetry import trace_ids
from edge_agent.client.replies import forms
from edge_agent.gate import gate_key
from federation.api import sentences
from federation.api import training as training_api
from federation.api.statuses import ending_words, training_ending
from federation.api.statuses.reasons import ClusterReason, TrainingPhase
from federation.api.training import read_status
from federation.apps import environment as app_environment
from federation.models import round_history
from federation.runtime.processes import Child, remove_tree
from federation.system import durable, operating_system, parent_death
from hanse.common.display import view
from hanse.common.session.errors import SimulationError, SimulationFailed
from hanse.edge import rehearsed_decisions
from hanse.results import edge_reports, interim_files, live_status, outcomes
from hanse.simulation import app_output
from hanse.simulation.local import (
    checkpoints,
    child_variables,
    dataset_writes,
    debugger,
    fingerprints,
    fork_servers,
    gpu_sharing,
    killed_runs,
    known_members,
    memory,
    missing_files,
    monitor,
    original_files,
    own_causes,
    owning,
    pools,
    private,
    processes,
    restarts,
    reviewed_apps,
    scenario,
    shared_libraries,
    state_directory,
)

TRUST_DOMAIN = "hanse.local"
TOKEN_LIFETIME = dt.timedelta(minutes=10)
START_SECONDS = 60.0
"""If a coordinator has not opened its ports after this time, or an edge has not joined, it never will.

Rounds wait this long for edges that start slowly, so that the model does not depend on the machine's load.
"""

SECONDS_PER_EDGE = 1.0
"""What each edge beyond the first few adds to the time for the start: they all share this machine."""

STOP_SECONDS = 10.0
"""Twice the time that an agent gives its clients, so that the agent can clean up after a client that does not
end.
"""

AGGREGATOR_END_SECONDS = parent_death.CLEAN_END_SECONDS + STOP_SECONDS
"""How long an aggregator may take to end by itself after its last report, with the app's exit handlers."""

LINK_GRACE_SECONDS = 5.0
RESTART_SECONDS = 300.0
"""How long a round waits for an edge that a drill restarts. Its app may take minutes to load."""

POOL_HEARTBEAT_SECONDS = 30.0
HEARTBEATS_PER_SECOND = 2.0
"""The most that all edges of a simulation with pools send together. The hub writes a status for each."""

MEMORY_INTERVAL_SECONDS = 0.25

_MODELS, _INTERIM_MODELS = "models", ".interim"
"""The aggregator's stores among the results, while the training runs."""


AGGREGATOR = "aggregator"
"""The name of the aggregator's process, also in drills. If an edge has this name, a drill means the edge."""

NO_ISOLATION = (
    "simulated gates filter and audit replies, but do not isolate the app: it runs with your permissions"
)


@dataclasses.dataclass(frozen=True)
class Drill:
    """Kills one edge (agent, gate and client), only its gate, or the aggregator when a round begins.

    Each restarts, except for an edge of a training that allows dropouts.
    """

    edge: str
    round: int

    @classmethod
    def parse(cls, text: str) -> Drill:
        """Parse `edge-02@3`. Raises: SimulationError."""
        edge, at, number = text.rpartition("@")
        if not at or not edge or not number.isdecimal() or int(number) < 1:
            raise SimulationError(
                f"--drill {text}: write it as EDGE@ROUND, e.g. zurich@3; the first round is 1"
            )
        return cls(edge, int(number))


@dataclasses.dataclass(frozen=True)
class Options:
    results: Path
    keep: bool = False
    timeout_seconds: float | None = None
    drills: tuple[Drill, ...] = ()
    port: int = 0
    beside: Callable[[], Coroutine[Any, Any, None]] | None = None
    """Runs beside the training until its end."""
    metrics_port: int | None = None
    """The port for Prometheus metrics; None for none."""
    request: checkpoints.Request | None = None
    """What a resumed run repeats. None: a run that ends early leaves neither model nor checkpoint."""
    resumed: checkpoints.Checkpoint | None = None
    parallel_runs: int = 1
    """How many runs share the machine's cores."""
    lane: int = 0
    """Which of the parallel runs this is, from 0. It decides on the run's GPUs."""
    shows_routine_logs: bool = False
    shows_logs: bool = False
    """Whether the view gets what the app prints and logs."""
    has_terminal: bool = False
    """Whether the app's breakpoints stop in this process's terminal."""

    @property
    def owned_edge(self) -> str:
        """The edge whose owner the user plays; empty if there is none. It gets processes of its own."""
        return self.request.owned_edge if self.request else ""


NewToken = Callable[[str, dt.datetime], tuple[str, Mapping[str, Any]]]
"""Creates a join token for a cluster that is valid until a time. Returns the token and the hub's record of
it.
"""


def fork_server_of(plan: scenario.Scenario, options: Options) -> contextlib.AbstractContextManager[str]:
    """Yield the server of a run. A caller that enters this before the run lets it import meanwhile."""
    packages = None if plan.environment is None else app_environment.packages_in(plan.environment)
    libraries = shared_libraries.choose(fingerprints.app_files(plan), packages)
    return fork_servers.shared(
        _threads(plan, options),
        libraries,
        packages=packages if libraries or (packages and (packages / "flwr").is_dir()) else None,
        is_batch=bool(arrange_edges(plan, options).pools),
    )


def _edges(plan: scenario.Scenario, options: Options) -> list[scenario.Edge]:
    spare_edges = options.resumed.spare_edges if options.resumed else ()
    # A spare edge that joined first would take the slot of an edge that the journal knows.
    return [edge for edge in plan.edges if edge.name not in spare_edges]


def _threads(plan: scenario.Scenario, options: Options) -> dict[str, str]:
    return child_variables.threads_of_each(len(plan.edges) * options.parallel_runs)


def arrange_edges(plan: scenario.Scenario, options: Options) -> pools.Layout:
    clients = plan.resolve_clients()
    requests = {name: client.gpus for name, client in clients.items()}
    ranks = {name: client.processes for name, client in clients.items() if client.processes > 1}
    clients_per_gpu = options.request.clients_per_gpu if options.request else None
    return pools.arrange(
        _edges(plan, options),
        plan.training,
        wants_pool=options.request.pool if options.request else None,
        drilled={options.owned_edge, *(drill.edge.removesuffix(".gate") for drill in options.drills)},
        cores=operating_system.cores() // options.parallel_runs,
        with_ranks=ranks,
        gpus=gpu_sharing.plan(requests, os.environ, clients_per_gpu, options.parallel_runs, ranks),
    )


class Simulation:
    def __init__(
        self, plan: scenario.Scenario, options: Options, display: view.View, new_token: NewToken
    ) -> None:
        self._plan = plan = reviewed_apps.filled_in(plan)
        self._missing_files = list(missing_files.find(plan))
        self._new_token = new_token
        self._options = options
        self._view = view.Pausable(display)
        self._output = (
            app_output.AppOutput(options.results, self._view, with_routine=options.shows_routine_logs)
            if options.shows_logs
            else None
        )
        self._debugger: debugger.Debugger | None = None
        self._edges = _edges(plan, options)
        self._monitor = monitor.Monitor(
            plan.title,
            len(self._edges),
            self._view,
            on_round=self._on_round,
            on_interrupt=self._release_breakpoints,
            paused_seconds=lambda: self._debugger.clock.paused_seconds() if self._debugger else 0.0,
            last_line=functools.partial(outcomes.last_client_line, options.results),
            logged_bytes=functools.partial(outcomes.logged_bytes, options.results),
        )
        self._live_status = live_status.Writer(options.results)
        self._agents: dict[str, Child] = {}
        self._restart_agent: dict[str, Callable[[], Coroutine[Any, Any, None]]] = {}
        self._restarts: list[asyncio.Task[None]] = []
        self._drilled: set[Drill] = set()
        self._has_rounds_to_lose = asyncio.Event()
        self._recorded: checkpoints.Checkpoint | None = None
        self._threads = _threads(plan, options)
        self._layout = arrange_edges(plan, options)
        self._incidents = pools.Incidents(
            options.results / outcomes.LOGS, self._layout, plan.list_edges_with_ranks()
        )
        separate = {edge.name for edge in self._layout.separate}
        clients = {name: client for name, client in plan.resolve_clients().items() if name in separate}
        self._memory = memory.PeakMemory(options.results / outcomes.LOGS, clients)
        self._further_seconds = SECONDS_PER_EDGE * max(len(self._edges) - pools.MOST_UNPOOLED, 0)

    async def run(self) -> outcomes.Outcome:
        """Run until the training ends, the timeout passes, or the call is cancelled. Afterwards no process is
        left.

        Raises: SimulationError for a drill with an unknown edge; SimulationFailed if a Hanse process failed.
        """
        edges = {edge.name for edge in self._plan.edges}
        for drill in self._options.drills:
            if drill.edge != AGGREGATOR and drill.edge.removesuffix(".gate") not in edges:
                raise SimulationError(f"--drill {drill.edge}@{drill.round}: there is no edge {drill.edge}")
        if (allowed := open_files.raise_limit()) < self._layout.open_files:
            raise SimulationError(
                f"{len(self._edges):,} edges need {self._layout.open_files:,} open files in a process, and "
                f"`ulimit -Hn` allows {allowed:,}; raise that limit or simulate fewer edges"
            )
        if self._options.keep:
            state = self._options.results / "state"
        else:
            state = await state_directory.create(self._options.resumed, self._view.note)
        if self._options.resumed and self._options.keep:
            remove_tree(state)
        state.mkdir(mode=0o700, exist_ok=True)
        logs = self._options.results / outcomes.LOGS
        logs.mkdir(mode=0o700, exist_ok=True)
        self._packed = packed = fingerprints.app_files(self._plan)
        rescue = killed_runs.rescue_command() if self._options.request else ()
        janitor = None if self._options.keep else await processes.Janitor.watch(state, rescue)
        try:
            if self._options.resumed:
                self._options.resumed.restore(state)
                (self._options.results / outcomes.REPORT_FILE).unlink(missing_ok=True)  # it marks the end
            (self._options.results / _INTERIM_MODELS).mkdir(mode=0o700, exist_ok=True)
            datasets = fingerprints.list_dataset_directories(self._plan).values()
            self._data_files = dataset_writes.begin(datasets, state)
            try:
                outcome = await self._run(state, logs, janitor)
                outcome.privacy = private.report(self._plan, state, logs)
                if outcome.succeeded and (failure := private.describe_failed_copies(self._plan, state)):
                    outcome.fail(ClusterReason.CLIENT_APP_FAILED, failure)
            finally:
                dataset_writes.finish(state)
                self._take_interim_model()
                with contextlib.suppress(OSError):  # only a handout needs them, and it says so
                    forms.gather(
                        self._options.results / outcomes.FORMS, self._options.results / outcomes.REPLIES_FILE
                    )
                for sentence in outcomes.take_audit_logs(state, self._options.results):
                    self._view.note(sentence)
                self._save_checkpoint(state)
                if self._recorded is not None:
                    killed_runs.forget(self._recorded)
            self._add_earlier_parts(outcome)
            outcome.peakMemoryBytes = self._memory.by_process()
            self._collect(outcome)
            if outcome.succeeded:
                fingerprints.record_data(self._plan, self._options.results)
            if outcome.succeeded and self._options.resumed:
                self._options.resumed.remove()
            outcome.advice = own_causes.find(self._plan, outcome)
            is_script = restarts.is_script(self._plan)
            losses = restarts.losses(logs, of_script=is_script)
            ending = training_status.read_ending(read_status(self._live_status.training.get("status")))
            is_reported = ending.has_notice(training_ending.NoticeReason.NOT_EXACT)
            if losses and is_script and outcome.succeeded and not is_reported:
                outcome.message += f" {ending_words.NOT_EXACT}"  # an egress policy has kept the client's log
            for sentence in (
                *interim_files.take(
                    self._app_of_server(state), packed, self._options.results, is_complete=outcome.succeeded
                ),
                *outcomes.removed_at_edges(self._options.results),
                *losses,
                *self._incidents.new(),
                *self._memory.find_excesses(),
            ):
                self._view.note(sentence)
            return outcome
        finally:
            if not self._options.keep:
                state_directory.remove(state)
            if janitor is not None:
                await janitor.dismiss()

    async def _run(self, state: Path, logs: Path, janitor: processes.Janitor | None) -> outcomes.Outcome:
        self._view.start("starting the coordinator")
        async with contextlib.AsyncExitStack() as stack:
            if self._output is not None:
                await stack.enter_async_context(self._output.following())
            if self._options.has_terminal:
                await stack.enter_async_context(self._new_debugger(state).serving())
            server = stack.enter_context(fork_server_of(self._plan, self._options))
            coordinator = await self._start_coordinator(state, logs, server)
            stack.push_async_callback(self._stop, coordinator)
            stack.callback(self._release_breakpoints)
            self._write_edges(state)  # while the coordinator starts
            endpoints = await self._endpoints(coordinator, state / "coordinator")
            for sentence in self._layout.notes():
                self._view.note(sentence)
            if len(self._layout.direct) < len(self._edges):
                self._view.note(NO_ISOLATION)
            if not self._options.owned_edge:
                for sentence in owning.about_waits(self._layout.separate, self._options.results):
                    self._view.note(sentence)
            self._view.start(f"joining {len(self._edges)} {'edge' if len(self._edges) == 1 else 'edges'}")
            await self._start_edges(endpoints, state, logs, server)
            stack.callback(self._live_status.close)
            if self._options.beside is not None:
                stack.callback(asyncio.create_task(self._options.beside()).cancel)
            sampler = asyncio.create_task(self._watch_processes())
            stack.callback(sampler.cancel)
            if request := self._options.request:
                stack.callback(asyncio.create_task(self._prepare_for_a_kill(state, request, janitor)).cancel)
            if self._options.resumed:
                await self._resume(coordinator, state, self._options.resumed)
            timeout = self._options.timeout_seconds
            limits = monitor.Limits.of(timeout, self._plan.training.spec.round.deadline_seconds)
            outcome = await self._monitor.follow(
                self._statuses(coordinator, state),
                monitor.Limits(timeout) if self._options.owned_edge else limits,  # an owner reads in silence
                functools.partial(self._suspend, coordinator, state) if self._options.request else None,
            )
            self._add_late_drills(outcome)
            self._memory.sample_children()
        return outcome

    def _new_debugger(self, state: Path) -> debugger.Debugger:
        task = asyncio.current_task()
        assert task is not None
        show_output = self._output.show_new if self._output else lambda: None
        self._debugger = debugger.Debugger(state, self._view, before_prompt=show_output, on_quit=task.cancel)
        return self._debugger

    def _release_breakpoints(self) -> None:
        if self._debugger is not None:
            self._debugger.release()

    def _variables_of_app(self) -> dict[str, str]:
        """Return the variables that the processes with the app inherit."""
        of_debugger = self._debugger.variables if self._debugger else {}
        return {**child_variables.of_app(self._plan.environment), **of_debugger}

    async def _start_coordinator(self, state: Path, logs: Path, server: str) -> Child:
        directory = state / "coordinator"
        directory.mkdir(mode=0o700, exist_ok=True)
        resumed = self._options.resumed
        settings = ["spec.suspend=true"] if resumed else []
        settings += [f"spec.retry={resumed.retry}"] if resumed and resumed.retry else []
        scenario.write_hub(scenario.with_settings(self._plan, settings), directory / "hub.yaml")
        expires_at = dt.datetime.now(dt.UTC) + TOKEN_LIFETIME + dt.timedelta(seconds=self._further_seconds)
        tokens = []
        for edge in self._plan.edges:
            token, record = self._new_token(edge.name, expires_at)
            durable.replace(state / f"{edge.name}.token", f"{token}\n".encode(), 0o600, disposable=True)
            tokens.append(record)
        config = {
            "trust_domain": TRUST_DOMAIN,
            "state_directory": str(directory / "state"),
            "control_listen": f"127.0.0.1:{self._options.port}",
            "resources": [str(directory / "hub.yaml")],
            "join_tokens": tokens,
            "is_simulated": True,
            # All edges run on this machine, so wait for each of them at the start, but only briefly for a
            # lost one that no drill restarts.
            "link_grace_seconds": RESTART_SECONDS if self._restarts_edges else LINK_GRACE_SECONDS,
            "start_grace_seconds": START_SECONDS + self._further_seconds,
            "model_store": f"file://{self._options.results / _MODELS}",
            "interim_models": str(self._options.results / _INTERIM_MODELS),
            "stop_grace_seconds": monitor.STORING_SECONDS,
            "resumed_uid": str(resumed.uid) if resumed else "",
            "retries_failed_trainings": self._options.request is not None,
            "publish_changes": True,
            "aggregator_log": str(logs / f"{AGGREGATOR}.log"),
            "rounds_file": str(self._options.results / round_history.FILE),
        }
        if self._layout.pools:  # a process that ends closes its connections, so no edge is lost silently
            shared_seconds = len(self._edges) / HEARTBEATS_PER_SECOND
            config["heartbeat_interval_seconds"] = max(POOL_HEARTBEAT_SECONDS, shared_seconds)
        if self._layout.pools or self._plan.training.spec.awaits_all_clusters:
            # The first round waits only for the clusters that the hub knows.
            declared = {cluster.name for cluster in self._plan.clusters}
            config["accepted_clusters"] = [edge.name for edge in self._edges if edge.name not in declared]
        if self._options.metrics_port is not None:
            config["metrics_listen"] = f"127.0.0.1:{self._options.metrics_port}"
        durable.replace(directory / "config.json", json.dumps(config).encode(), 0o600, disposable=True)
        has_variables = self._plan.training.spec.server.env_from
        further = child_variables.further_environment() if has_variables else trace_ids.settings(os.environ)
        return await processes.start(
            "coordinator",
            "coordinator",
            directory / "config.json",
            logs,
            read_stdout=True,
            # The coordinator passes them on to the aggregator, and to no client.
            extra={**further, **self._variables_of_app()},
            server=server,
        )

    async def _endpoints(self, coordinator: Child, directory: Path) -> Mapping[str, str]:
        """Wait until the coordinator reports its addresses."""
        path = directory / "state" / "endpoints.json"
        limit = max(
            self._options.timeout_seconds or monitor.SILENCE_SECONDS, START_SECONDS
        )  # --timeout applies to the training
        deadline = time.monotonic() + limit
        while not path.exists():
            if not coordinator.running:
                raise _exit_error(coordinator)
            if time.monotonic() > deadline:
                raise SimulationFailed(f"the coordinator did not start within {limit:g} s; raise --timeout")
            await asyncio.sleep(0.02)
        endpoints: dict[str, str] = json.loads(path.read_text())
        return endpoints

    def _write_edges(self, state: Path) -> None:
        gate_keys = {
            edge.name: gate_key.fingerprint(state / "edges" / edge.name / "state" / "gate")
            for edge in self._edges
            if self._plan.training.spec.privacy.secure_aggregation
        }
        separate = {edge.name for edge in self._layout.separate}
        for edge in self._edges:
            scenario.write_edge(
                known_members.with_keys(self._with_decisions(edge), gate_keys),
                state / "edges" / edge.name / "resources",
                is_pooled=edge.name not in separate,
            )

    def _with_decisions(self, edge: scenario.Edge) -> scenario.Edge:
        if edge.name != self._options.owned_edge:
            return edge
        training = Training(self._plan.training.manifest()).full_name
        decisions = rehearsed_decisions.Decisions.of(self._options.results, training, edge.name)
        if decisions.read():
            self._view.note(
                f"your earlier decisions still hold; to forget them, delete {decisions.directory}"
            )
        return owning.with_earlier_decisions(edge, decisions)

    async def _start_edges(self, endpoints: Mapping[str, str], state: Path, logs: Path, server: str) -> None:
        gpus = self._layout.gpus.assign(self._layout.first_edges, self._options.lane)

        async def start(
            name: str, module: str, directory: Path, config: Mapping[str, Any], edge: str
        ) -> None:
            durable.replace(directory / "config.json", json.dumps(config).encode(), 0o600, disposable=True)
            self._agents[name] = await processes.start(
                name,
                module,
                directory / "config.json",
                logs,
                server=server,
                extra={**self._threads, **self._variables_of_app(), **gpus[edge]},
            )

        async def start_agent(edge: scenario.Edge) -> None:
            report = edge_reports.file(self._options.results, edge.name)
            config = self._agent_config(edge, endpoints, state, logs) | {"owner_report": str(report)}
            start_with = functools.partial(start, edge.name, "edge_agent", state / "edges" / edge.name)
            self._restart_agent[edge.name] = functools.partial(
                start_with, config | {"keeps_earlier_clients": True}, edge.name
            )
            await start_with(config, edge.name)

        async def start_pool(name: str, edges: Sequence[scenario.Edge]) -> None:
            (state / name).mkdir(mode=0o700)
            config = {
                "edges": [
                    {
                        "agent": self._agent_config(edge, endpoints, state, logs),
                        "log": str(logs / f"{edge.name}.log"),
                        "has_gate": edge.name not in self._layout.direct,
                    }
                    for edge in edges
                ],
                "directory": str(state / name),
                "clients_log": str(logs / f"{name}.clients.log"),
                "clients_fork_server": server,
            }
            await start(f"{name}.agents", "hanse.simulation.pool", state / name, config, edges[0].name)

        await asyncio.gather(
            *map(start_agent, self._layout.separate),
            *(start_pool(f"pool-{number}", edges) for number, edges in enumerate(self._layout.pools, 1)),
        )

    def _agent_config(
        self, edge: scenario.Edge, endpoints: Mapping[str, str], state: Path, logs: Path
    ) -> dict[str, Any]:
        directory = state / "edges" / edge.name
        return {
            "cluster": edge.name,
            "enrollment_address": endpoints["enrollment_address"],
            "token_file": str(state / f"{edge.name}.token"),
            "ca_pin": endpoints["ca_pin"],
            "trust_domain": endpoints["trust_domain"],
            "resource_directory": str(directory / "resources"),
            "state_directory": str(directory / "state"),
            "client_log": str(logs / f"{edge.name}.client.log"),
            "client_files": str(self._options.results / outcomes.EDGE_FILES / edge.name),
            "reply_forms": str(self._options.results / outcomes.FORMS),
            "gate_log": str(logs / f"{edge.name}.gate.log"),
            "is_simulated": True,
            "keeps_earlier_clients": self._options.resumed is not None,
        }

    async def _stop(self, coordinator: Child) -> None:
        """End all processes, even if the call is cancelled: a checkpoint needs files that are at rest."""

        async def stop_in_order() -> None:
            await asyncio.gather(*self._restarts, return_exceptions=True)
            if not self._has_ended:  # otherwise the journal would record that the edges were lost
                await coordinator.stop(STOP_SECONDS)
            await asyncio.gather(*(agent.stop(STOP_SECONDS) for agent in self._agents.values()))
            # The status is final before the ServerApp's exit handlers run, in which a tracker sends its last
            # data. At this signal the coordinator waits for the aggregator; at SIGTERM it would end it.
            coordinator.send(signal.SIGUSR1)
            await asyncio.wait({coordinator.exit_status}, timeout=AGGREGATOR_END_SECONDS)
            await coordinator.stop(STOP_SECONDS)

        stopping = asyncio.create_task(stop_in_order())
        while not stopping.done():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.shield(stopping)

    # -- following the training ------------------------------------------------------------------

    async def _statuses(self, coordinator: Child, state: Path) -> monitor.Statuses:
        """Yield the training's status, as published by the coordinator, after each change."""
        async for change, status in _changes(coordinator, self._plan, state):
            if self._options.resumed and status and status.phase == TrainingPhase.SUSPENDED:
                continue  # from before `_resume`
            if status and self._missing_files:
                status = missing_files.explained(status, self._missing_files)
                change["object"]["status"] = status.stored()
            self._live_status.apply(change)
            if status:
                yield status
        raise _exit_error(coordinator)

    @property
    def _has_ended(self) -> bool:
        return self._monitor.outcome().state in monitor.FINAL_PHASES

    @property
    def _may_retry(self) -> bool:
        """Whether the training has failed in a round from which it can continue."""
        ending = read_status(self._live_status.training.get("status")).ending
        return ending is not None and ending.retry_round is not None

    async def _suspend(self, coordinator: Child, state: Path) -> monitor.Statuses:
        """Suspend the training, and wait until its model is stored. See
        coordinator/operator/suspension.py.
        """
        coordinator.send(signal.SIGUSR1)
        async for change, status in _changes(coordinator, self._plan, state):
            if status and status.phase in (TrainingPhase.COMPLETED, TrainingPhase.FAILED):
                self._live_status.apply(change)
                yield status

    async def _resume(self, coordinator: Child, state: Path, resumed: checkpoints.Checkpoint) -> None:
        """Resume the training once all its edges are back. It would continue without a slow one."""
        self._view.resume()
        self._view.note(restarts.WHAT_RESUMES)
        absent = set(resumed.participants)
        try:
            async with asyncio.timeout(monitor.SILENCE_SECONDS + START_SECONDS + self._further_seconds):
                async for change, status in _changes(coordinator, self._plan, state):
                    if not status:
                        self._live_status.apply(change)
                    absent -= {
                        cluster.name
                        for cluster in (status.clusters if status else ())
                        if cluster.reason not in ("NotConnected", "NotAccepted", "DatasetNotOffered")
                    }
                    if not absent:
                        coordinator.send(signal.SIGUSR2)
                        return
        except TimeoutError:
            logs = self._options.results / outcomes.LOGS
            raise SimulationFailed(f"{sentences.listed(sorted(absent))} did not rejoin; see {logs}") from None

    def _on_round(self, round_number: int) -> None:
        self._run_drills(round_number)
        if round_number > (self._options.resumed.round if self._options.resumed else 0):
            self._has_rounds_to_lose.set()

    async def _prepare_for_a_kill(
        self, state: Path, request: checkpoints.Request, janitor: processes.Janitor | None
    ) -> None:
        with contextlib.suppress(OSError):  # `_save_checkpoint` names this fault, if it matters
            await asyncio.to_thread(lambda: self._inputs)  # this reads all data, so it begins early
            await self._has_rounds_to_lose.wait()
            self._recorded = self._checkpoint(state, request, janitor)
            killed_runs.record(self._recorded, state, keeps_state=self._options.keep)

    def _run_drills(self, round_number: int) -> None:
        for drill in self._options.drills:
            if round_number >= drill.round and drill not in self._drilled:
                self._drilled.add(drill)
                self._view.note(f"drill: {drill.edge} is killed in round {round_number}")
                if drill.edge in self._agents:
                    self._agents[drill.edge].send(signal.SIGKILL)
                    if self._restarts_edges:
                        self._restarts.append(
                            asyncio.create_task(self._restart(self._agents[drill.edge], drill))
                        )
                    continue
                for pid, name in memory.named_processes(self._options.results / outcomes.LOGS):
                    if name == drill.edge:
                        with contextlib.suppress(ProcessLookupError):
                            os.kill(pid, signal.SIGKILL)

    @property
    def _restarts_edges(self) -> bool:
        kills_edge = any(drill.edge == edge.name for drill in self._options.drills for edge in self._edges)
        return kills_edge and not self._plan.training.spec.allows_dropouts

    async def _restart(self, killed: Child, drill: Drill) -> None:
        await asyncio.wait({killed.exit_status})
        if (restart := self._restart_agent.pop(drill.edge, None)) is None:
            return  # another drill has hit the same process
        try:
            await restart()
        finally:
            self._restart_agent[drill.edge] = restart
        self._view.note(f"drill: {drill.edge} restarts")

    def _add_late_drills(self, outcome: outcomes.Outcome) -> None:
        for drill in self._options.drills:
            if drill not in self._drilled and not outcome.is_unfinished:
                late = f"--drill {drill.edge}@{drill.round} came too late, the training was over before"
                outcome.message = f"{outcome.message}; {late}" if outcome.message else late

    async def _watch_processes(self) -> None:
        while True:
            self._memory.sample_children()
            for sentence in (*self._incidents.new(), *self._memory.find_excesses()):
                with contextlib.suppress(*view.OUTPUT_LOST):
                    self._view.note(sentence)
            # Each sample visits the processes of all parallel runs.
            await asyncio.sleep(MEMORY_INTERVAL_SECONDS * self._options.parallel_runs)

    # -- results ---------------------------------------------------------------------------------

    def _app_of_server(self, state: Path) -> Path:
        """Return the working directory of the ServerApp."""
        return state / "coordinator" / "state" / "aggregators" / self._plan.title / "work" / "app"

    def _collect(self, outcome: outcomes.Outcome) -> None:
        """Put the model, its card and its app among the results. The logs are already there."""
        directory = self._options.results
        if outcome.model is not None and outcome.model["path"].startswith("file://"):
            stored = Path(outcome.model["path"].removeprefix("file://"))
            outcomes.take_model(stored, directory, is_final=outcome.succeeded)
            shutil.rmtree(directory / _MODELS, ignore_errors=True)
        elif outcome.succeeded:  # the final model is in a remote store
            outcomes.remove_model(directory)
        outcomes.describe_model(outcome, directory)
        outcome.results = str(directory)

    def _take_interim_model(self) -> None:
        store = self._options.results / _INTERIM_MODELS
        for card in (store / self._plan.title).glob(f"[0-9]*/{outcomes.CARD_FILE}"):
            if not self._has_ended:
                outcomes.take_model(card.parent, self._options.results, is_final=False)
        shutil.rmtree(store, ignore_errors=True)

    def _add_earlier_parts(self, outcome: outcomes.Outcome) -> None:
        if (resumed := self._options.resumed) is None:
            return
        outcome.rounds = max(outcome.rounds, resumed.round)
        for name, seconds in resumed.seconds.items():
            outcome.seconds[name] = round(outcome.seconds[name] + seconds, 3)
        for phase, seconds in resumed.phase_seconds.items():
            outcome.phaseSeconds[phase] = round(outcome.phaseSeconds.get(phase, 0) + seconds, 3)
        for direction, count in resumed.transferred.items():
            outcome.bytes[direction] += count

    def _checkpoint(
        self, state: Path, request: checkpoints.Request, janitor: processes.Janitor | None = None
    ) -> checkpoints.Checkpoint:
        """Return the record from which the training could continue now."""
        outcome, resumed = self._monitor.outcome(), self._options.resumed
        self._add_earlier_parts(outcome)
        first = self._plan.training.spec.model.first
        spare_edges = [cluster["name"] for cluster in outcome.clusters if cluster["reason"] == "AboveMaximum"]
        return checkpoints.Checkpoint(
            uid=self._live_status.training["metadata"]["uid"],
            request=request.model_copy(update={"directory": str(self._plan.directory.resolve())}),
            results=str(self._options.results),
            round=outcome.rounds,
            inputs=self._inputs,
            first_model=None if first is None else first.manifest(),
            participants=tuple(
                cluster["name"] for cluster in outcome.clusters if cluster["state"] != "Excluded"
            ),
            spare_edges=resumed.spare_edges if resumed else tuple(spare_edges),
            seconds=outcome.seconds,
            phase_seconds=outcome.phaseSeconds,
            transferred=outcome.bytes,
            retry=(resumed.retry if resumed else 0) + self._may_retry,
            temporary_state=None if self._options.keep else state,
            janitor_pid=janitor.process.pid if janitor else None,
        )

    @functools.cached_property
    def _inputs(self) -> dict[str, str]:
        return fingerprints.compute(self._plan, self._packed, self._data_files)

    def _save_checkpoint(self, state: Path) -> None:
        """Save a training that has finished a round and can continue, also after an error of the run."""
        outcome, request = self._monitor.outcome(), self._options.request
        if request is None or (self._has_ended and not self._may_retry) or not outcome.rounds:
            return
        outcomes.describe_model(outcome, self._options.results)
        if outcome.model is None and outcome.rounds == 1:
            return
        checkpoint = self._checkpoint(state, request)
        note = f"the checkpoint for --resume is in {checkpoint.directory}; keep it private"
        try:
            checkpoint.save(state, keeps_state=self._options.keep)
        except OSError as error:
            note = (
                f"no checkpoint for --resume could be saved in {checkpoint.directory.parent}: "
                f"{error.strerror or error}; set XDG_STATE_HOME to use another directory"
            )
        with contextlib.suppress(*view.OUTPUT_LOST):
            self._view.note(note)


async def _changes(
    coordinator: Child, plan: scenario.Scenario, state: Path
) -> AsyncIterator[tuple[dict[str, Any], training_api.FederatedTrainingStatus | None]]:
    """Yield each change that the coordinator publishes until it ends, and the training's status in it."""
    assert coordinator.stdout is not None
    generated = {edge.name: edge.generated for edge in plan.edges}
    while line := await coordinator.stdout.readline():
        change = json.loads(original_files.in_json(line.decode(), state, generated))
        resource = change.get("object", {})
        stored = resource.get("status") if resource.get("kind") == "FederatedTraining" else None
        yield change, training_api.read_status(stored) if stored else None


def _exit_error(child: Child) -> SimulationFailed:
    tail = child.log_tail(1)
    last_line = f": {tail[0]}" if tail else ""
    return SimulationFailed(
        f"the {child.log.stem} ended before the training did{last_line}; its log is {child.log}"
    )
