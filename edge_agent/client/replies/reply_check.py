"""Stops a reply that has more than the model, single numbers and the records that its app declares.

The check prevents accidents. It runs in the app's process, so only the gate's `release` stops an app that
wants to send more.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from flwr.app import Context, Error, Message, RecordDict

from edge_agent.client import shutdown, worker
from edge_agent.client.config import UndeclaredRecords
from edge_agent.client.replies import reply_contents
from federation.api import sentences
from federation.api.owner_rules import release
from federation.api.statuses import failures
from federation.apps import declared_records
from federation.flower import messages as flower_messages
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

log = logs.get_logger(__name__)


class ReplyCheck:
    """Checks the replies of one client.

    Args:
        action: What happens to undeclared records.
        declared: The names that the app lists.
        is_in_image: Whether the app is installed, so that it has no pyproject.toml.
    """

    def __init__(self, action: UndeclaredRecords, declared: Collection[str], *, is_in_image: bool) -> None:
        self._action, self._declared, self._is_in_image = action, frozenset(declared), is_in_image
        self._undeclared: set[str] = set()

    def around(self, app: shutdown.App) -> shutdown.App:
        """Return the app, wrapped so that its replies are checked."""
        if self._action is UndeclaredRecords.PASS:
            return app

        def call(message: Message, context: Context) -> object:
            expectation = reply_contents.Expectation(message)
            with declared_records.collect() as declared_in_call:
                reply = app(message, context)
            if not isinstance(reply, Message) or not reply.has_content():
                return reply
            extras = list(expectation.find_extras(reply.content, self._declared | declared_in_call))
            return self._act(message, reply, extras) if extras else reply

        return call

    def _act(self, message: Message, reply: Message, extras: Sequence[reply_contents.Extra]) -> object:
        names = {extra.record for extra in extras}
        is_new = not names <= self._undeclared
        self._undeclared |= names
        needed = sorted(self._declared | self._undeclared)
        step = declared_records.describe_declaration(needed, is_in_image=self._is_in_image)
        if is_new:
            log.warning(
                "reply has undeclared records",
                reason=LogReason.UNDECLARED_RECORDS,
                records=needed,
                detail=step,
            )
        if self._action is UndeclaredRecords.NOTE:
            return reply
        if self._action is UndeclaredRecords.OMIT:
            omitted = flower_messages.with_content(reply, _omit(reply.content, extras))
            return worker.Answer(omitted, notices=(release.Notice.UNDECLARED_OMITTED,))
        record = sentences.bounded(extras[0].record, 63)
        reason = (
            f'the ClientApp\'s reply stayed at the edge, because its undeclared record "{record}" has '
            f"{extras[0].kind}; if that is meant to leave, {step}"
        )
        return Message(Error(failures.UNDECLARED_RECORD_CODE, reason), reply_to=message)


def _omit(content: RecordDict, extras: Sequence[reply_contents.Extra]) -> RecordDict:
    """Return the content without these values. The single numbers in the same records remain."""
    omitted = {(extra.record, extra.key) for extra in extras}
    remaining = RecordDict()
    for name, record in content.items():
        values = {key: value for key, value in record.items() if (name, key) not in omitted}
        if values or not record:
            remaining[name] = type(record)(values)  # type: ignore[arg-type]  # they come from such a record
    return remaining
