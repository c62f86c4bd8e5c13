"""Runs many simulated edges in two processes: one for their agents and gates, and one for their clients.

- `agents`: the first process, with the real agent and gate of each edge.
- `runtime`: how these agents start clients, and what happens when the second process dies.
- `hosting`: the second process, in which clients take turns.
- `process_state`: what makes a turn look like a process of its own; `app_modules`, `random_state` and
  `exit_handlers` help.
- `leftovers`, `library_data`: find what a turn leaves behind for the next edge. Such an app leaves the pool.
- `edge_logs`: gives each edge its log files.

Start reading in `hosting`.
"""
