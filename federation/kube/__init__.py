"""The Kubernetes client. No other package talks to an API server directly.

`client` has the calls, with objects as plain JSON. `connection` retries them, with the server from
`kubeconfig` and the credentials from `logins` and `login_plugin`.
`stores` is the interface that the client shares with a simulation's store in memory. On either,
`object_watch` follows objects. `containers` reads logs and files of pods.
Start reading in `stores`.

The `kubernetes` package only loads an API server's address and certificates. Requests go through aiohttp,
because Hanse needs plain JSON for all kinds, bounded answers, and logins that renew. Watches and leader
election follow client-go, because the election of `kubernetes.aio` kept leading past its lease when its lock
stalled.
"""
