"""The stable path of `federation.analytics.training.usage`."""

from federation.analytics.training.usage import *  # noqa: F403
