"""What people do with a hub.

`submitting` applies a training, `trainings` follows and controls it, and `storage` fetches its results.
`administration` has the hub administrator's tasks.
"""
