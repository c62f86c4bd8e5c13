"""The hub's model store and its record of a run. The aggregator, the operator and the CLI share them.

`model_store` saves and fetches models. `model_versions`, `model_uses` and `last_copy` decide what may be
deleted. `runs` is the record that lists, reports and trackers read, from `training_view` and
`training_status`. The format of one stored model is in `federation.models`, because edges serve it too.

Start reading in `model_store` or `runs`.
"""
