"""Write the parsed CEL rules of all schemas; federation/api/rule_trees.py says why.

Usage: rule_trees.py FILE
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

from federation.api import resources, rule_trees, rules, schema


def rules_in(node: object) -> Iterator[str]:
    """Yield the rules of a schema that Hanse evaluates itself."""
    if isinstance(node, dict):
        texts = (validation["rule"] for validation in node.get("x-kubernetes-validations", ()))
        yield from (text for text in texts if not rules.is_transition(text))
        for child in node.values():
            yield from rules_in(child)


if __name__ == "__main__":
    all_rules = (
        rule for resource in resources.KINDS.values() for rule in rules_in(schema.generate(resource))
    )
    Path(sys.argv[1]).write_text(rule_trees.file_text(all_rules), "utf-8")
