"""The stable path of `federation.analytics.training.serving`."""

from federation.analytics.training.serving import *  # noqa: F403
