"""A hub that sends a real agent any valid message at any time, and an oracle that judges the edge.

`hub` draws the messages, `edges` runs the agent on a machine or in a cluster, and `oracle` has the owner's
rules as docs/security.md and docs/edge/policies.md describe them.
"""
