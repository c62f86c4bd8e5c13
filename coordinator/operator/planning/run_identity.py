"""Identifies the current run of a FederatedTraining. Pure.

A training has two ids:

- The *object's uid* is `metadata.uid`. Owner references, Events and the history of rounds use it.
- The *run's id* names the aggregator, the journal, and the clients' state at the edges. The protocol and
  `snapshot.Training` call it `uid`.

They are equal at first. A restore from a backup gives the object another uid, and the run keeps its id. With
`spec.retrainPolicy: OnChange`, the object keeps its uid, and each further run gets another id.
"""

from __future__ import annotations

import dataclasses
import uuid
from collections.abc import Mapping
from typing import Any

from federation.api import meta
from federation.api import training as api

ORIGINAL_UID = "originalUid"
"""The key of a status for the uid that a restored training had first; see `storage.restored_trainings`."""
ORIGINAL_CREATED_AT = "originalCreatedAt"
"""The key of a status for the time at which a restored training was created first."""


@dataclasses.dataclass(frozen=True)
class Run:
    """The current run of one version of a FederatedTraining.

    resource: the object, whose status is already parsed. With a thousand clusters, that takes milliseconds.
    """

    id: str
    object_uid: str
    status: api.FederatedTrainingStatus
    resource: dict[str, Any]

    @property
    def original_uid(self) -> str:
        """The id of the training's first run: the object's uid, unless the object was restored."""
        return self.status.original_uid or self.object_uid

    def describe_origin(self) -> dict[str, str]:
        """Return the fields of the status with which a copy of the object continues this run."""
        fields = {ORIGINAL_UID: self.original_uid}
        created_at = self.resource["metadata"].get("creationTimestamp")
        if self.status.original_created_at is not None:
            fields[ORIGINAL_CREATED_AT] = meta.timestamp(self.status.original_created_at)
        elif self.status.original_uid is None and created_at:
            # With an original uid, an earlier version has restored the training and has lost the time.
            fields[ORIGINAL_CREATED_AT] = created_at
        return fields


def read_run(resource: Mapping[str, Any], previous: Run | None = None) -> Run:
    """Return the current run of a FederatedTraining.

    previous: the last result for this name. A restored object keeps its run even if a backup tool overwrites
        its status afterwards.
    """
    object_uid, version = resource["metadata"]["uid"], resource["metadata"].get("resourceVersion")
    if previous is not None and previous.object_uid != object_uid:
        previous = None
    if previous is not None and version and previous.resource["metadata"].get("resourceVersion") == version:
        status = previous.status  # the watch repeats what the hub has written
    else:
        status = api.read_status(resource.get("status"))
    if previous is not None and previous.original_uid != object_uid:
        created_at = previous.status.original_created_at
        status = status.model_copy(
            update={"original_uid": previous.original_uid, "original_created_at": created_at}
        )
    run_id = status.original_uid or object_uid
    if (number := count_runs(status)) > 1:
        run_id = str(uuid.uuid5(uuid.NAMESPACE_OID, f"{run_id}/{number}"))
    return Run(run_id, object_uid, status, {**resource, "status": status})


def count_runs(status: api.FederatedTrainingStatus) -> int:
    return max(status.run.number, 1) if status.run else 1
