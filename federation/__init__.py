"""Code that the hub and the edges share, or that apps import.

- `api`: the custom resources, their CRDs, and the validation of manifests.
- `apps`: Flower apps as files: packing, unpacking, configuration.
- `wire`: the gRPC protocol between hub, edge agents and clients, and the transfer of large messages.
- `trust`: certificates and identities.
- `attestation`: verifies the hardware, image and settings of a confidential aggregator.
- `policy`: the known members and aggregators of an owner's rule.
- `masks`: secure aggregation, with which a hub reads only the sum of updates.
- `audit`: the format of an edge's audit log.
- `flower`: everything that depends on Flower's internals.
- `strategies`: Flower strategies that apps can import.
- `kube`: the Kubernetes API client.
- `http_requests`: limits and proxies for requests to any HTTP server.
- `system`: files, processes and delays, as every program needs them.
- `runtime`: starts workloads as local processes or as Jobs.
- `models`: the format of a stored model, with its card and history.
- `serving`: the model server.
- `telemetry`: logs, metrics and traces.
- `analytics`: tables and studies, for the templates. The packages above can be read without it.
- `tables`: only the aliases by which apps import `analytics`.

Start reading in `api/training` and in `wire/hanse.proto`.
"""
