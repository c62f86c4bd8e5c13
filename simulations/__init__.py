"""Runs whole federations on one machine, and contains the example federations.

- `hospitals`, `digits-torch`, `clinic-lora`, `starter`: examples, each with manifests and a Flower app.
- `templates`: the apps of `hanse new --template`. `common` has all but the model.
- `local`: the engine of `hanse simulate`, which runs all parts of a federation as local processes.
- `clusters`: the engine of `hanse simulate --on bare|kind`, which runs them as pods on Kubernetes clusters.
- `rehearsal`: runs private trainings in one process, for `hanse datasets budget --plan`.
- `lab`: creates these clusters on one machine, also for `hanse lab` and the tests.

Start reading in `local/engine`.
"""
