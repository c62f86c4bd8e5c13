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
        self._needing: dict[_Key, tuple[Mapping[str, str], float]] = {}
        """By service: the URL of the model that each edge lacks, and since when these are the same."""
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
        """Ask the selected edges to serve. Return the state, and the edges' fields of the status.

        Raises: KubernetesError.
        """
        assert spec.clusters is not None
        before = resource.get("status") or {}
        key = resource["metadata"]["namespace"], resource["metadata"]["name"]
        # 1. Choose the model to offer.
        earlier = served_models.read_offered(before, spec.rollout)
        chosen = served_models.choose(spec.model, trained, earlier, spec.rollout)
        waits: server_pods.State | None = None
        if isinstance(chosen, server_pods.State):
            if earlier is None or not earlier.dataset:
                return chosen, {}
            waits = chosen
            chosen = earlier  # edges keep the model of another training until there is one
        dataset = chosen.dataset or ""
        if earlier is not None and earlier.dataset != chosen.dataset:
            before = {}

        # 2. Read the reports of the selected edges.
        previous_entries = {entry["name"]: entry for entry in before.get("clusters") or ()}
        names = edge_serving.selected(
            self.clusters.values(), spec.clusters.selector, dataset, previous_entries
        )
        edges = [self._edge(name, key, dataset) for name in names]
        entries = [edge_serving.entry(edge, previous_entries.get(edge.name, {})) for edge in edges]

        # 3. Ask each edge for its model. One without a model gets none that an edge may reject.
        accepted = served_models.read_model(before, "accepted")
        if spec.rollout is None or spec.model.version:
            accepted = chosen
        elif chosen == earlier or accepted is None:  # otherwise the reports are about the earlier offer
            accepted = edge_serving.choose_accepted(
                chosen, accepted, entries, trained.version if trained else None
            )
        first_model = accepted or chosen
        models = {entry["name"]: chosen if "version" in entry else first_model for entry in entries}
        self._request(key, spec, models, first_model)

        # 4. Have the models evaluated where they are missing.
        needs = {
            edge.name: models[edge.name] for edge in edges if edge.status and edge.status.needs_evaluation
        }
        going_on = await self._evaluate_all(resource, spec, (first_model, chosen), needs)

        state = waits or edge_serving.state_of(edges)
        if going_on and state.reason == reasons.ModelServiceReason.WAITING_FOR_CLUSTERS:
            state = dataclasses.replace(state, message=f"{state.message} {going_on}")
        fields: dict[str, Any] = {"offered": chosen.manifest(), "clusters": entries}
        if accepted is not None:
            fields["accepted"] = accepted.manifest()
        return (state if spec.hub else served_models.with_rejection(state, spec, trained, chosen)), fields

    def _request(
        self,
        key: _Key,
        spec: service.ModelServiceSpec,
        models: Mapping[str, service.ModelInService],
        first_model: service.ModelInService,
    ) -> None:
        offers = {
            name: dataclasses.replace(
                edge_serving.wanted(*key, spec, model, self._client_image),
                needs_comparison=model.uri != first_model.uri,
            )
            for name, model in models.items()
        }
        if self._requested.get(key) != offers:
            self._requested[key] = offers
            self._send()

    def _edge(self, name: str, key: _Key, dataset: str) -> edge_serving.Edge:
        agents = self.agents
        if agents is None or not agents.has_session(name):
            return edge_serving.Edge(name)
        status = agents.serving(name, key)
        if status is not None and dataset not in self.clusters[name].datasets:
            status = edge_serving.without_dataset(status, dataset)
        return edge_serving.Edge(name, agents.can_serve(name), status)

    def _send(self) -> None:
        if self.agents is None or not self._is_complete:
            return
        for name in self.clusters:
            models = (offers[name] for _, offers in sorted(self._requested.items()) if name in offers)
            self.agents.serve(name, tuple(models))

    async def _evaluate_all(
        self,
        resource: stores.Object,
        spec: service.ModelServiceSpec,
        models: Sequence[service.ModelInService],
        needs: Mapping[str, service.ModelInService],
    ) -> str:
        """Evaluate these models and no others. Return as `_evaluate`. needs: what each edge lacks."""
        _, name, namespace = stores.key_of(resource)
        distinct = {(model.training, model.version): model for model in models}
        running: dict[tuple[str, str], list[Mapping[str, Any]]] = {identity: [] for identity in distinct}
        for key, evaluation in tuple(self._evaluations.items()):
            about = snapshot.evaluated_model(evaluation)
            if about is None or (key[0], about.service) != (namespace, name):
                continue
            if (about.training, about.version) in running:
                running[about.training, about.version].append(evaluation)
            else:
                await self._delete(evaluation)
        is_settled = self._is_settled((namespace, name), {edge: model.uri for edge, model in needs.items()})
        messages = []
        for identity, model in distinct.items():
            needing = [edge for edge, needed in needs.items() if needed.uri == model.uri]
            messages.append(
                await self._evaluate(resource, spec, model, needing, running[identity], is_settled=is_settled)
            )
        return " ".join(filter(None, messages))

    async def _delete(self, evaluation: Mapping[str, Any]) -> None:
        namespace, name = evaluation["metadata"]["namespace"], evaluation["metadata"]["name"]
        with contextlib.suppress(errors.NotFound):
            await self._api.delete(TRAINING, name, namespace)
        self._evaluations.pop((namespace, name), None)

    async def _evaluate(
        self,
        resource: stores.Object,
        spec: service.ModelServiceSpec,
        model: service.ModelInService,
        needing: Sequence[str],
        existing: Sequence[Mapping[str, Any]],
        *,
        is_settled: bool,
    ) -> str:
        """Have the model evaluated if an edge needs that. Delete its evaluations that are not needed.

        Return a sentence about the training that evaluates it; empty if there is none.

        Raises: KubernetesError.
        """
        namespace, name = resource["metadata"]["namespace"], resource["metadata"]["name"]
        going, minimum = "", len(needing)
        for evaluation in existing:
            is_late = self._is_late(evaluation)
            if self._is_enough(evaluation, needing, is_late=is_late):
                going = _about(evaluation)
                continue
            await self._delete(evaluation)
            if is_late:
                minimum = 1
        if not needing or going or (minimum == len(needing) and not is_settled):
            return going
        assert spec.clusters is not None
        try:
            trained = await self._api.get(TRAINING, model.training, namespace)
        except errors.NotFound:
            _log.warning("model not evaluated, its training is gone", name=name, version=model.version)
            return f"Training {model.training} is needed to evaluate it; create it again."
        if not spec.model.version and served_models.trained(trained).spec["digest"] != model.app_digest:
            # An edge stores the evaluation's app with the model, and would predict with the wrong code.
            return (
                f"Version {model.version} cannot be evaluated, because training {model.training} has another "
                "app now. Train a model that passes spec.rollout, or name a version in spec.model.version."
            )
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

    def _is_settled(self, service_key: _Key, needs: Mapping[str, str]) -> bool:
        """Whether the same edges have needed the same models for SETTLING_SECONDS."""
        previous = self._needing.get(service_key)
        if previous is None or previous[0] != needs:
            previous = self._needing[service_key] = needs, self._clock()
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
