"""The stable path of `federation.analytics.training.schema_drift`."""

from federation.analytics.training import gap_codes
from federation.analytics.training.schema_drift import *  # noqa: F403

describe_codes = gap_codes.describe
