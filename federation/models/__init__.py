"""The format of a stored model, which the hub writes and which hub and edges serve.

`stored_models` reads a model's directory: `tensor_files` for its arrays, `cards` and `older_cards` for its
card, and `round_history` for the record of each round. `data_use` has the columns and files that an app says
it has used. `object_stores` opens S3-compatible storage. The hub's store of models is `coordinator.models`.
"""
