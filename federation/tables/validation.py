"""The stable path of `federation.analytics.training.validation`."""

from federation.analytics.training.validation import *  # noqa: F403
