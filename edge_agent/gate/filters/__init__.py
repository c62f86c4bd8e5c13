"""Pure functions that narrow what a reply says.

`replies` has the types and the interface, `standard` the filters behind the fields of a `release`, and
`chain` runs them together with those of entry points.
"""
