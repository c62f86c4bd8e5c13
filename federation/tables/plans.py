"""The stable path of `federation.analytics.studies.plans`."""

from federation.analytics.studies.plans import *  # noqa: F403
