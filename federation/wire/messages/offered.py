"""Which of an edge's datasets its hub can list."""

from __future__ import annotations

import copy
from collections.abc import Iterable

from federation.api import cluster
from federation.wire import hanse_pb2 as pb
from federation.wire import limits


def that_fit(datasets: Iterable[pb.OfferedDataset]) -> list[pb.OfferedDataset]:
    """Return the first ones by name that the status of an EdgeCluster can hold together.

    Published rules get only the space that remains, so they never displace a dataset.
    """
    fitting, space = list[pb.OfferedDataset](), limits.MAX_OFFERED_BYTES
    by_name = sorted(datasets, key=lambda dataset: dataset.name)[: limits.MAX_OFFERED_DATASETS]
    for dataset in by_name:
        bare = copy.deepcopy(dataset)
        bare.ClearField("rules")
        bare.ClearField("requirements_json")
        space -= bare.ByteSize()
        if space < 0:
            break
        fitting.append(bare)
    for bare, dataset in zip(fitting, by_name, strict=False):
        space -= dataset.ByteSize() - bare.ByteSize()
        if space >= 0:
            bare.rules.extend(dataset.rules)
            bare.requirements_json.extend(dataset.requirements_json)
    return fitting


def requirements(dataset: pb.OfferedDataset) -> tuple[cluster.Requirements, ...]:
    """Return the requirements for a status. Return none if one is unreadable: it may allow more."""
    if len(dataset.requirements_json) > cluster.MAXIMUM_RULES:
        return ()
    try:
        return tuple(map(cluster.Requirements.model_validate_json, dataset.requirements_json))
    except ValueError:  # of a newer agent
        return ()
