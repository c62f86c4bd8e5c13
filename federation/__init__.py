"""Code that the hub and the edges share.

- `api`: the custom resources, their CRDs, and the validation of manifests.
- `apps`: Flower apps as files: packing, unpacking, configuration.
- `wire`: the gRPC protocol between hub, edge agents and clients, and the transfer of large messages.
- `trust`: certificates, identities and authorisation.
- `attestation`: verifies the hardware, image and settings of a confidential aggregator.
- `policy`: decides whether an edge's owner allows a training.
- `audit`: an edge's audit log.
- `flower`: everything that depends on Flower's internals.
- `strategies`: Flower strategies that apps can import.
- `privacy`: the accountant of privacy budgets, and noise.
- `kube`: the Kubernetes API client, and its twin in memory for simulations.
- `http_requests`: limits and proxies for requests to any HTTP server.
- `durable`, `backoff`: atomic writes of files, and delays between attempts.
- `runtime`: starts workloads as local processes or as Jobs.
- `model_store`: saves and fetches models, on a disk or in object storage.
- `training_status`: reads a training's status: its sentence, its end and its main metric.
- `serving`: the model server.
- `telemetry`: logs, metrics, and the history of rounds.

Start reading in `api/training` and in `wire/hanse.proto`.
"""
