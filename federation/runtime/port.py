"""The name that `interface` had up to release 0.4.0."""

from federation.runtime.interface import *  # noqa: F403
