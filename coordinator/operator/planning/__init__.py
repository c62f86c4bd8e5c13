"""Decides which clusters take part in a training, what should run, and what its status says. Pure.

The reconciler gathers a `snapshot`, with the training's `prerequisites`. `selection` decides which clusters
take part, `quorums` whether they are enough, and `desired` what should run. `status` renders the result, and
`runs` decides what follows a training's end. `edge_queues` shares the clusters' slots among the trainings'
`demands`, and `deadlines` ends those that take too long. Start reading in `snapshot` and `desired`.
"""
