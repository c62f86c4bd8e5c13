"""Counts what an edge's tables contain, and compares edges.

`tables` reads a file, `cells` says in which cell a value is counted, `grouping` merges small counts so that
no person can be recognised, and `stability` compares two edges. `client_app` runs beside the data and
`server_app` at the hub.

`tables`, `table_formats`, `table_files` and `notation` are also the base of `federation.tables`, the reader
that other apps import. They are here because this app carries them to edges of every release.
"""
