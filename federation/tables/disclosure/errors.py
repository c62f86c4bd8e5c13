"""The stable path of `federation.analytics.disclosure.errors`."""

from federation.analytics.disclosure.errors import *  # noqa: F403
