"""The stable path of `federation.analytics.formula_language.formulas`."""

from federation.analytics.formula_language.formulas import *  # noqa: F403
