"""Starts workloads, as local processes, in sandboxes, or as Kubernetes Jobs.

`interface` defines the types `Runtime` and `Workload`. `processes` runs workloads as local processes,
`sandboxes` confines these with bubblewrap, and `jobs` runs them as Jobs. For Jobs, `pods` builds the objects,
`informer_cache` watches them, and `pod_states` explains their state. `queued_jobs` leaves their start to
Kueue. `variables` lists what a local process inherits, and `gpu_check` runs inside a workload that has a GPU.
Start reading in `interface`.
"""
