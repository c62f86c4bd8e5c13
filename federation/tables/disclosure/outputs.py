"""The stable path of `federation.analytics.disclosure.outputs`."""

from federation.analytics.disclosure.outputs import *  # noqa: F403
