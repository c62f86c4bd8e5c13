"""Keeps cells and the names of files out of the errors that a ClientApp returns to the hub."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from flwr.app import Context, Message

from federation.analytics.disclosure.limits import Withheld
from federation.analytics.reader.table_formats import Unreadable
from federation.apps.errors import NoResult

_QUOTING_NO_CELL: Final = (Withheld, Unreadable, NoResult, NameError, AttributeError, ImportError)
_VALUE: Final = re.compile(r"""(?<!\w)b?['"].*['"]|\[.*\]|(?<!\w)/\S+|-?\d+\.\d+(e[-+]?\d+)?|\d{5,}""", re.S)


def redact(message: Message, context: Context, call_app: Callable[[Message, Context], Message]) -> Message:
    """Call the app, as a mod of Flower. An exception loses its cause, and all that may be a value.

    Python and its libraries put quotes around a text or a path that they report.
    """
    try:
        return call_app(message, context)
    except Exception as error:
        text = _VALUE.sub("…", str(error))
        if isinstance(error, KeyError) and not isinstance(error.args[0] if error.args else "", str):
            text = "…"
        if isinstance(error, _QUOTING_NO_CELL) or text == str(error):
            failure = error
        else:
            failure = Withheld(f"{type(error).__name__}: {text}").with_traceback(error.__traceback__)
    failure.__cause__ = failure.__context__ = None
    raise failure
