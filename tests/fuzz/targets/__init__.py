"""One module for each parser, with two functions:

    seeds() -> Iterator[list[bytes]]    valid inputs, each a list of parts
    read(parts) -> bool                 whether the code accepted an input

`read` catches the refusals that the code documents. Any other exception is a fault. A peer can compute
digests and sign with its own key, so `read` does that for the changed input too.
"""

NAMES = (
    "gate_replies",
    "differences",
    "masks",
    "audit_lines",
    "exports",
    "signatures",
    "attestation",
    "locks",
    "wheels",
    "ca_rotation",
)
