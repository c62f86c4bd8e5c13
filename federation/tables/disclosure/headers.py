"""The stable path of `federation.analytics.disclosure.headers`."""

from federation.analytics.disclosure.headers import *  # noqa: F403
