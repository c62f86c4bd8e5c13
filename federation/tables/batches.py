"""The stable path of `federation.analytics.reader.batches`."""

from federation.analytics.reader.batches import *  # noqa: F403
