"""What the template `study` needs at hub and site.

`plans` reads a study's settings, `cohorts` applies them to a site's table, and `exact_sums` carries the sums.
The statistics are in `simulations/templates/study`.
"""
