"""Writes and verifies an edge's audit log, whose format is in `federation.audit`.

- `writer` appends lines, and removes archived files. Gate and agent both use it.
- `privacy_records` has the cost and the noise of a private reply, as details of its event.
- `handovers` has the line with which one key hands over to the next.
- `verification` finds changed, removed and cut-off lines.
"""
