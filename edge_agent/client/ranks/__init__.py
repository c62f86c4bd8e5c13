"""Runs a ClientApp on several ranks, as `torchrun` does, for `spec.client.processes`.

The client keeps the link and the saved state, and does not import the app.

- `group` takes the app's place in the client: it gives each message to all ranks. Start here.
- `launcher` starts and ends the ranks, with torch's elastic launcher and its store.
- `rank` is the program of one rank, and `channel` its connection to the client.
- `app_launchers` is for apps that start ranks themselves, without the field.
"""
