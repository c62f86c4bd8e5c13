"""Runs whole federations on one machine.

- `local`: the engine of `hanse simulate`, which runs all programs as local processes.
- `pool`: runs many simulated edges in a few processes.
- `clusters`: the engine of `hanse simulate --on bare|kind`, which runs the programs as pods in a lab.
- `lab`: creates those clusters on this machine.
- `dry_run`: runs private trainings in one process, for `hanse datasets budget --plan`.

Start reading in `local_run`, which has the steps of one simulation, then in `local/engine`.
"""

import federation.trust  # noqa: F401  (before anything imports grpc: it sets TLS versions)
