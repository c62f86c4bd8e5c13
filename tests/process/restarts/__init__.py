"""Drawn apps, and restarts at which something else differs. See tests/process/test_drawn_restarts.py."""
