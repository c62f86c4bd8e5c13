"""The stable path of `federation.analytics.training.summaries`."""

from federation.analytics.training.summaries import *  # noqa: F403
