"""The Kubernetes client. No other package talks to an API server directly.

`client` has the calls, with objects as plain JSON. `connection` retries them, with the server from
`kubeconfig` and the credentials from `logins` and `login_plugin`.
`stores` is the interface that the client shares with a simulation's store in memory. On either,
`object_watch` follows objects. `containers` reads logs and files of pods.
Start reading in `stores`.
"""
