"""A reviewed trainer: it returns the sum of each person's clipped gradient, and the edge's gate adds noise.

To review it, read the files that run beside the data: `client_app`, `gradients`, `clipping`, `inputs` and
`model`. Check that:

1. What a person adds depends only on that person's rows, the hub's weights and the app's files. Nothing is
   computed from several persons, and nothing is kept from one person or message for the next.
2. What a person adds is a vector of integers with a length of at most `steps`, whatever the weights are.
3. No person can make the whole reply fail.
4. The hub supplies weights and nothing else. The ClientApp reads no config of the hub.
"""
