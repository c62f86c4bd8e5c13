"""An alias: apps of earlier releases import `federation.analytics.reader.notation` by this path."""

from federation.analytics.reader.notation import *  # noqa: F403
