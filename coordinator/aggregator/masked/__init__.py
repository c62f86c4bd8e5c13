"""Rounds with secure aggregation (`federation.masks`).

- `grid` adds the protocol's steps around each Train batch of the ServerApp. Start reading here.
- `updates` checks masked replies and averages them.
- `strategies` refuses what needs single updates.
"""
