"""One app in three forms. `plan.json` says what it has, and which faults it meets."""
