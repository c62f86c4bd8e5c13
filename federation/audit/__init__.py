"""The format of an edge's audit log: what left the edge, what was stopped, and what the policy decided.

`events` has an event and its signed line in the format OCSF, and `files` says where the log and its head are.
`edge_agent.audit` writes and verifies it. This package stays here because the CLI starts
`python -m federation.audit` in gates of other releases.
"""
