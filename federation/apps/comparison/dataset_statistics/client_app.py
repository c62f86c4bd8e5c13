"""Runs beside an edge's data. The edge's own installation reads the tables, and decides what leaves."""

from __future__ import annotations

from flwr.app import Context, Message
from flwr.clientapp import ClientApp

from federation.tables import histograms

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    """Count the rows of this edge's tables."""
    return histograms.reply(message, context)
