"""Creates a hub and edges as real Kubernetes clusters on one machine, to try Hanse and to test it.

`base` defines the class `Lab`. `bare` creates clusters from Linux namespaces, `kind` with Docker.
`programs` provides the Kubernetes programs, and `hanse.installation` Hanse's images without a registry.
Start reading in `base` and `choose`.
"""
