"""The formulas and expressions of a study, in R's spelling and with R's types.

`formulas` reads the factors of a model. `expressions` reads and computes each, with the rules in `values`.
"""
