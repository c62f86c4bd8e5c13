"""Makes one Linux machine an edge: `joining` installs its agent, `offering` adds a dataset, `leaving`
removes it.

`service` has what root installs for systemd, and `apparmor` and `command_link` what some systems need too.
Approvals, stops and the page go through `hanse/edge/machine_access`.
"""
