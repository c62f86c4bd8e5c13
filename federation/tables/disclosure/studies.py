"""The stable path of `federation.analytics.disclosure.studies`."""

from federation.analytics.disclosure.studies import *  # noqa: F403
