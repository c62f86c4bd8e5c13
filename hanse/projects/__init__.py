"""The steps of a data scientist's project that come before and after its simulations.

- `scaffolding`: `hanse new` writes the project.
- `comparisons`: `hanse datasets compare` shows how the edges' data differ.
- `reports`: `hanse report` describes a model, and whether federating was worth it.
- `handout`: `hanse handout` writes what real edges need.
"""
