"""Counts what an edge's tables contain, and compares edges.

`cells` says in which cell a value is counted, `comparison` reads the answers, and `stability` compares two
edges. `server_app` runs at the hub. `client_app` calls `federation.tables.histograms` of the edge.

`tables`, `table_formats`, `table_files` and `notation` are aliases of modules in `federation.tables`. They
are not packed with the app.
"""
