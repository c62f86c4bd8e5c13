"""Predicts a class or a number from the rows of a table. Begin in model.py; features.py makes its input.

Hanse's library `federation.tables` reads the files, chooses the columns, holds rows out and measures.
"""
