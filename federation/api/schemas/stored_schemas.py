"""The schemas of all resources, so that no process has to derive them from the models.

That would take a twentieth of the start of a simulation. `make generate` writes them to FILE with
`python -m federation.api.schemas.stored_schemas FILE`, and a test fails if the file is outdated.
"""

from __future__ import annotations

import functools
import json
import sys
from pathlib import Path

from federation.api import resources
from federation.api.schemas import schema

FILE = Path(__file__).with_suffix(".json")


@functools.cache
def by_kind() -> dict[str, schema.Schema]:
    """Return what `schema.generate` returns for each kind. Callers must not change it."""
    schemas: dict[str, schema.Schema] = json.loads(FILE.read_bytes())
    return schemas


if __name__ == "__main__":
    _schemas = {kind: schema.generate(resource) for kind, resource in resources.KINDS.items()}
    Path(sys.argv[1]).write_text(json.dumps(_schemas, separators=(",", ":")) + "\n", "utf-8")
