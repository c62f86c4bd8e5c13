"""Describes the training that evaluates a stored model on the sites' present data, and may share it."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.models.training_view import KIND, Training
from coordinator.operator.model_services.planning import evaluations
from federation.api import meta, sentences
from federation.api import training as training_api
from federation.api.fields import queues
from federation.api.owner_rules import statements
from federation.api.statuses.reasons import ClusterState
from federation.kube import client, stores
from federation.models import cards
from hanse.apps import packing
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.storage import downloads
from hanse.hub.submitting import submission

_SUFFIX = "-evaluation"
_ARRAY_OVERHEAD_BYTES = 512
_MESSAGE_OVERHEAD_BYTES = 64 * 1024


async def start(
    session: Session, name: str, clusters: Sequence[str], hub_namespace: str, *, shares: bool
) -> str:
    """Apply the evaluation in place of an earlier one, and return its NAMESPACE/NAME. Raises: Error."""
    trained = await downloads.trained(session, name)
    if not trained.has_ended:
        raise Refused(f"{name} has not ended; wait for it with `{session.command('watch', name)}`")
    card = await downloads.card_of(session.api, trained, hub_namespace) if shares else None
    manifest = describe(trained, clusters, card)
    await _check_clusters(session, clusters)
    key = stores.key_of(manifest)
    if (found := await stores.find(session.api, *key)) is not None:
        earlier = Training(found)
        if earlier.spec.strategy is None or earlier.spec.strategy.name != training_api.EVALUATION:
            raise Refused(f"{earlier.full_name} exists and is not an evaluation; delete it first")
        if not earlier.has_ended and earlier.spec == Training(manifest).spec:
            return earlier.full_name
        await kube_api.existed(session.api.delete(*key, uid=earlier.uid))
        session.note(f"this replaces the earlier evaluation {earlier.full_name}")
    await submission.send(session, packing.Submission([manifest]))
    return Training(manifest).full_name


async def _check_clusters(session: Session, names: Sequence[str]) -> None:
    if names and (known := await submission.list_clusters(session)) is not None:
        joined = [cluster.name for cluster in known]
        if unknown := [name for name in names if name not in joined]:
            raise Refused(f"there is no cluster {unknown[0]}; choose among {sentences.listed(joined)}")


def describe(trained: Training, clusters: Sequence[str], shared: cards.Card | None) -> client.Object:
    """Return the evaluation of a training's model. Raises: Refused.

    clusters: all must reply; without any, the training's own selector and minimum apply.
    shared: the model's card, if the edges may keep the model.
    """
    model, stored = trained.model, trained.stored_spec
    assert model is not None
    spec = evaluations.derive_spec(stored)
    spec["model"]["from"] = {"url": model.uri, "sha256": model.sha256}
    spec["clusters"] = stored["clusters"]
    if clusters:
        named = meta.SelectorExpression(
            key=meta.CLUSTER_LABEL, operator=meta.SelectorOperator.IN, values=tuple(sorted(set(clusters)))
        )
        selector = meta.LabelSelector(match_expressions=(named,))
        spec["clusters"] = {"selector": selector.manifest(), "minimum": len(named.values)}
    if shared is not None:
        if "statement" not in spec:
            raise Refused(
                f"{trained.full_name} has no spec.statement, so no owner can approve keeping its model; "
                "train from the files that `hanse handout` writes, or omit --share"
            )
        offer = statements.SharedModel(
            training=trained.name, round=model.round, maximum_bytes=_estimate_bytes(shared["arrays"])
        )
        spec["statement"] = spec["statement"] | {"sharedModel": offer.manifest()}
    metadata = {
        "name": f"{trained.name}{_SUFFIX}",
        "namespace": trained.namespace,
        "labels": queues.labels_in(trained.resource["metadata"].get("labels")),
    }
    return {"apiVersion": meta.API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec}


def _estimate_bytes(arrays: Mapping[str, Mapping[str, Any]]) -> int:
    """Return a bound for the message with these arrays. A type's name ends with its bits, as in float32."""
    return _MESSAGE_OVERHEAD_BYTES + sum(
        _ARRAY_OVERHEAD_BYTES
        + len(name.encode())
        + math.prod(array["shape"]) * int("".join(filter(str.isdecimal, array["dtype"])) or 8) // 8
        for name, array in arrays.items()
    )


def describe_sharing(evaluation: Training) -> list[str]:
    """Return which edges have kept the model. Only a rule that takes its limits from an approval can."""
    replied = [cluster for cluster in evaluation.clusters if cluster.state == ClusterState.COMPLETED]
    kept = [cluster.name for cluster in replied if cluster.remaining_replies is not None]
    others = [cluster.name for cluster in evaluation.clusters if cluster.name not in kept]
    lines = []
    if kept:
        lines.append(f"shared  with {sentences.listed(kept)}, whose owners get it with `hanse models fetch`")
    if others:
        lines.append(
            f"not     with {sentences.listed(others)}: an edge keeps a model only if it has evaluated it, "
            "and its rule has release.limitsFrom"
        )
    return lines
