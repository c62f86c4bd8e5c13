"""The protocol between hub and edges.

- `hanse.proto`: the gRPC services and their messages. `protocol` negotiates its version.
- `messages`: those between hub and agents, as Python values.
- `encoding`: one message as a byte stream, and back.
- `streams`: resumable transfers of those bytes, within the owner's `bandwidth`.
- `network`: addresses, proxies and keepalive.
- `limits`, `denials`: what a peer may send, and how requests are refused.

Decoding and bookkeeping do no input or output, so both sides and the tests run the same code. Start reading
in `hanse.proto` and `encoding/codec`.
"""
