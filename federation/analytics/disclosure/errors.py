"""The mod with which the templates' ClientApps are built."""

from __future__ import annotations

from collections.abc import Callable

from flwr.app import Context, Message

from federation.apps import declared_records


def redact(message: Message, context: Context, call_app: Callable[[Message, Context], Message]) -> Message:
    """Declare the templates' records, and call the app. The client keeps the text of errors at the edge."""
    declared_records.declare(*declared_records.OF_TEMPLATES)
    return call_app(message, context)
