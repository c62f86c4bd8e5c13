"""Tells edges which models to serve, and has them evaluate each model first.

It belongs to the reconciler of ModelServices, which asks it for the state of each service.
"""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from coordinator.operator.planning import edge_serving, evaluations, served_models, snapshot
from coordinator.operator.sessions import links
from federation.api import reasons, server_pods, service
from federation.kube import errors, stores
from federation.models import training_status
from federation.models.training_view import Training
from federation.telemetry import logs
from federation.wire import served_models as wire

_log = logs.get_logger(__name__)

TRAINING = "FederatedTraining"

SETTLING_SECONDS = 4.0
"""How long the number of edges that need a model must stay the same before it is evaluated, so that one
evaluation is enough for all. The reconciler looks at such a service less often than this.
"""
START_SECONDS = 120.0
"""How long an evaluation waits for all edges that need the model. Then it starts with those that are ready.
Otherwise an edge whose client cannot start would hold up the others.
"""
RETRY_SECONDS = 300.0
"""After how long a model is evaluated again, if an edge was disconnected or the evaluation failed."""

_Key = tuple[str, str]


class Edges:
    """The part of all ModelServices that runs at edges.

    client_image: for trainings that name none; empty: each edge's own.
    """

    def __init__(self, api: stores.Store, client_image: str, clock: Callable[[], float]) -> None:
        self._api = api
        self._client_image = client_image
        self._clock = clock
        self.agents: links.AgentLinks | None = None
        """Set when the hub's listeners open."""
        self.clusters: dict[str, edge_serving.Candidate] = {}
        """The EdgeClusters by name."""
        self._evaluations: dict[_Key, Mapping[str, Any]] = {}
        """The trainings that only evaluate a model, by namespace and name."""
        self._requested: dict[_Key, dict[str, wire.ServedModel]] = {}
        """What each service asks of which edge."""
        self._needing: dict[_Key, tuple[tuple[str, int], float]] = {}
        """By service: a version, how many edges need it, and since when that number is the same."""
        self._is_complete = False

    def observe_training(self, key: _Key, resource: Mapping[str, Any] | None) -> _Key | None:
        """A training has changed, or is gone. Return the service for which it evaluates a model, or None."""
        evaluation = resource or self._evaluations.get(key)
        about = None if evaluation is None else snapshot.evaluated_model(evaluation)
        if about is None:
            return None
        if resource is None:
            self._evaluations.pop(key, None)
        else:
            self._evaluations[key] = resource
        return key[0], about.service

    def forget(self, service_key: _Key) -> None:
        """A service has no edges any more."""
        self._needing.pop(service_key, None)
        if self._requested.pop(service_key, None):
            self._send()

    def complete(self) -> None:
        """Every service has been seen once. A list that was sent earlier would end the other services."""
        if not self._is_complete:
            self._is_complete = True
            self._send()

    async def reconcile(
        self,
        resource: stores.Object,
        spec: service.ModelServiceSpec,
        trained: served_models.Trained | None,
    ) -> tuple[server_pods.State, dict[str, Any]]:
        """Ask the selected edges to serve. Return the state, and the fields `offered` and `clusters` of the
        status. Raises: KubernetesError.
        """
        assert spec.clusters is not None
        before = resource.get("status") or {}
        key = resource["metadata"]["namespace"], resource["metadata"]["name"]
        previous_model = before.get("offered") or before.get("model")
        earlier = None if previous_model is None else service.ModelInService.model_validate(previous_model)
        # Each edge compares versions itself, so spec.rollout does not matter here.
        chosen = served_models.choose(spec.model, trained, earlier)
        waits: server_pods.State | None = None
        if isinstance(chosen, server_pods.State):
            if earlier is None or not earlier.dataset:
                return chosen, {}
            waits = chosen
            chosen = earlier  # edges keep the model of another training until there is one
        model = edge_serving.wanted(*key, spec, chosen, self._client_image)
        names = edge_serving.selected(self.clusters.values(), spec.clusters.selector, model.dataset)
        offers = dict.fromkeys(names, model)
        if self._requested.get(key) != offers:
            self._requested[key] = offers
            self._send()
        previous_entries = {entry["name"]: entry for entry in before.get("clusters") or ()}
        edges = [self._edge(name, key) for name in names]
        going_on = await self._evaluate(resource, spec, chosen, edges)
        entries = [edge_serving.entry(edge, previous_entries.get(edge.name, {})) for edge in edges]
        state = waits or edge_serving.state_of(edges)
        if going_on and state.reason == reasons.ModelServiceReason.WAITING_FOR_CLUSTERS:
            state = dataclasses.replace(state, message=f"{state.message} {going_on}")
        return state, {"offered": chosen.manifest(), "clusters": entries}

    def _edge(self, name: str, key: _Key) -> edge_serving.Edge:
        agents = self.agents
        if agents is None or not agents.has_session(name):
            return edge_serving.Edge(name)
        return edge_serving.Edge(name, agents.can_serve(name), agents.serving(name, key))

    def _send(self) -> None:
        if self.agents is None or not self._is_complete:
            return
        for name in self.clusters:
            models = (offers[name] for _, offers in sorted(self._requested.items()) if name in offers)
            self.agents.serve(name, tuple(models))

    async def _evaluate(
        self,
        resource: stores.Object,
        spec: service.ModelServiceSpec,
        model: service.ModelInService,
        edges: Sequence[edge_serving.Edge],
    ) -> str:
        """Have the model evaluated if an edge needs that. Delete evaluations that are not needed.

        Return a sentence about the training that evaluates it; empty if there is none.

        Raises: KubernetesError.
        """
        namespace, name = resource["metadata"]["namespace"], resource["metadata"]["name"]
        needing = [edge.name for edge in edges if edge.status is not None and edge.status.needs_evaluation]
        going, needed = "", len(needing)
        minimum = needed
        for key, evaluation in tuple(self._evaluations.items()):
            about = snapshot.evaluated_model(evaluation)
            if about is None or (key[0], about.service) != (namespace, name):
                continue
            is_current = (about.training, about.version) == (model.training, model.version)
            is_late = self._is_late(evaluation)
            if is_current and self._is_enough(evaluation, needing, is_late=is_late):
                going = _about(evaluation)
            else:
                with contextlib.suppress(errors.NotFound):
                    await self._api.delete(TRAINING, key[1], namespace)
                self._evaluations.pop(key, None)
                if is_current and is_late:
                    minimum = 1
        if not needed or going:
            self._needing.pop((namespace, name), None)
            return going
        if minimum == needed and not self._is_settled((namespace, name), (model.version, needed)):
            return ""
        assert spec.clusters is not None
        try:
            trained = await self._api.get(TRAINING, model.training, namespace)
        except errors.NotFound:
            _log.warning("model not evaluated, its training is gone", name=name, version=model.version)
            return f"Training {model.training} is needed to evaluate it; create it again."
        new_evaluation = evaluations.training(
            resource, trained, model, spec.clusters.selector, needing, minimum, self._clock()
        )
        try:
            created = await self._api.create(new_evaluation)
        except errors.KubernetesError as error:  # a full quota, for example
            _log.warning("model not evaluated", name=name, version=model.version, error=str(error))
            return f"The API server refuses to create its evaluation, which is tried again: {error}."
        self._evaluations[namespace, new_evaluation["metadata"]["name"]] = created
        _log.info("model is evaluated at edges", name=f"{namespace}/{name}", version=model.version)
        return _about(created)

    def _is_enough(self, evaluation: Mapping[str, Any], needing: Sequence[str], *, is_late: bool) -> bool:
        """Whether no other evaluation of the model is needed now. needing: the edges that need the model."""
        status = Training(evaluation).status
        if snapshot.is_over(status):  # edges report soon, or it is tried again later
            has_all = all(evaluations.evaluates_at(evaluation, cluster) for cluster in needing)
            return bool(needing) and has_all and not self._is_old(status)
        waits_in_vain = not status.started_at and evaluation["spec"]["clusters"]["minimum"] > len(needing)
        return not waits_in_vain and not is_late

    def _is_settled(self, service_key: _Key, counted: tuple[str, int]) -> bool:
        """Whether as many edges have needed this version for SETTLING_SECONDS."""
        previous = self._needing.get(service_key)
        if previous is None or previous[0] != counted:
            previous = self._needing[service_key] = counted, self._clock()
        return self._clock() >= previous[1] + SETTLING_SECONDS

    def _is_late(self, evaluation: Mapping[str, Any]) -> bool:
        """Whether it has waited too long for more than one edge."""
        waits = not Training(evaluation).started_at
        created = snapshot.moment(evaluation["metadata"]["creationTimestamp"])
        is_for_many = evaluation["spec"]["clusters"]["minimum"] > 1
        return waits and is_for_many and self._clock() >= created + START_SECONDS

    def _is_old(self, status: training_status.Status) -> bool:
        ended = status.completed_at
        return ended is not None and self._clock() >= ended.timestamp() + RETRY_SECONDS


def _about(evaluation: Mapping[str, Any]) -> str:
    training = Training(evaluation)
    return f"Training {training.name} evaluates the model, and is {training.phase}."
