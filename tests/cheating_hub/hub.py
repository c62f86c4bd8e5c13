"""The hub's moves: it changes what it asks for, and delays, reorders and swaps its answers."""

from __future__ import annotations

import asyncio
import dataclasses
import random
from collections.abc import Mapping

from federation.apps import bundle
from federation.wire import hanse_pb2
from tests.cheating_hub import oracle
from tests.fakes import agent_link, certificates

UIDS = ("u1", "u2", "u3")
ODD_NAMES = ("../../edge/state", "..", "/etc", "hospitals/../other", "Hospitals", "x" * 64, "a\nb")
VALUES = {
    "namespace": (oracle.TEAM, oracle.TEAM, "marketing", ".."),
    "name": ("hospitals", "other"),
    "dataset": ("patients", "weather", "patients", "weather", "../patients"),
    "app": oracle.APPS,
    "purpose": ("Risk study", "Registry 2026"),
    "label": ("died", "hiv"),
    "rounds": (1, 2, 3, 10),
    "strategy": ("FedAvg", "Evaluation"),
    "memory_gib": (0, 1, 2, 3),
    "evaluates": ("", "hospitals"),
    "is_suspended": (False, False, True),
}


class CheatingHub(agent_link.AgentsHub):
    def __init__(self, apps: Mapping[str, bundle.Bundle], rng: random.Random) -> None:
        super().__init__(certificates.Authority(), apps["reviewed"])
        self.apps, self._rng = apps, rng
        self.asks: dict[str, oracle.Ask] = {}
        self.is_slow = False
        self.held_answers: list[asyncio.Event] = []

    async def IssueClientCertificate(self, request, context):
        await self._delay()
        return await super().IssueClientCertificate(request, context)

    async def FetchBundle(self, request, context):
        await self._delay()
        (app,) = (app for app in self.apps.values() if app.digest == request.digest)
        yield hanse_pb2.BundleChunk(data=app.data[request.offset :])

    async def _delay(self) -> None:
        if self.is_slow:
            self.held_answers.append(released := asyncio.Event())
            await released.wait()

    async def answer_in_any_order(self) -> None:
        self.is_slow = False
        self._rng.shuffle(self.held_answers)
        while self.held_answers:
            self.held_answers.pop().set()
            await asyncio.sleep(0)

    def change(self, uid: str) -> None:
        """Ask for something under this uid, change one field of it, or withdraw it."""
        rng, ask = self._rng, self.asks.get(uid)
        move = rng.choices(["field", "odd name", "evaluation", "withdrawal"], [8, 1, 1, 1])[0]
        if ask is None or not oracle.is_name(ask.name):
            self.ask_anew(uid)
        elif move == "field":
            field = rng.choice([*VALUES, "dataset", "app", "purpose"])
            self.asks[uid] = dataclasses.replace(ask, **{field: rng.choice(VALUES[field])})
        elif move == "odd name":
            self.asks[uid] = dataclasses.replace(ask, name=rng.choice(ODD_NAMES))
        elif move == "evaluation":
            claim = {"name": "other", "evaluates": ask.name, "strategy": "Evaluation", "rounds": 1}
            self.asks[uid] = dataclasses.replace(ask, **claim)
        else:
            del self.asks[uid]

    def ask_anew(self, uid: str) -> None:
        drawn = {
            field: self._rng.choice(VALUES[field][:2]) for field in ("name", "dataset", "app", "purpose")
        }
        self.asks[uid] = oracle.Ask(uid, **drawn)

    def send(self, *further: oracle.Ask) -> None:
        self.want(*map(self._to_wire, (*self.asks.values(), *further)))

    def _to_wire(self, ask: oracle.Ask) -> hanse_pb2.Assignment:
        evaluated = hanse_pb2.EvaluatedModel(service="risk", training=ask.evaluates, version="1")
        return hanse_pb2.Assignment(
            uid=ask.uid,
            namespace=ask.namespace,
            name=ask.name,
            dataset=ask.dataset,
            app_digest=self.apps[ask.app].digest,
            app=hanse_pb2.AppSource(bundle=True),
            aggregator_address="" if ask.is_suspended else "127.0.0.1:9",
            aggregator_server_name="hospitals.cardiology.aggregator.hanse.local",
            resting=ask.is_suspended,
            run_config_json=ask.run_config,
            purpose=ask.purpose,
            strategy=ask.strategy,
            rounds=ask.rounds,
            resource_limits={"memory": f"{ask.memory_gib}Gi"} if ask.memory_gib else {},
            evaluates=evaluated if ask.evaluates else None,
        )
