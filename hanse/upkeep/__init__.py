"""Looks after an installed hub or edge.

`doctor` checks it, `support` collects a bundle for a bug report, and `backup` exports and imports a hub.
"""
