"""The page that `hanse ui` opens: trainings, clusters and model services, from files and from a hub.

- `server`: HTTP on 127.0.0.1; `guard` decides which requests it answers.
- `run_directories` and `hub`: the two sources, which follow result directories and an API server.
- `trainings`, `settings`, `round_table` and `model_services`: what the page shows of them, without I/O.
- `owner_pages`: the requests of a data owner's page; `owner_audit`, `owner_views` and `code_lines` help it.
- `static`: the page itself. It is served as it is, without a build step.

Start reading in `server`. The package writes only the notes of simulations and an owner's decisions.
"""
