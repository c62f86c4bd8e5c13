"""The stable path of `federation.analytics.disclosure.persons`."""

from federation.analytics.disclosure.persons import *  # noqa: F403
