"""The stable path of `federation.analytics.reader.notation`."""

from federation.analytics.reader.notation import *  # noqa: F403
