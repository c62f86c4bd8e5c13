"""Hosts the ServerApp: its Grid, the results of its strategy, metrics, and the stored model.

- `loading` loads the app, or creates one from spec.strategy.
- `grid` is the Flower Grid that the app uses, and `one_trainer` is the Grid for a model of one cluster. After
  a restart, `coordinator.aggregator.resume` answers their calls.
- `observer` receives the strategy's results.
- `model_saving` writes the model to the store (`coordinator.models.model_store`).

Start reading in `grid`.
"""
