"""Reaches a peer: addresses, name resolution, HTTP proxies, and the detection of dead connections."""
