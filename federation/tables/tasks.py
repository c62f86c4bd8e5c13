"""The stable path of `federation.analytics.training.tasks`."""

from federation.analytics.training.tasks import *  # noqa: F403
