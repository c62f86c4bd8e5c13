"""What only the operator does with Kubernetes objects.

`leases` elects a leader, `events` writes Events, and `round_history` keeps rounds in ConfigMaps. In a
simulation, `memory` takes the place of the API server.
"""
