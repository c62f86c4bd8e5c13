"""The stable path of `federation.analytics.training.splits`."""

from federation.analytics.training.splits import *  # noqa: F403
