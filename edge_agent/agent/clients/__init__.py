"""Prepares and starts clients, as local processes or as pods.

`app_downloads` fetches a client's app, and `state_claims` provides the volume for its state.
`client_workloads` builds the workload, which `federation.runtime` starts. `setups` tells when a running
client is outdated. `kept_logs` limits the logs of ended clients. Start reading in `client_workloads`.
"""
