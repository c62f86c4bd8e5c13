"""Derives Kubernetes schemas from the resources' models, and validates manifests without an API server.

`schema` converts a model, `crds` writes the CRDs, and `stored_schemas` caches the result. `validation` checks
a document with `checking` and the CEL `rules`. Start reading in `validation`.
"""
