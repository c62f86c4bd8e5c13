"""The stable path of `federation.analytics.training.model_check`."""

from federation.analytics.training.model_check import *  # noqa: F403
