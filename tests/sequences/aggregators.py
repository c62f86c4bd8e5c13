"""An aggregator's process: the real driver, round machine and model store, under a ServerApp like FedAvg."""

import asyncio
import concurrent.futures
import dataclasses
import math
import pathlib
import tempfile

from coordinator.aggregator import config, final_report, progress_collector
from coordinator.aggregator.driver import app_handle, core, mailbox, payloads
from coordinator.aggregator.journal import entries
from coordinator.aggregator.rounds import events, machine, round_rules
from coordinator.aggregator.serverapp import model_saving
from coordinator.operator.planning import prerequisites
from federation.api import training
from federation.flower import node_ids
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from tests.sequences import clock, models

ROUNDS = 4
CERTIFICATE_SECONDS = 86_400


@dataclasses.dataclass
class Round:
    """asked: the id of the message to each node. replies: the verdicts that have arrived, by node.
    counted: the nodes whose updates were used; None while it is open. Times are the loop's.
    """

    asked: dict[int, str]
    opened_at: float
    closed_at: float = math.inf
    replies: dict[int, events.Verdict] = dataclasses.field(default_factory=dict)
    counted: list[int] | None = None
    is_unsent: bool = False
    listed: frozenset[str] = frozenset()


@dataclasses.dataclass
class Journal:
    """Outlives the aggregator on its claim. It takes the calls of the driver."""

    number: int
    rounds: list[Round] = dataclasses.field(default_factory=list)
    clusters: dict[int, str] = dataclasses.field(default_factory=dict)
    retry: int = 0

    def reopen(self, retry: int) -> None:
        """Forget what has failed in the last round, as `journal.reopening` does."""
        if retry != self.retry and self.rounds and (last := self.rounds[-1]).counted is None:
            for node, verdict in list(last.replies.items()):
                if not isinstance(verdict, events.Accepted):
                    del last.replies[node]
                    last.asked[node] += f".{retry}"
            if last.is_unsent:
                self.rounds.pop()
        self.retry = retry

    def append(self, entry, attachment=b"") -> None:
        last = self.rounds[-1]
        if isinstance(entry, entries.Closed):
            replied = {outcome.message_id for outcome in entry.outcomes if not outcome.code}
            last.counted = [node for node, message_id in last.asked.items() if message_id in replied]
        elif last.asked.get(entry.node) == entry.message_id:
            last.replies[entry.node] = entries.event_of(entry.verdict)

    def updates(self) -> list[dict[str, int]]:
        return [
            {self.clusters[node]: entry.replies[node].examples for node in entry.counted}
            for entry in self.rounds
            if entry.counted is not None
        ]

    def call_when_durable(self, callback) -> None:
        callback()

    def wait_for_space(self, on_change) -> None: ...

    def start_flush(self) -> None: ...

    def stop_retrying(self) -> None: ...


class Aggregator:
    """Runs from its creation until `exit` is set."""

    def __init__(self, world, settings: config.AggregatorConfig, volume, certified_at: float) -> None:
        self.world, self.settings, self.volume, self.certified_at = world, settings, volume, certified_at
        self.spec = training.FederatedTrainingSpec.model_validate(settings.spec)
        self.has_valid_certificate = world.now() - certified_at < CERTIFICATE_SECONDS
        if settings.uid not in volume.journals:
            world.on_new_journal(settings)
            world.journals.append(Journal(len(world.journals)))
            volume.journals[settings.uid] = world.journals[-1]
        self.journal = volume.journals[settings.uid]
        self.journal.reopen(settings.retry)
        self.progress = progress_collector.Collector()
        self.progress.set_total(ROUNDS)
        self.expected: set[str] = set()
        self.exit: tuple[int, str] | None = None
        self._entry = self._link = self._finished = self._rules = self._roster = self._stop = None
        self._models_in_use, self._was_full = None, False
        resumes_in = len(self.journal.rounds) or None
        if resumes_in:
            self.progress.resume_round(resumes_in, world.now())
        self._machine = machine.RoundMachine(
            f"{settings.namespace}/{settings.name}",
            self._with_graces(round_rules.of_spec(self.spec)),
            world.loop.time(),
            resumes_in=resumes_in,
        )
        self.driver = core.Driver(
            self._machine,
            self.progress,
            self.journal,
            loop=clock.Inline(world.loop),
            clock=world.loop.time,
            wall_clock=world.now,
        )
        self.handle = app_handle.AppHandle(self.driver)
        self._app = asyncio.create_task(self._run())

    @property
    def is_listening(self) -> bool:
        return self.exit is None and self.has_valid_certificate

    def node(self, cluster: str) -> int:
        return node_ids.node_id(self.settings.namespace, self.settings.name, cluster)

    def kill(self) -> None:
        self._app.cancel()
        self.exit = self.exit or (137, "")
        self.driver.handle = lambda *facts: None  # its timers must not act any more
        if self._link is not None and self.world.hub.coordinator is self._coordinator:
            self._coordinator.aggregators.close(self._entry, self._link)

    def tick(self) -> None:
        """Exchange one second's messages with the coordinator, in the order of its session."""
        if self._app.done() and not self._app.cancelled():
            self._app.result()
        if self.volume.is_full != self._was_full:
            self._was_full = self.volume.is_full
            self.driver.on_disk_space("The journal's disk is full. Free some." if self._was_full else "")
        if not self._connect():
            return
        entry, links, now = self._entry, self._coordinator.aggregators, self.driver.clock.now()
        if entry.stop not in (None, self._stop):
            self._stop = entry.stop
            self.driver.handle(events.StopAsked(str(entry.stop.reason), entry.stop.message))
        self._models_in_use = entry.models_in_use
        if entry.rules not in (None, self._rules):
            self._rules = entry.rules
            self.driver.handle(events.RulesChanged(self._with_graces(entry.rules), now))
        if entry.roster != (self._roster or ()):
            self._roster = entry.roster
            self.expected = {member.cluster for member in entry.roster if member.expected}
            roster = [
                events.RosterEntry(
                    self.node(member.cluster),
                    member.cluster,
                    member.expected,
                    member.reason,
                    member.message,
                    member.agent_lost,
                )
                for member in entry.roster
            ]
            self.driver.handle(events.RosterChanged(tuple(roster), now))
        links.take(entry, self.progress.report(with_history=True))
        if self._finished is not None:
            links.finish(entry, self._finished)
            if entry.stored.is_set() or self._finished.outcome is final_report.Outcome.PAUSED:
                self.driver.close(denials.Reason.TRAINING_ENDED, self._finished.cause)
                self.exit = int(not self._finished.succeeded), final_report.write(self._finished)
                if final_report.may_drop_arrays(self._finished, is_delivered=True, is_replaying=False):
                    self.volume.journals.pop(self.settings.uid, None)

    def _connect(self) -> bool:
        coordinator = self.world.hub.coordinator
        if coordinator is None or not self.is_listening:
            return False
        if self._link is None or self._coordinator is not coordinator or self._link.close_reason:
            self._link = None
            try:
                place = self.settings.namespace, self.settings.name
                self._entry = coordinator.aggregators.find(*place, self.certified_at)
            except denials.Denied as denied:
                if denied.reason != denials.Reason.BUSY:
                    self.exit = final_report.REFUSED, ""
                return False
            self._coordinator = coordinator
            self._link = coordinator.aggregators.open(self._entry, "hub:443", ".".join(place))
        return True

    def _with_graces(self, rules: round_rules.RoundRules) -> round_rules.RoundRules:
        return dataclasses.replace(
            rules,
            link_grace_seconds=self.settings.link_grace_seconds,
            start_grace_seconds=self.settings.start_grace_seconds,
            start_deadline_seconds=self.settings.start_deadline_seconds,
        )

    # -- the ServerApp

    async def _run(self) -> None:
        try:
            await self._train()
            finished = final_report.build("AllRoundsDone", "All rounds are done.")
        except mailbox.TrainingOverError as over:
            finished = final_report.build(over.reason, over.message, remedy=over.remedy)
            if self.driver.unsent_batch:
                self.journal.rounds[-1].is_unsent = True
        done = sum(entry.counted is not None for entry in self.journal.rounds)
        if done and finished.outcome is not final_report.Outcome.PAUSED:
            while self.volume.is_full and finished.succeeded:
                await asyncio.sleep(1)
            finished = self._store_model(finished, done)
        self._finished = finished

    async def _train(self) -> None:
        rounds = self.journal.rounds
        if rounds:
            known = [events.RosterEntry(node, name) for node, name in self.journal.clusters.items()]
            known = [entry for entry in known if entry.cluster in rounds[-1].listed]
            self.handle.resume(known, len(rounds))
        else:
            self._read_first_model()
            await self._wait_for(self.driver.mailbox.app_may_start)
        if rounds and rounds[-1].counted is None:
            await self._play(again=True)
        while len(rounds) < ROUNDS:
            await self._suffer()
            while len(nodes := self.handle.list_nodes()) < self.spec.app.run_config["min-nodes"]:
                await asyncio.sleep(1)
            self.journal.clusters.update(nodes)
            names = sorted(name for _, name in nodes)
            drawn = [names[len(rounds) % len(names)]] if self.spec.app.run_config.get("samples") else names
            asked = {
                node: f"{len(rounds) + 1}-{self.journal.number}-{node}"
                for node, name in nodes
                if name in drawn
            }
            rounds.append(Round(asked, self.world.loop.time(), listed=frozenset(names)))
            await self._play(again=False)
        self.progress.record_metrics(ROUNDS, "Evaluate", {"accuracy": self.spec.app.run_config["accuracy"]})
        self.handle.finish()

    def _read_first_model(self) -> None:
        if (first := self.settings.first_model) is not None:
            directory = self.volume.directory / first.url.removeprefix(f"file://{prerequisites.MOUNT}/")
            if directory / "model.safetensors" in self.world.memory.lost_models:
                self.world.memory.suffered[self.settings.uid].add("first model lost")
            if not (directory / "model.safetensors").is_file():
                raise mailbox.TrainingOverError("FirstModelUnusable", f"{first.url} is gone.")

    async def _suffer(self) -> None:
        while self.world.server_fault == "hangs":
            self.handle.raise_if_over()
            await asyncio.sleep(1)
        if self.world.server_fault == "fails":
            raise mailbox.TrainingOverError(
                "ServerAppFailed", "The ServerApp raised KeyError; correct the app."
            )

    async def _play(self, *, again: bool) -> None:
        number, current = len(self.journal.rounds), self.journal.rounds[-1]
        message = codec.OutgoingMessage(pb.MessageHeader(message_type="train"), {})
        closed = concurrent.futures.Future()
        self.handle.push(
            payloads.Batch(
                batch_id=f"batch-{number}",
                kind=events.Kind.TRAIN,
                pushes=[
                    payloads.Push(message_id, node, 2 * clock.START, message, _nothing)
                    for node, message_id in current.asked.items()
                ],
                timeout_seconds=None,
                waits=True,
                sender=events.Sender.STRATEGY,
                round=number,
                is_resent=again,
                recorded_replies=[
                    (node, payloads.ReceivedReply(current.asked[node], verdict, _nothing))
                    for node, verdict in current.replies.items()
                ],
            ),
            closed,
        )
        while not closed.done():
            await asyncio.sleep(1)
        current.closed_at = self.world.loop.time()
        closed.result()

    async def _wait_for(self, future: concurrent.futures.Future) -> None:
        while not future.done():
            await asyncio.sleep(1)
        future.result()

    def reply(self, cluster: str, message_id: str, verdict: events.Verdict) -> None:
        node = self.node(cluster)
        entry = entries.Received(message_id=message_id, node=node, verdict=entries.verdict_of(verdict))
        self.driver.on_reply(node, payloads.ReceivedReply(message_id, verdict, _nothing, (entry, b"")))

    def _store_model(self, finished: final_report.Finished, number: int) -> final_report.Finished:
        with tempfile.TemporaryDirectory(dir=self.volume.directory) as work:
            places = {"model_store": self.volume.directory.as_uri(), "work_directory": pathlib.Path(work)}
            settings = self.settings.model_copy(update=places | {"stores_files": False})
            saver = model_saving.ModelSaver(
                settings, self.spec, self.progress, lambda: None, models_in_use=lambda: self._models_in_use
            )
            model = models.Model(
                self.journal.number, self.spec.app.run_config["accuracy"], self.journal.updates()
            )
            finished = saver.store(finished, model.arrays(), number, model_saving.Origin({}))
        self.world.memory.note_model(
            self.world.file_of(settings.namespace, finished.model_uri), model.content()
        )
        return finished


def _nothing(*_) -> None:
    """The driver passes replies on as Flower's messages, and this app reads none."""
