"""The protocol between hub and edges: gRPC services, encoding of messages, resumable transfers, limits,
denials.

- `hanse.proto`: the services and messages.
- `codec`: one message as a byte stream, and back.
- `transfers`, `outbox`: resume messages after a lost connection, and combine small ones.
- `pacing`, `acknowledgements`: keep the aggregator's memory and work small when it has many clients.
- `delta_encoding`, `encoders`: send only what has changed in an array.
- `frames`: avoids copies of large messages.
- `limits`, `denials`: what a peer may send, and how requests are refused.

Decoding and bookkeeping do no input or output, so both sides and the tests run the same code. Start reading
in `hanse.proto` and `codec`.
"""
