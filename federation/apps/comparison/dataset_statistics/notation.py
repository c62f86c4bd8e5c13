"""An alias: apps of earlier releases import `federation.tables.notation` by this path."""

from federation.tables.notation import *  # noqa: F403
