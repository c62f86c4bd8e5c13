"""The stable path of `federation.analytics.formula_language.values`."""

from federation.analytics.formula_language.values import *  # noqa: F403
