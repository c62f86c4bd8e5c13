"""Starts workloads, as local processes or as Kubernetes Jobs.

`interface` defines the types `Runtime` and `Workload`. `processes` runs workloads as local processes, and
`jobs` runs them as Jobs. For Jobs, `pods` builds the objects, `informer_cache` watches them, and `pod_states`
explains their state. `queued_jobs` leaves their start to Kueue. `variables` lists what a local process
inherits. A standalone edge has a third runtime, `edge_agent.sandboxes`.

Start reading in `interface`.
"""
