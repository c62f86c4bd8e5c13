"""Classifies the rows of a table. Begin in model.py."""
