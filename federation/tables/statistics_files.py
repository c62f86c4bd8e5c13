"""The stable path of `federation.analytics.reader.statistics_files`."""

from federation.analytics.reader.statistics_files import *  # noqa: F403
