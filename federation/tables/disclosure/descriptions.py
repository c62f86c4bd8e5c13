"""The stable path of `federation.analytics.disclosure.descriptions`."""

from federation.analytics.disclosure.descriptions import *  # noqa: F403
