"""The stable path of `federation.analytics.reader.files`."""

from federation.analytics.reader.files import *  # noqa: F403
