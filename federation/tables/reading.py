"""The stable path of `federation.analytics.reading`."""

from federation.analytics.reading import *  # noqa: F403
