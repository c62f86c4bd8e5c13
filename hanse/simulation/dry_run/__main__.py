"""Reads a `private.Rehearsal` from standard input, and writes its metrics to the file in its argument.

After an error, the last line of the output has the cause.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import functools
import json
import os
import sys
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
from flwr.app import Message

from coordinator.aggregator.serverapp import loading
from edge_agent.agent.datasets import offers
from edge_agent.client import worker
from edge_agent.gate import routes
from edge_agent.gate.filtering import reading
from edge_agent.policy import combining, decision, private_data
from federation.api import manifests, policy
from federation.api.owner_rules import dataset_privacy, release
from federation.apps import bundle, environment
from federation.apps import config as app_config
from federation.flower import host, messages, model_files
from federation.models import stored_models
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import SimulationError
from hanse.common.session.reporter import Reporter
from hanse.simulation.dry_run import edges, in_process_grid, instances
from hanse.simulation.local import engine, known_members, private, repartition, reviewed_apps, scenario


class Federation:
    """The app of a scenario, with the edges that have its dataset."""

    def __init__(self, plan: scenario.Scenario, scratch: Path) -> None:
        plan = reviewed_apps.filled_in(plan)
        self._plan, self._scratch, spec = plan, scratch, plan.training.spec
        if plan.app_directory is None:
            raise SimulationError("this needs an app's directory")
        if plan.list_edges_with_ranks():
            raise SimulationError("private datasets need a training without spec.client.processes")
        self._packed, directory = bundle.pack(plan.app_directory), scratch / "app"
        signed = {"signatures": spec.signatures or ()}
        signature_files.attach(signed, signature_files.of_app(plan.app_directory), self._packed.digest)
        self._signatures = tuple(signed["signatures"])
        self._server_config = {"data": str(plan.data_directory)} if plan.data_directory else {}
        self._gate_keys = {edge.name: f"sha256:{number:064x}" for number, edge in enumerate(plan.edges)}
        bundle.unpack(self._packed.data, directory)
        environment.link_files(directory)
        os.chdir(directory)
        described = app_config.load(directory)
        app_config.check_server_app(of_app=bool(described.server_app), of_strategy=bool(spec.strategy))
        self._run_config = app_config.merge(described.defaults, spec.app.run_config)
        host.prepare_process(in_process_grid.RUN_ID, host.SERVER_NODE_ID, home=scratch)
        self._instances = instances.Instances(described, directory, self._server_config)
        self._rounds = (
            spec.strategy.rounds if spec.strategy else int(self._run_config.get("num-server-rounds", 0))
        )
        self._new_server = (
            functools.partial(host.load_server_app, described.server_app or "", directory)
            if spec.strategy is None
            else functools.partial(
                loading.from_strategy,
                loading.StrategySpec(spec.strategy.name, self._rounds, spec.strategy.parameters),
                attested_app=None,
            )
        )
        self._nodes = {
            node: (edge, offer)
            for node, edge in enumerate(plan.selected_edges, start=host.SERVER_NODE_ID + 1)
            for offer in offers.read(
                edge.datasets,
                [resource for resource in edge.resources if isinstance(resource, manifests.ConfigMap)],
            )
            if offer.name == spec.dataset
        }

    def train(self, epsilon: float | None) -> Message:
        """Run the ServerApp, without privacy for None. Return its last evaluate message."""
        if self._plan.training.spec.model.first is not None:
            raise SimulationError("this needs a training without spec.model.from")
        nodes = self._run(epsilon, self._run_config)
        if nodes.last_evaluation is None:
            raise SimulationError("the training evaluates no model at the edges; set its fraction_evaluate")
        return nodes.last_evaluation

    def columns(self) -> dict[str, Any]:
        """Return what a template's ServerApp finds out about the undivided tables before its first round."""
        self._run(None, {**self._run_config, "num-server-rounds": 0})
        columns: dict[str, Any] = json.loads(Path(private.FOUND_COLUMNS).read_bytes())
        return columns

    def _run(self, epsilon: float | None, run_config: app_config.RunConfig) -> in_process_grid.DirectGrid:
        with tempfile.TemporaryDirectory(dir=self._scratch) as directory:
            nodes = in_process_grid.DirectGrid(
                {node: self._edge(node, epsilon, Path(directory, str(node))) for node in self._nodes},
                {node: edge.name for node, (edge, _) in self._nodes.items()},
            )
            context = host.make_context(
                in_process_grid.RUN_ID, host.SERVER_NODE_ID, self._server_config, run_config
            )
            self._new_server()(nodes, context)
        self._instances.check()
        return nodes

    def evaluate(self, message: Message) -> dict[str, float]:
        """Return the exact metrics, weighted by the examples of the edges that report each."""
        names = {
            metric.name for _, data in private.protections(self._plan) for metric in data.privacy.metrics
        }
        sent = messages.to_wire(message)
        request = reading.read_request(
            sent, release.Release(metric_names=tuple(names)), examples=1, is_last_round=True, filter_names=()
        )
        answers = [
            reading.read_reply(
                request, messages.to_wire(self._edge(node, None, self._scratch)(sent), "reply")
            )
            for node in self._nodes
        ]
        self._instances.check()
        reported = {name for answer in answers for name in answer.metrics}
        if not reported:
            raise SimulationError(
                f"the app reports none of spec.privacy.metrics ({', '.join(sorted(names))}); list its own in "
                f'{private.FILE}, as in {{unit: Record, metrics: [{{name: error, maximum: "10"}}]}}'
            )
        averages = {}
        for name in sorted(reported):
            reporting = [answer for answer in answers if name in answer.metrics]
            weights = [answer.claimed_examples or 1 for answer in reporting]
            averages[name] = float(
                np.average([answer.metrics[name] for answer in reporting], weights=weights)
            )
        return averages

    def _edge(self, node: int, epsilon: float | None, directory: Path) -> edges.Edge:
        edge, offer = self._nodes[node]
        route = None if epsilon is None else self._route(edge, offer, epsilon)
        offer = offers.adapt_to_training(offer, None if route is None else route.privacy, demands_masks=False)

        def new_worker(data: Path) -> worker.Worker:
            context = host.make_context(
                in_process_grid.RUN_ID, node, offers.node_config(offer, data), self._run_config
            )
            return self._instances.new_worker(context)

        if epsilon is None or route is None:
            return edges.plain(new_worker(offers.place(offer, self._scratch)))
        if not offers.named_files(offer):
            raise SimulationError(f"spec.nodeConfig of {edge.name} must name the data with $(MOUNT_PATH)")
        sharing = edges.plan_sharing(
            [self._route(*pair, epsilon) for pair in self._nodes.values()], directory
        )
        return edges.private(route, offer, new_worker, directory, sharing)

    def _route(self, edge: scenario.Edge, offer: offers.Offer, epsilon: float) -> routes.Route:
        """Return the route that the edge's agent would publish if its budget were `epsilon`."""
        training = self._plan.training
        promise = training.spec.privacy.differential_privacy
        request = decision.Request(
            hub=engine.TRUST_DOMAIN,
            cluster=edge.name,
            namespace=training.namespace or "default",
            training=training.name,
            dataset=offer.name,
            app_digest=self._packed.digest,
            signatures=self._signatures,
            image=training.spec.client.image or "",
            strategy=training.spec.strategy.name if training.spec.strategy else "",
            confidential=training.spec.confidential is not None,
            rounds=self._rounds,
            privacy=training.spec.privacy.manifest(),
            config_maps={
                resource.name: resource.data
                for resource in known_members.with_keys(edge, self._gate_keys).resources
                if isinstance(resource, manifests.ConfigMap)
            },
            declared_examples=offer.examples,
        )
        policies = [resource for resource in edge.resources if isinstance(resource, policy.EdgePolicy)]
        decided = combining.decide_after_waiting(request, policies, dt.datetime.now(dt.UTC))
        if not isinstance(decided, decision.Allowed):
            raise SimulationError(decided.message)
        assert offer.protection is not None
        changes = {
            "epsilon": str(epsilon),
            "spent_before": None,
            "reply_time": dataset_privacy.ReplyTime.WHEN_READY,
            "turn_seconds": 86_400,  # the copies run one after another
        }
        protection = offer.protection.model_copy(
            update={"privacy": offer.protection.privacy.model_copy(update=changes)}
        )
        # The epsilons of rule and training give way to the one that is tried.
        rule = decided.release and decided.release.model_copy(update={"epsilon": None})
        clipping = {"differentialPrivacy": {"clippingNorm": promise and promise.clipping_norm}}
        request = dataclasses.replace(request, privacy={**request.privacy, **clipping})
        allowed = decision.Allowed(
            "", masks=decided.masks, release=rule, trusts_trainer=decided.trusts_trainer
        )
        restricted = private_data.restrict(request, allowed, protection, protection.limit)
        if isinstance(restricted, decision.Refused):
            raise SimulationError(restricted.message)
        return routes.Route(
            name=edge.name,
            namespace=request.namespace,
            training=training.name,
            uid="",
            rounds=self._rounds,
            dataset=offer.name,
            rule="",
            aggregator_address="",
            aggregator_server_name="",
            credential_directory=self._scratch,
            release=restricted.release,
            privacy=restricted.privacy,
            masks=restricted.masks,
        )


def rehearse(rehearsal: private.Rehearsal, scratch: Path) -> dict[str, Any]:
    request = rehearsal.request
    plan = repartition.with_settings(
        scenario.read(Path(request.directory).resolve()), request.settings, Reporter()
    )
    plan = scenario.with_edges(plan, request.edges) if request.edges else plan
    plan = dataclasses.replace(plan, environment=environment.current())  # for a rehearsal within this one
    with scenario.unpacked(private.applied(plan), scratch) as plan:
        if rehearsal.finds_columns:
            return Federation(plan, scratch).columns()
        with private.completed(plan, request, scratch) as completed:
            federation = Federation(completed, scratch)
    evaluation = federation.train(None)
    metrics: dict[str, Any] = {"withoutPrivacy": federation.evaluate(evaluation)}
    if rehearsal.model is not None:
        record = next(iter(evaluation.content.array_records))
        evaluation.content[record] = model_files.record_of(stored_models.open_model(rehearsal.model))
        metrics["exactMetrics"] = federation.evaluate(evaluation)
    for epsilon in rehearsal.epsilons:
        runs = [federation.evaluate(federation.train(epsilon)) for _ in range(rehearsal.runs)]
        metrics.setdefault("epsilons", []).append({"epsilon": epsilon, "runs": runs})
    return metrics


def main() -> None:
    environment.activate_or_exit()
    outcome = Path(sys.argv[1])
    try:
        metrics = rehearse(private.Rehearsal.model_validate_json(sys.stdin.read()), outcome.parent)
    except Exception as error:  # the app may raise anything
        sys.exit(" ".join(str(error).split()) or repr(error))
    outcome.write_text(json.dumps(metrics), encoding="utf-8")


if __name__ == "__main__":
    main()
