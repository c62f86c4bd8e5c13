"""Checks the sizes of a training before each round is sent.

- `checks` compares sizes with limits, and is pure. Start here.
- `monitor` measures the sizes, and reports the findings.
"""
