"""An alias: apps of earlier releases import `federation.tables.table_files` by this path."""

from federation.tables.table_files import *  # noqa: F403
