"""The custom resources: typed models, the CRDs generated from them, and validation without Kubernetes.

`training`, `cluster`, `dataset`, `policy` and `service` define the resources with pydantic and `meta`. Their
parts are in `fields`, `owner_rules` and `statuses`. `schemas` derives the CRDs, and checks what `manifests`
has read against the same schema as the API server. `text` reads YAML and settings as people type them.

Start reading in `training`.
"""
