"""The one check of all that a template sends. It runs from the edge's installation.

The check counts persons, and applies three rules after the hub's settings have rewritten the cells:

    threshold   a text or a sum needs the owner's minimum of persons            (DataSHIELD's nfilter.tab)
    dominance   a few persons may not have nearly all of a column's variation   (ACRO's NK rule)
    leverage    several columns together may not set a few persons apart

`limits` reads what the owner has set, and `persons` has the three rules. The other modules apply them:

    columns     who a person is, and which columns name persons
    personal_columns    which columns seem to have names, addresses or numbers that persons can share
    headers     the names and units of a file, which may be a patient's row
    errors      the mod that declares the templates' records
    blending    the numbers of a column that may enter a sum
    lone_values the numbers that are one person's in a group; `averaging` hides them
    training    the rows from which a template computes its model and its metrics
    images      the same for images
    studies     a study's columns, levels and models; `study_plans` compares its models
    descriptions    its flow chart, Table 1 and curves
    bins        histograms
    outputs     at the hub: the finished tables and curves

The check guards against accidents. It does not stop whoever chooses the settings or runs the hub: exact sums
that each pass can be combined into one person's values. No further rule can end that, so add none for it.
Only a private dataset protects against such a partner, and the owner's review says so.
"""
