"""Turns a message with its arrays into bytes, and back.

`codec` makes one byte stream of it. `delta_encoding` and `encoders` send only what has changed in an array,
and `frames` avoids copies. `npy`, `payloads` and `counting` check what a peer has sent. Start reading in
`codec`.
"""
