"""An edge's audit log: what left the edge, what was stopped, and what the policy decided.

- `events`: an event, and its signed line in the format OCSF.
- `privacy_records`: the cost and the noise of a private reply, as details of its event.
- `files`: where the log is in the gate's state directory, and its head.
- `writer`: appends lines, and removes archived files. Gate and agent both use it.
- `handovers`: the line with which one key hands over to the next.
- `verification`: finds changed, removed and cut-off lines.

Start reading in `events`.
"""
