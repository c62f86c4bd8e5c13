"""The stable path of `federation.analytics.reader.table_formats`."""

from federation.analytics.reader.table_formats import *  # noqa: F403
