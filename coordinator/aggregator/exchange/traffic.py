"""Follows the transfers of one client: reports how far they are, and chooses their encoding."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable, Mapping, Sequence

from coordinator.aggregator.driver import core
from coordinator.aggregator.exchange import bandwidth
from coordinator.aggregator.rounds import events
from federation.api import training
from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import announcement, rates
from federation.wire.encoding import codec, encoders, frames
from federation.wire.streams import outbox, transfers

STATUS_SECONDS = 1.0
"""How often the status gets a transfer that is under way."""


@dataclasses.dataclass(frozen=True, slots=True)
class TrafficSettings:
    """What the clients of a training share."""

    encoding: training.Encoding = training.Encoding.PLAIN
    is_rounded: bool = False
    models: encoders.SentModels = dataclasses.field(default_factory=encoders.SentModels)


class Traffic:
    """Survives the client's sessions. Use it on the event loop.

    is_needed: whether the download of a message continues. show: sets the transfer in the status.
    """

    def __init__(
        self,
        node: int,
        settings: TrafficSettings,
        driver: core.Driver,
        *,
        is_needed: Callable[[str], bool],
        show: Callable[[events.Transfer | None], None],
    ) -> None:
        self._node, self._settings, self._driver = node, settings, driver
        self._is_needed, self._show = is_needed, show
        self._link_meter = bandwidth.LinkMeter()
        self._knows_differences = False
        self._limit = rates.Limit()
        self._timer: asyncio.TimerHandle | None = None
        self._is_shown = False

    def link_up(self, hello: pb.ClientHello) -> None:
        self._knows_differences = hello.knows_differences
        self._limit = announcement.read(hello)

    def link_lost(self) -> None:
        self._link_meter.down.clear()
        self._link_meter.up.clear()
        self._update_status()

    def encoders(
        self, message: codec.OutgoingMessage, held_digests: frozenset[bytes]
    ) -> Mapping[bytes, transfers.Encode]:
        return (
            self._settings.models.encoders(message, held_digests)
            if self._encodes(training.Direction.DOWNLOAD)
            else {}
        )

    def reply_encoding(self) -> pb.ReplyEncoding:
        return pb.ReplyEncoding(
            differences=self._encodes(training.Direction.UPLOAD), rounded=self._settings.is_rounded
        )

    def _encodes(self, direction: training.Direction) -> bool:
        if not self._knows_differences or self._settings.encoding is training.Encoding.PLAIN:
            return False
        return self._settings.encoding is training.Encoding.DIFFERENCES or self._link_meter.is_slow(direction)

    def sending(self, together: Sequence[pb.AggregatorFrame | frames.Chunk]) -> None:
        meter, now = self._link_meter.down, self._driver.clock.now()
        for frame in together:
            if isinstance(frame, frames.Chunk):
                meter.count(frame, now)
            elif frame.HasField("begin"):
                meter.begin(frame.begin, now)

    def downloaded(self, message_id: str, offset: int | None = None) -> None:
        """The client has this many bytes of a message, or all."""
        self._report(message_id, self._link_meter.down.advance(message_id, offset, self._driver.clock.now()))

    def receiving(self, frame: pb.TransferBegin | frames.Chunk) -> None:
        meter, now = self._link_meter.up, self._driver.clock.now()
        if isinstance(frame, frames.Chunk):
            meter.count(frame, now)
            self._report(
                outbox.answered_by(meter.latest_id) or "", meter.advance(meter.latest_id, frame.end, now)
            )
        else:
            self.downloaded(outbox.answered_by(frame.transfer_id) or "")
            meter.begin(frame, now)

    def reply_confirmed(self, transfer_id: str) -> None:
        """A client stops sending a reply that was refused by its header."""
        if self._link_meter.up.latest_id == transfer_id:
            self._link_meter.up.clear()

    def _report(self, message_id: str, transfer: events.Transfer | None) -> None:
        if transfer is None:
            return
        upload_seconds = rates.wire_seconds(transfer.total_bytes, self._limit.upload)
        download_seconds = rates.wire_seconds(transfer.total_bytes, self._limit.download)
        self._driver.on_transfer(self._node, message_id, transfer, upload_seconds, download_seconds)
        if transfer.is_complete:
            self._update_status()
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(STATUS_SECONDS, self._update_status)

    def _update_status(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        now = self._driver.clock.now()
        downloads = [
            state for key, state in self._link_meter.down.under_way(now).items() if self._is_needed(key)
        ]
        transfer = next(iter((*self._link_meter.up.under_way(now).values(), *downloads)), None)
        if transfer is not None or self._is_shown:
            self._show(transfer)
            self._driver.request_report()
        self._is_shown = transfer is not None
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(STATUS_SECONDS, self._update_status) if self._is_shown else None
