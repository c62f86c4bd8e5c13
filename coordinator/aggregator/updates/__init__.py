"""Receives clients' replies, checks them, and refuses those that do not fit the model.

A reply passes through `incoming` (writes its arrays to disk), `verification` (reads them in blocks) and
`checks` (pure; accepts or refuses). Before aggregation, `consistency` excludes replies that the strategy
could not combine. `drift` measures how far an update points away from the others, and `echoes`
recognizes one that changes nothing. Start reading in `checks`.
"""
