"""Reads a training's journal on a cluster, through a pod that mounts its claim read-only.

The pod is the same as for `hanse models`, and is deleted afterwards. The output is the same as that of `hanse
journal` for a directory.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from coordinator.operator.planning import prerequisites, run_identity
from federation.api import training as training_api
from federation.kube import containers, errors
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.storage import downloads

_PRINT_REPORT = (
    "import json, pathlib, sys; from coordinator.aggregator.journal import round_report; "
    "print(json.dumps(round_report.document(pathlib.Path(sys.argv[1]), arrays=sys.argv[2] == 'arrays')))"
)


@contextlib.contextmanager
def only_damage_is_failure() -> Iterator[None]:
    """Use another exit code if a journal could not be read than if it is damaged."""
    try:
        yield
    except Error as error:
        raise Refused(str(error)) from error


def journal_claim(resource: Mapping[str, Any], own_claim: str) -> str:
    """Return the claim with the journal of a training, as its aggregator chooses it.

    own_claim: the claim for trainings that name none.

    Raises: Refused.
    """
    spec, _ = training_api.read_spec(resource["spec"])
    try:
        return prerequisites.model_store(spec, own_claim).claim or own_claim
    except prerequisites.UnusableStoreError as error:
        raise Refused(str(error)) from error


async def document(
    session: Session, training: str, hub_namespace: str, own_claim: str, *, arrays: bool
) -> dict[str, Any]:
    """Return `round_report.document` of a training's journal. Raises: Refused, KubernetesError."""
    resource = (await trainings.get(session, training)).resource
    namespace, uid = resource["metadata"]["namespace"], run_identity.read_run(resource).id
    claim = journal_claim(resource, own_claim)
    path = f"{downloads.MOUNT}/{prerequisites.JOURNALS}/{uid}"
    command = ("python3", "-P", "-c", _PRINT_REPORT, path, "arrays" if arrays else "")
    pod_output = bytearray()
    async with downloads.reading_pod(session.api, namespace, claim, hub_namespace) as pod:
        try:
            async with contextlib.aclosing(
                containers.output_of(session.api, namespace, pod, command)
            ) as blocks:
                async for data in blocks:
                    pod_output += data
        except errors.CommandFailed as error:
            words = str(error).rstrip().rpartition("\n")[2]
            raise Refused(f"the journal of {training} on PVC {claim}: {words}") from error
    try:
        journal: dict[str, Any] = json.loads(pod_output)
    except ValueError as error:
        raise Refused(
            f"the journal of {training} on PVC {claim}: what pod {pod} printed for it is incomplete; try "
            "again"
        ) from error
    return journal
