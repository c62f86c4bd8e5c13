"""The stable path of `federation.analytics.training.newton`."""

from federation.analytics.training.newton import *  # noqa: F403
