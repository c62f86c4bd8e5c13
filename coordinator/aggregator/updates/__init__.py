"""Receives clients' replies, checks them, and refuses those that do not fit the model.

A reply passes through `incoming` (writes its arrays to disk) and then `intake`, which calls `verification`
(reads the arrays in blocks) and `checks` (pure; accepts or refuses). `intake` also fills in the
`measurements` for the round's record: `drift` measures how far an update points away from the others, and
`echoes` recognizes one that changes nothing. Before aggregation, `consistency` excludes replies that the
strategy could not combine. Start reading in `checks`.
"""
