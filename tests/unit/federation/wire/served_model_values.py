"""A served model with all its fields."""

from __future__ import annotations

from federation.wire.messages import served_models

MODEL = served_models.ServedModel(
    namespace="cardiology",
    name="heart",
    training="hospitals",
    version="20-2",
    dataset="heart-disease",
    app_digest=f"sha256:{'5b' * 32}",
    image="hanse/client",
    predictor="heart.serve:load",
    minimum_replicas=2,
    maximum_replicas=3,
    cpu_utilization=60,
    limits={"memory": "1Gi"},
    requests={"cpu": "1"},
    rollout='{"metric": "auc", "maximumLoss": "0.01"}',
)
