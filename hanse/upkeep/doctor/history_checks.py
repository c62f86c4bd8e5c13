"""Shows what the trainings that have ended, and that nobody has deleted, cost a hub or an edge."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from coordinator.models import training_status
from edge_agent.agent import kube_objects
from edge_agent.agent.clients import state_claims
from edge_agent.agent.sample_and_aggregate import copy_workloads
from federation.api import meta
from federation.kube import stores
from hanse.upkeep.doctor import common_checks, findings, probes
from hanse.upkeep.doctor.installations import Installation

MANY_TRAININGS = 1000


async def finished_trainings(hub: Installation) -> common_checks.Findings:
    listing = await hub.api.list("FederatedTraining", consume=_keep_phase)
    yield judge_count(sum(training["phase"] in training_status.FINAL_PHASES for training in listing.items))


def _keep_phase(training: stores.Object) -> stores.Object:
    return {"phase": (training.get("status") or {}).get("phase")}


def judge_count(count: int) -> findings.Finding:
    """Many trainings are no fault, so this never warns."""
    if count <= MANY_TRAININGS:
        return findings.ok(f"finished trainings: {count:,}")
    return findings.ok(
        f"finished trainings: {count:,}; each takes some of the coordinator's memory, so consider setting "
        "finished_trainings_kept, as docs/operate/sizing.md describes"
    )


async def failed_trainings(edge: Installation) -> common_checks.Findings:
    labels = kube_objects.selector(state_claims.LABELS)
    claims = (await edge.api.list("PersistentVolumeClaim", edge.namespace, labels=labels)).items
    failed_clients = (await probes.ask(edge, "failed_trainings"))["clients"] if claims else ()
    yield judge_claims(claims, frozenset(failed_clients))


def judge_claims(claims: Iterable[stores.Object], failed_clients: Collection[str]) -> findings.Finding:
    """Judge the PVCs of clients. A failed training keeps its PVCs on purpose, so this never warns."""
    kept = [claim for claim in claims if _find_client(claim) in failed_clients]
    if not kept:
        return findings.ok("no failed training keeps a PVC")
    return findings.ok(
        f"{findings.some(_list_trainings(kept))} can be retried, so PVCs of {_format_size(kept)} are kept; "
        "to free the space, ask the users to delete these trainings, or lower the agent's kept_state_days"
    )


def _find_client(claim: stores.Object) -> str:
    return copy_workloads.client_of(claim["metadata"]["name"].removesuffix(state_claims.SUFFIX))


def _list_trainings(claims: Sequence[stores.Object]) -> list[str]:
    all_labels = (claim["metadata"]["labels"] for claim in claims)
    return sorted(
        {f"{labels['hanse.dev/training-namespace']}/{labels['hanse.dev/training']}" for labels in all_labels}
    )


def _format_size(claims: Sequence[stores.Object]) -> str:
    sizes = (claim["spec"]["resources"]["requests"]["storage"] for claim in claims)
    return f"{round(float(sum(map(meta.quantity, sizes))) / 2**30, 2):g}Gi"
