"""The stable path of `federation.analytics.reader.row_reader`."""

from federation.analytics.reader.row_reader import *  # noqa: F403
