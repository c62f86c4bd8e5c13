"""The stable path of `federation.analytics.disclosure.bins`."""

from federation.analytics.disclosure.bins import *  # noqa: F403
