"""The stable path of `federation.analytics.reader.table_files`."""

from federation.analytics.reader.table_files import *  # noqa: F403
