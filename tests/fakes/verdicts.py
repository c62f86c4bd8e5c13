"""Checks a reply as the exchange does: its header, then its arrays through a spool."""

from pathlib import Path

from flwr.app import Message, RecordDict

from coordinator.aggregator.journal import segments
from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import incoming, verification
from federation.flower import messages
from federation.wire.encoding import codec


async def judge(
    verifier: verification.Verifier, sent: RecordDict, back: RecordDict, kind: str, directory: Path
) -> events.Verdict:
    message = Message(sent, 5, kind)
    outgoing = messages.to_wire(message, "m-1")
    answer = messages.to_wire(Message(back, reply_to=message), "m-1.reply")
    refused = verifier.check_header(outgoing, answer.header)
    if refused is not None:
        return refused
    spool = incoming.Reply(segments.Segments(directory))
    decoder = codec.MessageDecoder(sink_factory=spool.open_sink)
    for chunk in answer.chunks(chunk_bytes=100_000):
        decoder.feed(chunk)
    return await verifier.check_values(outgoing, answer.header, spool)
