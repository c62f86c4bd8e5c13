"""An alias: apps of earlier releases import `federation.analytics.reader.row_reader` by this path."""

from federation.analytics.reader.row_reader import *  # noqa: F403
