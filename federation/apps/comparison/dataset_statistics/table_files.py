"""An alias: apps of earlier releases import `federation.analytics.reader.table_files` by this path."""

from federation.analytics.reader.table_files import *  # noqa: F403
