"""Imported by a fork server: builds once what the coordinator and each agent would build for themselves.

That is the schemas of the manifests and the parser of their rules, which take longer than a small training.
"""

from federation.api import resources, rules, schema

rules.program("true")
for _resource in resources.KINDS.values():
    schema.of(_resource)
