"""The stable path of `federation.analytics.reader.cells`."""

from federation.analytics.reader.cells import *  # noqa: F403
