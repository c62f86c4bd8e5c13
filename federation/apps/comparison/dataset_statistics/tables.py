"""An alias: apps of earlier releases import `federation.tables.row_reader` by this path."""

from federation.tables.row_reader import *  # noqa: F403
