"""The agent's side of a private dataset, on which one copy of the app runs beside each part.

- `admission`: lets a training start if the budget suffices, and finds out when the budget file is lost.
- `copy_workloads`: builds the processes and pods.
- `pinning`: keeps each person in one part for a whole training.
- `budget_backup`: a second record of what was spent, in a ConfigMap.

`agent.client_supervisor` runs the copies, and makes them look like one client that never fails.
"""
