"""The stable path of `federation.analytics.training.model_metrics`."""

from federation.analytics.training.model_metrics import *  # noqa: F403
