"""The stable path of `federation.analytics.disclosure.training`."""

from federation.analytics.disclosure.training import *  # noqa: F403
