"""The stable path of `federation.analytics.disclosure.columns`."""

from federation.analytics.disclosure.columns import *  # noqa: F403
