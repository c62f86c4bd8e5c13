"""The stable path of `federation.analytics.disclosure.study_plans`."""

from federation.analytics.disclosure.study_plans import *  # noqa: F403
