"""Flower apps and their data on the user's machine.

- `importer` turns existing Flower code into an app, and `partitions` divides data among simulated edges.
- `packages` locks and fetches what an app needs, and `checks` finds faults before a run.
- `analytics` has what the commands know about the templates for tables and studies.
- `packing` packs an app for a hub, and `signatures` signs it.

Start reading in `packing`.
"""
