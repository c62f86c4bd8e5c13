"""The stable path of `federation.analytics.training.schema`."""

from federation.analytics.training.schema import *  # noqa: F403
