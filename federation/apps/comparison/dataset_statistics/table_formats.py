"""An alias: apps of earlier releases import `federation.tables.table_formats` by this path."""

from federation.tables.table_formats import *  # noqa: F403
