"""Creates a lab from Linux namespaces of this machine, without Docker or a registry, with the real Kubernetes
programs.

`provider` creates and deletes the lab. It uses plans from pure modules: `layout` (names and addresses),
`network`, `components` (the programs of a node) and `files` (their configuration). `system` carries them out.
`inside` has the programs that run within a cluster. Start reading in `provider` and `node`.
"""
