"""An app's wheels and files at the hub. They are on the claim for models of the training's namespace.

receiver      `hanse apply` runs it in a temporary pod, to add what the claim lacks
index_fetch   adds wheels from the operator's package indexes instead, in a Job
preparation   builds the environment of an aggregator or a model server, in an init container
sending       the aggregator sends blobs to the edges of its training
early_sending the init container does that while it builds

Only the first three can write there. They run in the hub's own image, and run no code of an app or a package.
"""
