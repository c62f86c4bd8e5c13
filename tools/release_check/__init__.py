"""`make release-check`: all that a commit must pass before it gets a version's tag.

`parts` says what runs and in which order, `record` keeps what has passed, and `running` runs the rest.
"""
