"""When a batch's deadline ends, and what a cluster that missed it had transferred. Pure."""

from __future__ import annotations

import math

from coordinator.aggregator.rounds import events, records, sentences
from federation.api import gate_terms, training
from federation.api import sentences as words
from federation.wire.bandwidth import rates

_RESERVE = 1.1
"""Speeds vary, so a suggested deadline is this much longer than the estimate."""

LONGEST_WAKING_SECONDS = 3600.0
"""How much later a deadline can begin because a stopped client is starting or waiting for its GPU."""


def follow_client(node: records.NodeRecord, message: records.MessageRecord, now: float) -> None:
    """Let the deadline of an open message begin when the node's stopped client has started."""
    is_waking = node.is_stopped and not node.has_missed_start
    message.woken_at = math.inf if is_waking else min(message.woken_at, now)


def note(node: records.NodeRecord, progress: events.TransferAdvanced) -> None:
    """Record a transfer. A download also delays the node's messages that wait behind it."""
    transfer = progress.transfer
    reported_message = node.open.get(progress.message_id)
    if transfer.direction is training.Direction.DOWNLOAD:
        for message in node.open.values():
            # Bytes that are sent again do not count, or a client that keeps restarting would stall a round.
            is_news = transfer.done_bytes > message.downloaded_bytes
            if is_news if message is reported_message else not message.downloaded_bytes:
                message.downloaded_at = progress.at
        if reported_message is not None:
            reported_message.downloaded_bytes = max(reported_message.downloaded_bytes, transfer.done_bytes)
    if reported_message is not None:
        reported_message.progress = progress


def end_of(batch: records.BatchRecord) -> float:
    """Return the latest deadline of the open messages. A stalled download counts as ended."""
    start = max((_start(message) for message in batch.messages if message.is_open), default=batch.opened_at)
    longest = gate_terms.LONGEST_ROUND_SECONDS if batch.timeout_seconds is None else batch.timeout_seconds
    return min(start + (batch.deadline_seconds or 0), batch.opened_at + longest)


def _counts_download(batch: records.BatchRecord) -> bool:
    return batch.rules.deadline_from is not training.DeadlineFrom.DOWNLOAD_END


def _start(message: records.MessageRecord) -> float:
    batch = message.batch
    start = max(batch.opened_at, min(message.woken_at, batch.opened_at + LONGEST_WAKING_SECONDS))
    return start if _counts_download(batch) else max(start, message.downloaded_at)


def is_timeout(batch: records.BatchRecord, now: float) -> bool:
    """Whether the app's own limit has ended the batch, which no deadline in the manifest can extend."""
    return batch.timeout_seconds is not None and now >= batch.opened_at + batch.timeout_seconds


def why_missed(message: records.MessageRecord, now: float) -> str:
    """Return a clause with how much had arrived, the deadline that would have sufficed, and any restart."""
    why = _describe_delay(message, now)
    if message.exit_reason:
        return f"{why}; its client was restarted meanwhile ({message.exit_reason})"
    return why


def _estimate_upload_seconds(progress: events.TransferAdvanced) -> float:
    """Return how long an update of this download's size takes to upload; 0 if that is unknown."""
    measured_seconds = progress.transfer.total_bytes / progress.transfer.bytes_per_second
    if progress.download_seconds >= rates.REACHED_DOWNLOAD_SHARE * measured_seconds:
        # The owner's limit has set the download's speed, which therefore says nothing about the upload.
        return progress.upload_seconds
    return max(measured_seconds, progress.upload_seconds)


def _describe_delay(message: records.MessageRecord, now: float) -> str:
    batch, progress = message.batch, message.progress
    is_of_app = is_timeout(batch, now)
    limit_seconds = (batch.timeout_seconds if is_of_app else batch.deadline_seconds) or 0
    why = f"no reply within {sentences.seconds(limit_seconds)}"
    if message.woken_at == math.inf:
        return f"its stopped client did not start within {sentences.seconds(round(now - batch.opened_at))}"
    if progress is None:
        return why
    transfer, counts_download = progress.transfer, is_of_app or _counts_download(batch)
    is_upload = transfer.direction is training.Direction.UPLOAD
    spent_seconds = progress.at - (batch.opened_at if counts_download else _start(message))
    if transfer.is_complete:
        is_notable = not is_upload and spent_seconds >= max(2, limit_seconds / 10)
        return f"{why}, of which its download took {spent_seconds:.0f} s" if is_notable else why
    amount = f"{words.size(transfer.done_bytes)} of {words.size(transfer.total_bytes)}"
    why = f"{why}, it had {'uploaded' if is_upload else 'downloaded'} {amount}"
    if transfer.seconds_left is None:
        return why
    if progress.at + transfer.seconds_left < now or not (is_upload or counts_download):
        return f"{why}, and nothing in the last {now - progress.at:.0f} s"
    needed_seconds = spent_seconds + transfer.seconds_left
    if not is_upload:  # the advice is not below that of the SizeWarning
        needed_seconds = max(needed_seconds, rates.allow_seconds(0, progress.download_seconds))
    addition = "" if is_upload else " plus the app's time"
    if not is_upload and batch.kind is events.Kind.TRAIN:  # the update is as large as the model
        if upload_seconds := _estimate_upload_seconds(progress):
            needed_seconds += upload_seconds
        else:
            addition = " plus the time for the app and the upload"
    setting = "a timeout in the app" if is_of_app else "deadlineSeconds"
    return f"{why}; {setting} of {math.ceil(needed_seconds * _RESERVE)}{addition} would have sufficed"
