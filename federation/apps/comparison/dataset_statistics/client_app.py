"""Runs beside an edge's data. The edge's own installation reads the tables, and decides what leaves."""

from __future__ import annotations

import importlib.util

from flwr.app import Context, Message
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    """Count the rows of this edge's tables."""
    if importlib.util.find_spec("federation.tables") and importlib.util.find_spec(
        "federation.tables.histograms"
    ):
        from federation.tables import histograms

        return histograms.reply(message, context)
    # An edge of 0.4.0 or earlier has the counting in its own copy of this app.
    installed = importlib.import_module("federation.apps.comparison.dataset_statistics.client_app")
    reply: Message = installed.train(message, context)
    return reply
