"""Everything that runs on an edge, the cluster of a data owner. `python -m edge_agent` starts the edge agent.

The hub sends the agent assignments: "take part in this training with this dataset". An assignment passes
through these packages in order:

1. `agent`: the agent's process. It joins the federation, keeps a session with the hub, and decides what to do
   about each assignment.
2. `policy`: pure functions that check an assignment against the owner's EdgePolicy objects.
3. `agent/datasets`: the datasets that the owner offers, as volumes that clients can mount.
4. `fetch`: a separate program that copies a dataset from an S3 bucket to a volume.
5. `agent/clients`: prepares and starts a client, with its app, pass and state.
6. `client`: the client's process. It runs the ClientApp beside the data and exchanges messages with the
   aggregator.
7. `gate`: the process through which these messages pass. It enforces what may leave.

For a private dataset, `parts` divides the data and `agent/sample_and_aggregate` runs a client beside each
part. `packages` is a separate program that fetches and unpacks the packages and files that an app brings.
`agent/serving` runs the model servers of this edge. `audit` writes the audit log. On a standalone edge,
`sandboxes` takes the place of pods.

Start reading in `agent/lifecycle` for the agent and in `client/app` for the client.
"""

import federation.trust  # noqa: F401  (before anything imports grpc: it sets TLS versions)
