"""The stable path of `federation.analytics.training.schema_drift`."""

from federation.analytics.training.schema_drift import *  # noqa: F403
