"""Drawn apps, and restarts at which something else differs, for `resuming/test_drawn_restarts.py`."""
