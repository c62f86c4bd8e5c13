"""Runs workloads on one Linux machine, each in a sandbox of bubblewrap.

`runtime` starts and ends them. `bubblewrap` decides what a sandbox sees, `system_calls` what it may ask of
the kernel, and `cgroups` how much it may use.
"""
