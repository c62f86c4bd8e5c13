"""Imported by a fork server: builds once what the coordinator and each agent would build for themselves.

That is the schemas of the manifests, which take as long as a small training.
"""

from federation.api import resources, schema

for _resource in resources.KINDS.values():
    schema.of(_resource)
