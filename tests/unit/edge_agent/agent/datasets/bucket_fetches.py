"""Builds the fetch of a dataset from a bucket."""

from __future__ import annotations

from typing import Any

from edge_agent.agent.datasets import buckets
from edge_agent.agent.owner import owner_objects
from tests.unit.edge_agent.agent.owner import owner_datasets

S3 = {"url": "s3://cardiology/heart", "endpoint": "https://10.0.0.5:9000", "secretName": "heart-keys"}


def fetch(uid: str = "uid-1", **volume: Any) -> buckets.Fetch:
    s3 = {name: value for name, value in {**S3, **volume}.items() if value is not None}
    manifest = owner_datasets.dataset(volume={"s3": s3}, metadata={"uid": uid})
    (dataset,) = owner_objects.read([manifest], []).datasets
    planned = buckets.plan_fetch(dataset)
    assert planned is not None
    return planned
