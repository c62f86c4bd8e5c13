"""Builds the parser of CEL when it is imported, so that a fork server does so once for all agents.

Each agent checks its owner's manifests with CEL rules, and the parser takes a quarter of a second to build.
"""

import sys

from federation.api.schemas import rules

_recursion_limit = sys.getrecursionlimit()
rules.program("true")
sys.setrecursionlimit(_recursion_limit)  # cel-python raises it, but forks that run an app need Python's own
