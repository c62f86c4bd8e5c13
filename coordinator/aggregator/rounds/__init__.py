"""The round state machine: decides about calls of the app, messages, deadlines and replies. Pure.

`machine` (nodes and time) extends `batches` (messages and replies), which extends the ledger in `records`.
`events` are its inputs, `instructions` its outputs, and `transitions` has the tables of states.
`round_rules` has the rules that a round must meet, such as the quorum. `retries` decides which errors get
another attempt, and `node_list` has the nodes that the app sees. Start reading in `machine`.
"""
