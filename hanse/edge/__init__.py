"""What a data owner does with an edge.

`membership`, `datasets`, `reviews`, `audit` and `keys` have the owner's tasks, and `machine` installs a
standalone edge. The modules beside them reach an edge on a cluster, on this machine or in a simulation;
`access` has their interface.
"""
