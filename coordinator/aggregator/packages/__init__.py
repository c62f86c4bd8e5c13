"""An app's wheels and files at the hub. They are on the claim for models of the training's namespace.

receiver      `hanse apply` runs it in a temporary pod, to add what the claim lacks
index_fetch   adds wheels from the operator's package indexes instead, in a Job
preparation   builds the environment of an aggregator or a model server, in an init container
sending       the aggregator sends blobs to the edges of its training
early_sending the init container does that while it builds

Only the first three can write there. They run in the hub's own image, and run no code of an app or a package.

The coordinator does not send them: it has two replicas and no disk, and its listener carries the agents'
sessions. An aggregator already has a disk, a route, and a listener that admits only the clients of its
training. A second claim could be bound to another node or zone than the first. The price is that an edge can
fetch only while the aggregator runs, so a wait for packages moves deadlines as a wait for quota does.
"""
