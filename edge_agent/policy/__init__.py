"""Decides whether a training may run on this edge now, by the owner's EdgePolicy resources. Pure.

- `decision`: the request, and the answers `Allowed`, `Refused` and `Waiting`.
- `rules`: parses the policies and their time windows.
- `combining`: the algorithm that makes one decision from all rules. Start reading here.
- `selection`, `checks`, `findings`: whether one rule is about a training, and whether it allows it.
- `verdicts`: the owner's approvals and rejections. `behaviour` lists what an approval covers.
- `kept_approvals`: work that has begun under the earlier default of `approval`.
- `projects`, `ceilings`: one approval for many runs, and the egress policy that follows from it.
- `shortfalls`: whether an egress policy and an approval suffice for a training's statement.
- `grants`: the limits and protections of an allowed training.
- `private_data`, `privacy`: private datasets, and the mathematics of budgets and noise.
- `reviews`, `answers`, `summaries`: sentences for the owner and for the hub.
"""
