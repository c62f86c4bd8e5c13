"""Applies a training on a hub, after checking what the hub and the edges' owners would refuse.

`restarts` and `retraining` start it anew. Start reading in `submission`.
"""
