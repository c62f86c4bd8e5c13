"""The stable path of `federation.analytics.training.schema_inference`."""

from federation.analytics.training.schema_inference import *  # noqa: F403
