"""Certificates, identities and TLS: who is at the other end of a connection.

- `identity`: the SPIFFE IDs of a federation.
- `certificates`, `keys`, `bundle`: read and create certificates, keys and trust bundles.
- `directory`, `credentials`: a peer's files, and the gRPC channels and servers that use them.
- `rotation`, `following`: when a certificate is renewed, by its age or for another CA.
- `pinning`: the first connection to a hub whose CA is known only by its hash.
- `name_filters`, `outer_tls`: reach a hub through a proxy that lets only its host name pass.

Importing this package disables TLS 1.2 in gRPC (see `tls`), so import it before grpc. Start reading in
`identity`. What a peer may call is in `coordinator.access`.
"""

from federation.trust import tls as tls
