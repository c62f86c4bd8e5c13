"""Manifests are checked against stored schemas."""

import json

from federation.api import resources
from federation.api.schemas import schema, stored_schemas


def test_the_stored_schemas_are_those_of_the_models():
    """If this fails, run `make generate`. The order of fields counts, because messages follow it."""
    derived = {kind: schema.generate(resource) for kind, resource in resources.KINDS.items()}
    assert stored_schemas.by_kind() == derived
    assert json.dumps(stored_schemas.by_kind()) == json.dumps(derived)
