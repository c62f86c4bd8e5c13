"""The mod with which the templates' ClientApps are built."""

from __future__ import annotations

from collections.abc import Callable

from flwr.app import Context, Message


def redact(message: Message, context: Context, call_app: Callable[[Message, Context], Message]) -> Message:
    """Call the app, as a mod of Flower. The client itself keeps the text of exceptions at the edge."""
    return call_app(message, context)
