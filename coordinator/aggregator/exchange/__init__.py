"""The gRPC streams with the training's clients. `server` listens, `servicer` reads frames, and
`client_sessions` writes them. `chunk_sizes` divides the memory for chunks among their transfers.
"""
