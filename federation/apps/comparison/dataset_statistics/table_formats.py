"""An alias: apps of earlier releases import `federation.analytics.reader.table_formats` by this path."""

from federation.analytics.reader.table_formats import *  # noqa: F403
