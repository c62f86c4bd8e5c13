"""Helpers for the templates that train a model on a table, in the order of a training.

1. `profiling` asks the edges, which answer with `summaries` of their columns.
2. At the hub, `schema_inference` chooses a `schema` and one of the `tasks`. `schema_drift` names the edges
   that differ, `gap_codes` finds a number such as -999, and `usage` writes down what the model uses.
3. At an edge, `splits` holds rows out, and `model_metrics` measures the model on them.
4. `newton` finds the optimum from sums. `records` packs the model, and `serving` answers requests with it.
"""
