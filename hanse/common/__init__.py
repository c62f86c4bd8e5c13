"""What every other part of `hanse` may use. It knows nothing of them.

- `session`: errors, the chosen cluster, and notes for the user.
- `api_server`, `pods`: requests to a cluster, and short-lived pods on it.
- `display`: progress, tables, curves and intervals, for terminals and pages.
- `installed`: the files that come with Hanse.
- `row_copies`: keeps copies of a user's rows private.
"""
