"""The stable path of `federation.analytics.disclosure.limits`."""

from federation.analytics.disclosure.limits import *  # noqa: F403
