"""Keeps the text of the errors that an app returns at the edge, because such a text can quote a row.

`worker` does the same for the exceptions that an app raises. The client's own log always has the text.
"""

from __future__ import annotations

import re
from typing import Final

from flwr.app import ConfigRecord, Context, Error, Message, RecordDict

from edge_agent.client import shutdown
from federation.flower import messages as flower_messages
from federation.flower import older_clients
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

log = logs.get_logger(__name__)

_STATUSES_OF_FLOWER: Final = frozenset(
    {"", "OK", "Success"}
    | {
        f"Client does not implement `{name}`"
        for name in ("fit", "evaluate", "get_parameters", "get_properties")
    }
)

_NO_EVALUATION: Final = re.compile(
    r"<class 'ValueError'>:<'No evaluate function registered with name '\w+''>"
    r"|Client does not implement `evaluate`"
)
"""Flower has no type for an app without an evaluation, but only one sentence in each of its APIs."""


def classify(header: pb.MessageHeader) -> None:
    """Set the fields on which the aggregator acts, if the reply is an error.

    They follow from the text that leaves, so they reveal nothing about a text that stays.
    """
    if header.HasField("error"):
        header.error.lacks_evaluation = bool(_NO_EVALUATION.fullmatch(header.error.reason))


def withhold_returned(app: shutdown.App, substitute: str) -> shutdown.App:
    """Return the app, wrapped so that its error replies and the older API's statuses lose their text.

    Args:
        substitute: What the hub gets instead. If it is empty, the texts may leave.
    """
    if not substitute:
        return app

    def call(message: Message, context: Context) -> object:
        reply = app(message, context)
        if not isinstance(reply, Message):
            return reply
        if reply.has_error():
            if (reply.error.reason or "") in _STATUSES_OF_FLOWER:
                return reply
            log.error("client app returned an error", detail=reply.error.reason)
            return Message(
                Error(reply.error.code, f"the ClientApp returned an error {substitute}"), reply_to=message
            )
        statuses = _replace_statuses(reply.content, substitute) if reply.has_content() else {}
        return (
            flower_messages.with_content(reply, RecordDict({**reply.content, **statuses}))
            if statuses
            else reply
        )

    return call


def _replace_statuses(content: RecordDict, substitute: str) -> dict[str, ConfigRecord]:
    statuses = {}
    for name, record in content.config_records.items():
        if older_clients.is_status(name, record) and record["message"] not in _STATUSES_OF_FLOWER:
            log.info("client app returned a status", detail=record["message"])
            statuses[name] = ConfigRecord({"code": record["code"], "message": substitute})
    return statuses


def withhold_saved(reply: codec.OutgoingMessage, substitute: str) -> codec.OutgoingMessage:
    """Return a reply of an earlier process without the text of its error or status.

    The owner may have allowed such texts when the reply was saved.
    """
    if not substitute:
        return reply
    header = pb.MessageHeader()
    header.CopyFrom(reply.header)
    may_leave = substitute in header.error.reason or _NO_EVALUATION.fullmatch(header.error.reason)
    if header.HasField("error") and not may_leave:
        header.error.reason = f"the ClientApp failed before its client restarted {substitute}"
        classify(header)
    for record in header.records:
        for named in record.config.entries if record.name in older_clients.STATUS_RECORDS else ():
            if named.name == "message" and named.value.text not in _STATUSES_OF_FLOWER:
                named.value.text = substitute
    return reply if header == reply.header else codec.OutgoingMessage(header, reply.arrays)
