"""The paths by which apps import `federation.analytics`. This package has only aliases, and they never move.

Owners approve an app by its digest, and a stored model is served with its app, so an app's imports cannot
follow a move. `docs/reference/details/app-imports.md` lists what
apps may import. An app that knows its columns needs only `numbers`.
"""

from federation.analytics.reader.row_reader import Unreadable, numbers

__all__ = ["Unreadable", "numbers"]
