"""Rounds with secure aggregation (`federation.masks`).

- `masked_grid` adds the protocol's steps around each Train and Query batch of the ServerApp. Start reading
here.
- `updates` checks masked replies, and computes averages and sums. `rounding` says how exact they are.
- `placeholders` are the arrays that the app gets in single replies.
- `supervision` follows what the app does with them, and `results` judges what it has computed.
- `strategies` refuses what needs single updates.
"""
