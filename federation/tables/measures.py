"""The stable path of `federation.analytics.reader.dates_and_units`."""

from federation.analytics.reader.dates_and_units import *  # noqa: F403
