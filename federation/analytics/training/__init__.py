"""Helpers for the templates that train a model on a table, in the order of a training.

1. `profiling` asks the edges, which answer with `summaries` of their columns.
2. At the hub, `schema_inference` chooses a `schema` and one of the `tasks`, and `usage` writes down what the
   model uses. The training stops with `findings`: open `questions`, edges that differ (`schema_drift`), a
   number such as -999 (`gap_codes`), or a table that does not fit the model (`model_check`).
3. An edge repeats `model_check` if it has sent no summary. `splits` holds rows out, and `model_metrics`
   measures the model on them.
4. `newton` finds the optimum from sums. `records` packs the model, and `serving` answers requests with it.
"""
