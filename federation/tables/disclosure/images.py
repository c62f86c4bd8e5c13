"""The stable path of `federation.analytics.disclosure.images`."""

from federation.analytics.disclosure.images import *  # noqa: F403
