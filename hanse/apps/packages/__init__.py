"""Locks an app's packages and pretrained models, downloads them, and builds its environment.

`needs` reads what the app asks for, `resolver` asks uv, and `locking` writes the lock. `blobs` fills the
`cache`, from which `environments` builds. Start reading in `locking`.
"""
