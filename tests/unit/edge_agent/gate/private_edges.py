"""A gate's privacy step for a private dataset."""

from __future__ import annotations

import asyncio
import dataclasses

import numpy as np

from edge_agent.agent.sample_and_aggregate import admission
from edge_agent.gate import routes
from edge_agent.gate.filtering import reading
from edge_agent.gate.privacy import step
from edge_agent.policy import decision, private_data
from edge_agent.policy.privacy import budget
from federation.api import dataset
from federation.wire.messages import assignments
from tests.fakes import filtered_edge


def protection(name="rows", path="/srv/rows", **privacy) -> budget.Protection:
    privacy = {"unit": "Record", "parts": 4, "replyTime": "WhenReady"} | privacy
    spec = {"name": name, "volume": {"hostPath": {"path": path}}, "privacy": privacy}
    return private_data.read_protection(dataset.EdgeDatasetSpec.model_validate(spec))


class PrivateEdge:
    """The agent's admission and the gate's step on one state directory."""

    def __init__(self, state, witnessed=None):
        self.state, self.witnessed, self.assigned = state, dict(witnessed or {}), {}
        self.admission = admission.Admission(state, self.witnessed)

    def decide(self, uid, data, *, epsilon=None, release=None, rounds=2, team="lab", failed=False, **changes):
        assignment = self.assigned[uid] = assignments.Assignment(uid, team, uid, "rows", "", failed=failed)
        promise = {"differentialPrivacy": {"epsilon": epsilon}}
        request = decision.Request("hub", "north", "lab", uid, "rows", "", "", rounds=rounds, privacy=promise)
        request = dataclasses.replace(request, **{"declared_examples": 40} | changes)
        allowed = decision.Allowed("rule", release=release)
        return self.admission.restrict(assignment, request, allowed, data, self.assigned.values())

    def training(self, uid="a", data=None, rounds=2, **options):
        """Return a function that answers a message, as a newly started gate does."""
        allowed = self.decide(uid, data or protection(), rounds=rounds, **options)
        route = routes.Route(
            name=uid, namespace="lab", training=uid, uid=uid, rounds=rounds, dataset="rows", rule="rule",
            aggregator_address="", aggregator_server_name="", credential_directory=self.state,
        )  # fmt: skip
        gate = step.PrivacyStep(route, allowed.privacy, self.state)

        async def answer(
            message_id, change=0.0, *, kind="train", size=3, is_last_round=True, shared=None, asked=None
        ):
            message = filtered_edge.message_of_own_round(message_id, {"weights": np.zeros(size)}, kind)
            request = reading.read_request(
                message, allowed.release, examples=40, is_last_round=is_last_round, filter_names=()
            )
            request = dataclasses.replace(request, shared_noise=shared)

            async def ask(copy):
                if asked is not None:
                    asked.set()
                    await asyncio.Event().wait()
                reply = request.unchanged.with_changes(lambda zeros: zeros + change)
                return dataclasses.replace(
                    reply, metrics={"accuracy": change, "loss": 7.0}, claimed_examples=3
                )

            return await gate.combine(request, ask)

        return answer

    def spent(self, data=None):
        return self.admission.status(data or protection()).spent_epsilon


def values(reply):
    return np.concatenate(list(reply.changes()))
