"""The stable path of `federation.analytics.studies.cohorts`."""

from federation.analytics.studies.cohorts import *  # noqa: F403
