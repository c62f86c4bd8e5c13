"""The session of a route with a `release`: it stores and forwards, and passes on no frame of a client.

Start with `session`, which takes each message of the hub through the `steps`. `hub_side` and `client_side`
speak the protocol. `reading` takes the allowed values from a reply, and `drafts` builds what leaves.
`notices` tell the hub what the filters did, and `findings` tell the owner. `spool`, `inbox` and
`message_files` keep everything on disk, and `approval_counts` what outlives a training. `removed_release`
answers the last messages of a route that no longer filters. `state_watch` notices a client's lost state.
`rule_changes` decides whether a stored reply may leave under a changed route.
"""
