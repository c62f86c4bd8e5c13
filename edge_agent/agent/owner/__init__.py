"""Reads the owner's datasets and policies, and reports to the owner what waits and what runs."""
