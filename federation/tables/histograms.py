"""The stable path of `federation.analytics.histograms`."""

from federation.analytics.histograms import *  # noqa: F403
