"""Tables and studies: the library of the templates. The platform can be read without it.

It runs in the app's process, from the installation of that edge or hub. An owner then reviews 500 lines and
not 2,000, and a fix reaches every app. Apps import it by the stable paths in `federation.tables`.
It is below `federation`, because a package at the top level would hide one more name from apps.

- `reader` turns one file into columns. The platform may import only this package.
- `reading` makes one table of all files of an edge. `settings` has what training.yaml says about its columns.
- `training` has the helpers of the templates that predict: their columns, split, optimum and metrics.
- `formula_language` reads and computes formulas and expressions as R does.
- `studies` reads the plan of a study, and applies it to a table.
- `disclosure` decides what may leave an edge.
- `histograms` answers `hanse datasets compare`, and `case_facts` gives it rows for files that are no tables.

The apps themselves are in `simulations/templates`, and what the commands do with tables is in
`hanse.apps.analytics`. Start reading in `reading`.
"""
