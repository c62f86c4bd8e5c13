"""Recognises messages of Flower's secure aggregation.

Its replies contain masked vectors in config records and no arrays, so the structure of an update cannot be
checked.
"""

from typing import Final

RECORD_NAME: Final = "secaggplus_configs"
"""The record that the server's workflow adds to each of its messages. The self-test compares it."""
