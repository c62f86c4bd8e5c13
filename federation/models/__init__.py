"""What a training produces: its model, its metrics, its history and its status.

`model_store` saves and fetches models, on a disk or in `object_stores`. `stored_models` reads a model's
directory, with `tensor_files` for its arrays and `older_cards` for a card of an earlier release.
`round_history` has the record of each round, and `training_status` reads a training's status. `data_use` has
the columns and files that an app says it has used.
"""
