"""Runs workloads on one Linux machine, each in a sandbox of bubblewrap.

`runtime` starts and ends them. `bubblewrap` decides what a sandbox sees, `system_calls` what it may ask of
the kernel, and `cgroups` how much it may use.

A private network with only a loopback interface stops TCP and abstract sockets, and a PID namespace hides
other processes. Keys and other data are not mounted, the dataset and packages are read-only, and later mounts
do not propagate. A client has no capabilities and cannot create a user namespace. The seccomp filter stops
vsock, set-user-ID and set-group-ID files, and signals through locking or watching a file.

`machine.most_processes` and the agent's own hard limit cap the processes, and `machine.scratch_size` caps
/tmp and /dev/shm.
"""
