"""The stable paths of `federation.analytics.disclosure`."""
