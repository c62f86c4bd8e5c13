"""Writes a support bundle: `bundles` collects its files, `redaction` removes secrets from them, and
`data_texts` what can quote an edge's data.
"""
