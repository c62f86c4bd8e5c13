"""The stable path of `federation.analytics.studies.exact_sums`."""

from federation.analytics.studies.exact_sums import *  # noqa: F403
