"""The stable path of `federation.analytics.training.records`."""

from federation.analytics.training.records import *  # noqa: F403
