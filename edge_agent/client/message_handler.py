"""Answers messages: calls the app once for each message, and saves the reply before it is sent.

The client may be killed between any two steps. This module decides which message the app must process again,
and which saved reply is sent instead. `saved_state` saves replies, and `link` sends them.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterable

from flwr.app import Message, RecordDict

from edge_agent.client import worker
from edge_agent.client.replies import error_texts, rounding
from edge_agent.client.state import saved_generators, saved_state
from federation.flower import messages as flower_messages
from federation.system import failpoints
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from federation.wire.streams import outbox

log = logs.get_logger(__name__)

SAVE_RETRY_SECONDS = 2.0

REMEMBERED_WITHDRAWN = 1000
"""How many withdrawn messages are remembered. The oldest are forgotten, as they may never arrive."""


class Inbox:
    """The messages that wait for the app. One thread puts and withdraws them, and another one pops them.

    A withdrawn one is dropped at once. Otherwise a slow client would hold one model for each round.
    """

    def __init__(self) -> None:
        self.withdrawn: dict[str, None] = {}
        """The ids of the messages whose replies are no longer needed, oldest first."""
        self._messages: dict[str, Message] = {}

    def put(self, message: Message) -> str:
        """Hold a message, and return its id."""
        message_id: str = message.metadata.message_id
        if message_id not in self.withdrawn:
            self._messages[message_id] = message
        return message_id

    def withdraw(self, message_id: str) -> None:
        self.withdrawn[message_id] = None
        if len(self.withdrawn) > REMEMBERED_WITHDRAWN:
            del self.withdrawn[next(iter(self.withdrawn))]
        self._messages.pop(message_id, None)

    def pop(self, message_id: str) -> Message | None:
        """Return a message that was put here; None if it was withdrawn."""
        message = self._messages.pop(message_id, None)
        if message is None:
            log.info("message skipped, its reply is no longer needed", message_id=message_id)
        return message


class MessageHandler:
    """Answers one message after another, on one thread."""

    def __init__(
        self,
        app: worker.Worker,
        saved: saved_state.SavedState | None,
        *,
        send: Callable[[codec.OutgoingMessage], None],
        send_log: Callable[[Iterable[str]], None],
        generators: saved_generators.SavedGenerators | None = None,
        adds_noise: Callable[[], bool],
        encoding: Callable[[], pb.ReplyEncoding] = pb.ReplyEncoding,
        data_revision: int = 0,
        sync_files: Callable[[], bool] = lambda: False,
        error_substitute: str = "",
        report_storage: Callable[[bool], None] = lambda _: None,
        has_ended: threading.Event | None = None,
    ) -> None:
        """Send the replies that an earlier process has saved.

        saved: an open SavedState, or None to save nothing.
        send: sends a reply until the aggregator confirms it.
        send_log: sends lines of the log.
        generators: the app's, opened; None to save none.
        adds_noise: whether replies may contain privacy noise.
        encoding: how the aggregator wants replies.
        data_revision: of the data that this process has opened.
        sync_files: see `SavedState.save_answer`.
        error_substitute: see `ClientConfig.error_substitute`.
        report_storage: is told whether a reply waits for room on the disk.
        has_ended: ends that wait.
        """
        self._report_storage, self._has_ended = report_storage, has_ended or threading.Event()
        self._data_revision, self._sync_files = data_revision, sync_files
        self._encoding, self._generators = encoding, generators
        self._app, self._saved_state, self._send, self._send_log = app, saved, send, send_log
        self._adds_noise = adds_noise
        for reply in saved.list_earlier_replies() if saved is not None else ():
            log.info("kept reply is offered", transfer_id=reply.header.message_id)
            send(error_texts.withhold_saved(reply, error_substitute))

    def take(self, message: Message) -> None:
        """Answer a message. If an earlier process has answered it, the app is not called again.

        Raises: as `SavedState.save_answer`.
        """
        message_id = message.metadata.message_id
        if self._saved_state is not None:
            if self._saved_state.was_answered(message_id):
                log.info("message was answered before", message_id=message_id)
                return  # its reply is already queued, or the aggregator has it
            if not self._saved_state.continues(message_id):
                log.warning("the training restarted, and the app's state is reset", message_id=message_id)
                self._app.restore(RecordDict())
            elif (earlier_state := self._saved_state.read_state_before_failure(message_id)) is not None:
                self._app.restore(earlier_state)
        if (number := flower_messages.round_of(message)) is not None:
            logs.bind(round=number)
        log.debug("app is asked", message_id=message_id)
        failpoints.reach("client.message-taken")
        encoding = self._encoding()
        is_rounded = encoding.rounded and message.metadata.message_type.partition(".")[0] == "train"
        # Taken before the app runs, because apps change the arrays of their message.
        request = flower_messages.to_wire(message) if encoding.differences or is_rounded else None
        unsaved = contextlib.nullcontext(saved_generators.Attempt())
        with self._generators.answering(message) if self._generators else unsaved as attempt:
            began = time.monotonic()
            answer = self._app.answer(message)
            took_seconds, attempt.has_failed = time.monotonic() - began, answer.reply.has_error()
        failpoints.reach("client.app-answered")
        if answer.traceback_tail:
            self._send_log(answer.traceback_tail)
        reply_id = outbox.reply_id(message_id)
        try:
            reply = flower_messages.to_wire(answer.reply, reply_id)
        except flower_messages.MessageNotRepresentable as error:
            log.error("reply cannot be sent", detail=str(error))
            reply = flower_messages.to_wire(self._app.replace_unsendable(message, error), reply_id)
        if request is not None and is_rounded:
            reply = rounding.rounded(reply, request)
        error_texts.classify(reply.header)
        reply.header.data_revision = self._data_revision
        reply.header.notices.extend(answer.notices)
        reply.request = request
        reply.header.working_seconds = took_seconds
        if attempt.mark is not None:
            reply.header.state_marks.append(attempt.mark)
        if self._saved_state is None:
            self._send(reply)
            return
        is_waiting = False

        def wait_for_room() -> bool:
            nonlocal is_waiting
            if not is_waiting:
                log.error("reply waits until the app's state can be saved", message_id=message_id)
                self._report_storage(True)
            is_waiting = True
            if self._has_ended.wait(SAVE_RETRY_SECONDS):
                return False
            if self._generators is not None:
                self._generators.save_again()
            return True

        def send() -> None:
            if is_waiting:
                self._report_storage(False)
            self._send(reply)

        self._saved_state.save_answer(
            message_id,
            self._app.state,
            reply,
            send,
            took_seconds=took_seconds,
            has_noise=self._adds_noise(),
            sync_files=self._sync_files,
            wait_for_room=wait_for_room,
        )
