"""The stable path of `federation.analytics.formula_language.expressions`."""

from federation.analytics.formula_language.expressions import *  # noqa: F403
