"""The operations that Hypothesis draws. Time passes after each, and then the laws are checked."""

import asyncio
import contextlib
import pathlib
import sys
import tempfile

from hypothesis import stateful
from hypothesis import strategies as st

from federation.kube import errors
from tests.sequences import clock, edges, hub, laws, world

PLACES = st.sampled_from([world.FIRST, world.SECOND, world.TUNED])
EDGES = st.sampled_from(world.EDGES)
MINIMUMS = st.none() | st.integers(1, 3)
SECONDS = st.sampled_from([25, 1, 70])
"""In the middle of a training, before the operation has had its effect, and long enough for law 5."""


def select(*names: str) -> dict:
    return {"matchExpressions": [{"key": "hanse.dev/cluster", "operator": "In", "values": list(names)}]}


EDITS = st.sampled_from(
    [
        *({"clusters": {"minimum": count}} for count in (1, 2, 3, 4)),
        *({"clusters": {"maximum": count}} for count in (1, 2, None)),
        *({"clusters": {"selector": selector}} for selector in (select("typo"), select("basel"), None)),
        *({"round": {"minimumFraction": fraction}} for fraction in ("0", "1")),
        {"round": {"deadlineSeconds": 2 * world.DEADLINE_SECONDS}},
        {"client": {"resources": {"limits": {"memory": edges.ENOUGH_MEMORY}}}},
        *({"server": {"resources": {"requests": {"memory": memory}}}} for memory in ("1Gi", "64Gi")),
        *({"client": {"stopAfterIdleSeconds": seconds}} for seconds in (5, None)),
        {"model": {"keepRounds": 2}},
        *({"activeDeadlineSeconds": seconds} for seconds in (50, 600, None)),
        {"preRunningDeadlineSeconds": 60},
        *({"ttlSecondsAfterFinished": 30, "retrainPolicy": policy} for policy in ("Never", "OnChange")),
        {"purpose": "Another purpose."},
        {"suspend": True},
        {"suspend": False},
        {"stop": True},
    ]
)


class Sequence:
    """Runs operations on one world. Tests of single faults use it without Hypothesis."""

    def __init__(self) -> None:
        self._stack = contextlib.ExitStack()
        memory = "/dev/shm" if sys.platform == "linux" else None  # stored models are synced
        directory = self._stack.enter_context(tempfile.TemporaryDirectory(dir=memory))
        self._runner = self._stack.enter_context(asyncio.Runner(loop_factory=clock.VirtualLoop))
        self.world = world.World(self._runner.get_loop(), pathlib.Path(directory))

    def run(self, work):
        return self._runner.run(work)

    def begin(self, *, edge_count: int, asks_owner: bool = False, slots: int | None = None) -> None:
        async def start() -> None:
            self.world.hub.start_coordinator()
            for name in world.EDGES[:edge_count]:
                await self.world.join(name, asks_owner=asks_owner and name == world.EDGES[0])
                if slots is not None:
                    await self.world.limit_trainings(name, slots)

        self.step(start(), 1)

    def step(self, operation, seconds: int) -> None:
        """Run an operation, if there is one, wait, and check the laws."""

        async def work() -> None:
            if operation is not None:
                with contextlib.suppress(errors.NotFound, errors.AlreadyExists):  # kubectl prints that
                    await operation
            self.world.note_operation()
            await self.world.wait(seconds)
            await laws.check(self.world)

        self.run(work())

    def close(self) -> None:
        self._stack.close()


class Federation(stateful.RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.sequence = Sequence()
        self.world, self.step = self.sequence.world, self.sequence.step
        self.faults_stop = False
        """Whether the faults stop at the end, before anyone takes the advised steps."""

    @stateful.initialize(
        edge_count=st.integers(1, 3),
        asks_owner=st.booleans(),
        minimum=MINIMUMS,
        samples=st.booleans(),
        slots=st.sampled_from([None, 1]),
        faults_stop=st.booleans(),
        idle_seconds=st.sampled_from([None, 5]),
        seconds=SECONDS,
    )
    def begin(
        self, edge_count, asks_owner, minimum, samples, slots, faults_stop, idle_seconds, seconds
    ) -> None:
        self.faults_stop, self.world.idle_seconds = faults_stop, idle_seconds
        self.world.samples, minimum = samples, minimum and min(minimum, edge_count)
        self.sequence.begin(edge_count=edge_count, asks_owner=asks_owner, slots=slots)
        self.step(self.world.apply(world.FIRST, minimum=minimum, min_nodes=1), seconds)
        self.step(self.world.export(), 0)

    def teardown(self) -> None:
        try:
            if sys.exception() is None:
                if self.faults_stop:
                    self.sequence.run(laws.trainings_recover(self.world))
                self.sequence.run(laws.advice_works(self.world))
        finally:
            self.sequence.close()

    # -- teams

    @stateful.rule(place=PLACES, minimum=MINIMUMS, min_nodes=st.integers(1, 2), seconds=SECONDS)
    def apply(self, place, minimum, min_nodes, seconds) -> None:
        """Apply a training. One that has ended is deleted and created again."""

        async def work() -> None:
            if (training := await self.world.find(place)) is not None and training.has_ended:
                await self.world.delete(place)
            await self.world.apply(place, minimum=minimum, min_nodes=min_nodes)

        self.step(work(), seconds)

    @stateful.rule(place=PLACES, change=EDITS, seconds=SECONDS)
    def edit(self, place, change, seconds) -> None:
        self.step(self.world.edit(place, change), seconds)

    @stateful.rule(place=PLACES, accuracy=st.sampled_from([0.5, 0.6, 0.95]), seconds=SECONDS)
    def retrain(self, place, accuracy, seconds) -> None:
        async def work() -> None:
            if (training := await self.world.find(place)) is not None and training.has_ended:
                await self.world.edit(place, {"app": {"runConfig": {"accuracy": accuracy}}})

        self.step(work(), seconds)

    @stateful.rule(place=PLACES, seconds=SECONDS)
    def delete(self, place, seconds) -> None:
        self.step(self.world.delete(place), seconds)

    @stateful.rule(mends=st.booleans(), seconds=SECONDS)
    def retry(self, mends, seconds) -> None:
        async def work() -> None:
            if mends:
                self.world.server_fault = ""
                for edge in self.world.edges.values():
                    edge.fault = ""
            for training in await self.world.trainings():
                if training.may_retry:
                    await self.world.retry((training.namespace, training.name))

        self.step(work(), seconds)

    @stateful.rule(place=PLACES, seconds=SECONDS)
    def serve(self, place, seconds) -> None:
        self.step(self.world.serve(place), seconds)

    # -- edges

    @stateful.rule(name=EDGES, asks_owner=st.booleans(), seconds=SECONDS)
    def join(self, name, asks_owner, seconds) -> None:
        self.step(self.world.join(name, asks_owner=asks_owner), seconds)

    @stateful.rule(place=PLACES, seconds=SECONDS)
    def approve(self, place, seconds) -> None:
        for edge in self.world.edges.values():
            edge.approve("/".join(place))
        self.step(None, seconds)

    @stateful.rule(name=EDGES, how=st.sampled_from(["leave", "expel", "uninstall"]), seconds=SECONDS)
    def remove(self, name, how, seconds) -> None:
        if name in self.world.edges and how == "uninstall":
            self.world.edges[name].uninstall()
            self.step(None, seconds)
        elif name in self.world.edges:
            self.step(self.world.leave(name) if how == "leave" else self.world.expel(name), seconds)

    @stateful.rule(
        name=EDGES, switch=st.sampled_from(["is_cut_off", "refuses_pods", "has_full_gate"]), seconds=SECONDS
    )
    def disturb_or_repair_edge(self, name, switch, seconds) -> None:
        if (edge := self.world.edges.get(name)) is not None:
            setattr(edge, switch, not getattr(edge, switch))
            self.step(None, seconds)

    @stateful.rule(
        name=EDGES, fault=st.sampled_from(["", "fails", "hangs", "out of memory"]), seconds=SECONDS
    )
    def client_app(self, name, fault, seconds) -> None:
        if name in self.world.edges:
            self.world.edges[name].fault = fault
            self.step(None, seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def dataset_goes_or_returns(self, name, seconds) -> None:
        if (edge := self.world.edges.get(name)) is not None:
            self.step(edge.declare_dataset(not edge.has_dataset), seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def edge_is_off_for_days(self, name, seconds) -> None:
        if name in self.world.edges:
            self.step(self.world.switch_off(name, days=3), seconds)

    @stateful.rule(name=EDGES, count=st.sampled_from([1, 10]), seconds=SECONDS)
    def queue(self, name, count, seconds) -> None:
        self.step(self.world.limit_trainings(name, count), seconds)

    # -- the hub

    @stateful.rule(fault=st.sampled_from(["refuses", "loses answers"]), seconds=SECONDS)
    def api_server_fails(self, fault, seconds) -> None:
        self.world.disturb_api_server(fault)
        self.step(None, seconds)

    @stateful.rule(seconds=SECONDS)
    def export(self, seconds) -> None:
        self.step(self.world.export(), seconds)

    @stateful.rule(fault=st.sampled_from(["", "fails", "hangs"]), seconds=SECONDS)
    def server_app(self, fault, seconds) -> None:
        self.world.server_fault = fault
        self.step(None, seconds)

    @stateful.rule(place=PLACES, seconds=SECONDS)
    def aggregator_runs_out_of_memory(self, place, seconds) -> None:
        if (aggregator := self.world.hub.aggregator_of(*place)) is not None:
            self.world.memory.suffered[aggregator.settings.uid].add("server out of memory")
            aggregator.kill()
        self.step(None, seconds)

    @stateful.rule(seconds=SECONDS)
    def image_goes_or_returns(self, seconds) -> None:
        self.world.hub.lacks_image = not self.world.hub.lacks_image
        self.step(None, seconds)

    @stateful.rule(team=st.sampled_from(hub.TEAMS), seconds=SECONDS)
    def claim_fills_or_is_enlarged(self, team, seconds) -> None:
        self.world.hub.volumes[team].is_full = not self.world.hub.volumes[team].is_full
        self.step(None, seconds)

    @stateful.rule(team=st.sampled_from(hub.TEAMS), seconds=SECONDS)
    def claim_goes(self, team, seconds) -> None:
        self.step(self.world.delete_claim(team), seconds)

    @stateful.rule(
        how=st.sampled_from(
            [
                "restart_coordinator",
                "export_and_import",
                "import_older_export",
                "restore_like_velero",
                "upgrade",
            ]
        ),
        away_seconds=st.sampled_from([1, 90]),
        seconds=SECONDS,
    )
    def replace_hub(self, how, away_seconds, seconds) -> None:
        self.step(getattr(self.world, how)(away_seconds), seconds)

    @stateful.rule(days=st.sampled_from([0.1, 90]))
    def time_passes(self, days) -> None:
        self.step(self.world.wait_long(days), 70)
