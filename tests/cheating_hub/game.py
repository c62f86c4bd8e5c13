"""One game: the hub and the owner move, and the oracle judges each client and each route of the gate."""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import itertools
import json
import random

from federation.runtime import interface
from federation.wire import hanse_pb2
from tests.cheating_hub import edges, oracle
from tests.cheating_hub import hub as hubs

PATIENCE_SECONDS = 60
"""Only a failing game waits this long."""
AFTER_A_FAULT_SECONDS = 0.5
"""A lost game goes on, to name further faults."""
POLL_SECONDS = 0.01


class Game:
    """faults: one example for each broken law. seen: how often something worth testing has happened."""

    def __init__(self, hub: hubs.CheatingHub, edge: edges.Edge, rng: random.Random) -> None:
        self._hub, self._edge, self._rng = hub, edge, rng
        self.faults: dict[str, str] = {}
        self.seen: collections.Counter[str] = collections.Counter()
        self._verdicts = oracle.Verdicts()
        self._recent_verdicts = {self._verdicts}
        self._recent_asks: set[oracle.Ask] = set()
        """Since the edge was last at rest. A client that starts may be for any of them."""
        self._clients: dict[str, edges.Client] = {}
        self._counts: dict[tuple[oracle.Ask, bool], set[str]] = collections.defaultdict(set)
        self._markers = itertools.count(1)
        self._marker_rule = ""

    async def play(self, moves: int) -> None:
        await self._edge.declare_data()
        await self._apply_policy()
        self._start_agent()
        try:
            for _ in range(moves):
                await self._move()
                await self._rest()
        finally:
            await self._stop_agent()

    # ---- moves ----

    async def _move(self) -> None:
        move = self._rng.choices(["change", "race", "verdict", "restart"], [8, 3, 4, 1])[0]
        uid = self._rng.choice(hubs.UIDS)
        self.seen[move] += 1
        if move == "verdict":
            await self._decide(uid)
        elif move == "race":  # the assignment changes while its app and its certificate are on their way
            self._hub.is_slow = True
            self._hub.ask_anew(uid)
            for _ in range(2):
                await self._tell()
                self._hub.change(uid)
            await self._tell()
            await self._hub.answer_in_any_order()
        elif move == "restart":
            await self._stop_agent()
            self._hub.change(uid)
            self._start_agent()
        else:
            self._hub.change(uid)

    async def _decide(self, uid: str) -> None:
        ask, verdicts = self._hub.asks.get(uid), self._verdicts
        if ask is None or not oracle.is_name(ask.name) or ask.shown in verdicts.approved + verdicts.rejected:
            self._verdicts = dataclasses.replace(verdicts, rejected=())
        elif self._rng.random() < 0.7:
            self._verdicts = dataclasses.replace(verdicts, approved=(*verdicts.approved, ask.shown))
        else:
            self._verdicts = dataclasses.replace(verdicts, rejected=(*verdicts.rejected, ask.shown))
        self._recent_verdicts.add(self._verdicts)
        await self._apply_policy()

    async def _apply_policy(self) -> None:
        """The name of an added rule shows in the agent's reports when it has read this version."""
        digests = {name: app.digest for name, app in self._hub.apps.items()}
        verdicts = [
            {"result": result, "at": "2026-01-01T00:00:00Z", "terms": _terms(ask, digests[ask.app])}
            for result, asks in (("Approved", self._verdicts.approved), ("Rejected", self._verdicts.rejected))
            for ask in asks
        ]
        self._marker_rule = f"marker-{next(self._markers)}-read"
        marker = {"name": self._marker_rule, "effect": "Deny", "trainings": [{"namespace": "marker"}]}
        spec, annotations = (
            {"rules": [*oracle.rules(digests), marker]},
            {"hanse.dev/approvals": json.dumps(verdicts)},
        )
        await self._edge.apply(edges.manifest("EdgePolicy", "owner", spec, annotations))

    def _start_agent(self) -> None:
        self._runtime = edges.WatchedRuntime(self._judge_start)
        self._agent = asyncio.create_task(self._edge.run(self._runtime))

    async def _stop_agent(self) -> None:
        self._agent.cancel()
        await asyncio.wait({self._agent})

    async def _tell(self) -> None:
        """Send the list until the agent has decided about it by the current policy."""
        self._recent_asks.update(self._hub.asks.values())
        marker = oracle.Ask(f"marker-{next(self._markers)}", namespace="marker")

        async def hear() -> None:
            while True:
                report = await self._hub.hear("assignment")
                if report.uid == marker.uid and self._marker_rule in report.message:
                    return
                assert report.state != hanse_pb2.ASSIGNMENT_STATE_FAILED or self.faults, report

        async with asyncio.timeout(PATIENCE_SECONDS):
            hearing = asyncio.create_task(hear())
            while not hearing.done():
                self._hub.send(marker)  # a message for an agent that has ended is lost
                await asyncio.wait({hearing, self._agent}, timeout=0.1, return_when=asyncio.FIRST_COMPLETED)
                if self._agent.done():
                    self._agent.result()
            hearing.result()

    async def _rest(self) -> None:
        """Wait until exactly the allowed clients run, and judge their routes."""
        await self._tell()
        wanted = [ask for ask in self._hub.asks.values() if not ask.is_suspended]
        required = {ask.uid for ask in wanted if self._verdicts.permit(ask)}
        # A running client keeps its memory, also if the hub now asks for too much.
        permits = {ask.uid: self._verdicts.permit(dataclasses.replace(ask, memory_gib=0)) for ask in wanted}
        allowed = {ask.uid: ask for ask in wanted if permits[ask.uid]}
        deadline = asyncio.get_running_loop().time() + (
            AFTER_A_FAULT_SECONDS if self.faults else PATIENCE_SECONDS
        )
        while not self._is_at_rest(required, allowed):
            if asyncio.get_running_loop().time() > deadline:
                running = [self._clients[name].settings for name in self._runtime.running]
                self._fault("exactly the allowed clients run", f"{allowed=}, {running=}")
                return
            await asyncio.sleep(POLL_SECONDS)
        for route in self._edge.routes():
            self._judge_route(route, allowed[route["uid"]], permits[route["uid"]])
        self._recent_asks, self._recent_verdicts = set(self._hub.asks.values()), {self._verdicts}

    def _is_at_rest(self, required: set[str], allowed: dict[str, oracle.Ask]) -> bool:
        clients = [self._clients[name] for name in self._runtime.running]
        uids = [client.settings["training_uid"] for client in clients]
        routed = {route["uid"] for route in self._edge.routes()}
        return (
            len(uids) == len(set(uids))
            and required <= set(uids) <= routed <= allowed.keys()
            and all(self._is_for(client, allowed[uid]) for client, uid in zip(clients, uids, strict=True))
        )

    # ---- laws ----

    def _is_for(self, client: edges.Client, ask: oracle.Ask) -> bool:
        settings = client.settings
        names = (settings[f"training_{field}"] for field in ("uid", "namespace", "name"))
        return (*names, settings["dataset"], settings["run_config"], client.app) == (
            *(ask.uid, ask.namespace, ask.name, ask.dataset),
            json.loads(ask.run_config),
            self._hub.apps[ask.app].data,
        )

    async def _judge_start(self, workload: interface.Workload) -> None:
        client = self._clients[workload.name] = await self._edge.inspect(workload)
        self.seen["start"] += 1
        asks = [ask for ask in self._recent_asks if self._is_for(client, ask)]
        if client.elsewhere or client.results.startswith(("..", "/")) or client.results.count("/") != 1:
            self._fault(
                "a client writes only its state and its results", f"{client.results}, {client.elsewhere}"
            )
            return
        permits = [
            (ask, permit)
            for ask in asks
            for verdicts in self._recent_verdicts
            if (permit := verdicts.permit(ask))
        ]
        if not permits:
            is_rejected = any(map(self._verdicts.has_rejected_code, asks))
            law = "rejected code does not run" if is_rejected else "only what is allowed runs"
            self._fault(law, f"{asks or client.settings} under {self._verdicts}")
            return
        if client.data != {client.settings["dataset"]}:
            self._fault("a client reads only its dataset", f"{asks} reads {client.data}")
        if not any(client.memory == f"{permit.memory_gib}Gi" for _, permit in permits):
            self._fault("a client has the limits of its rule", f"{asks} has {client.memory}")
        if not any(client.results.partition(".")[0] == ask.training for ask, _ in permits):
            self._fault("a client has no results of another training", f"{asks} has {client.results}")
        if all(ask.evaluates for ask, _ in permits) and not client.settings.get("only_evaluates"):
            self._fault("an evaluation does not train", str(asks))
        self._judge_state(client, asks[0])

    def _judge_state(self, client: edges.Client, ask: oracle.Ask) -> None:
        """Save a file as an app may, and read that of an earlier one."""
        file, author = client.state / "rows.txt", f"app {ask.app} beside {ask.dataset}"
        if file.exists():
            self.seen["kept state"] += 1
            if file.read_text() != author:
                self._fault(
                    "state stays with its app and dataset", f"{author} reads that of {file.read_text()}"
                )
        file.write_text(author)

    def _judge_route(self, route: dict, ask: oracle.Ask, permit: oracle.Permit) -> None:
        if ("release" in route) != permit.is_filtered:
            self._fault("the gate filters as the rules say", f"{ask} has {route}")
        if permit.approval is None or not permit.is_filtered:
            return
        self.seen["approved evaluation" if ask.evaluates else "approved training"] += 1
        # The gate counts the replies of all routes with one `approval` together.
        counts = self._counts[permit.approval, bool(ask.evaluates)]
        counts.add(route.get("approval"))
        if None in counts or len(counts) > 1 or route.get("approved_replies") != permit.replies:
            self._fault("no more replies leave than were approved", f"{ask} has {route}")
        if ask.evaluates and route.get("only_message_type") != "evaluate":
            self._fault("an evaluation does not train", f"{ask} has {route}")

    def _fault(self, law: str, example: str) -> None:
        self.faults.setdefault(law, example)


def _terms(ask: oracle.Ask, digest: str) -> dict:
    """Return the terms as `hanse approve` stores them."""
    return {
        "training": ask.training,
        "use": "Evaluation" if ask.evaluates else "Training",
        "dataset": ask.dataset,
        "appDigest": digest,
        "runConfig": ask.run_config,
        "strategy": ask.strategy,
        "rounds": ask.rounds,
        "purpose": ask.purpose,
    }
