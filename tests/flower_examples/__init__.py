"""Locks each of Flower's own examples and simulates one round: `make flower-examples FLOWER=CLONE`.

examples   what each example is given: edges, declared data and settings
made_up    small tables and pictures with the names and columns of public data sets
stand_in   serves those as Hugging Face does
"""
