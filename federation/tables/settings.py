"""The stable path of `federation.analytics.settings`."""

from federation.analytics.settings import *  # noqa: F403
