"""Locks each of Flower's own examples and simulates one round: `make flower-examples FLOWER=CLONE`.

examples   what each example is given: edges, declared data and settings
made_up    small tables and pictures with the names and columns of public datasets
stand_in   serves those as Hugging Face does

With `PROJECTS=DIR` in place of `FLOWER`, it runs other people's projects on stock Flower and on Hanse:

compare    adopts each project as a user does, runs both sides, and compares the models
stock      the side without Hanse
seeds      gives both sides the same random numbers
"""
