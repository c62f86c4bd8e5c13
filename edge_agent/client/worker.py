"""Calls the user's ClientApp for one message at a time.

A Flower ClientApp is a callable that takes a message and a context. This module calls it as Flower does: one
message after another, with the same context for the whole training. Whatever the app does, including an
exception or an exit, becomes exactly one reply.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from flwr.app import ConfigRecord, Context, Error, Message, RecordDict

from edge_agent.client import shutdown
from federation.api import error_codes
from federation.apps import owner_settings, tracebacks
from federation.flower import host, secret_seeds
from federation.telemetry import logs

log = logs.get_logger(__name__)

CHANGES: Final = "hanse.dev/context"
"""The record in the saved state that contains the app's changes to its configs."""

_CONFIGS: Final = ("node_config", "run_config")


@dataclass(frozen=True)
class Answer:
    """A reply. If the app failed, also its shortened traceback. notices: words of `release.Notice`."""

    reply: Message
    traceback_tail: tuple[str, ...] = ()
    notices: tuple[str, ...] = ()


class Worker:
    """Calls one ClientApp for the whole training."""

    def __init__(
        self, app: shutdown.App, context: Context, app_code: tracebacks.AppCode | None = None
    ) -> None:
        """Store the app and its first context. The context has the state that an earlier process saved."""
        self._app = app
        self._app_code = app_code or tracebacks.AppCode()
        self._initial_configs = {name: dict(getattr(context, name)) for name in _CONFIGS}
        self._run_id, self._node_id = context.run_id, context.node_id
        self.restore(context.state)

    @property
    def state(self) -> RecordDict:
        """What the app keeps from one message to the next, in the form that a restarted client can load."""
        if not self._changes:
            return self._state
        changes = ConfigRecord({"json": json.dumps(self._changes, sort_keys=True)})
        return RecordDict({**self._state, CHANGES: changes})

    def restore(self, state: RecordDict) -> None:
        """Continue from an earlier value of `state`. An empty one resets the app's state and its configs."""
        self._state = state
        self._changes: dict[str, Any] = (
            json.loads(str(state.pop(CHANGES)["json"])) if CHANGES in state else {}
        )

    def _build_context(self) -> Context:
        """Return the context for the next message. It is a new object, so that a restart makes no
        difference.
        """
        configs = {}
        for name, initial in self._initial_configs.items():
            changes = self._changes.get(name, _NO_CHANGES)
            remaining = {key: value for key, value in initial.items() if key not in changes["removed"]}
            configs[name] = {**remaining, **changes["set"]}
        return host.make_context(
            self._run_id, self._node_id, configs["node_config"], configs["run_config"], self._state
        )

    def _save_changes(self, context: Context) -> None:
        self._state = context.state
        changes_by_config = {
            name: _find_changes(name, self._initial_configs[name], getattr(context, name))
            for name in _CONFIGS
        }
        self._changes = {
            name: changes for name, changes in changes_by_config.items() if changes != _NO_CHANGES
        }
        for name in vars(context).keys() - vars(self._build_context()).keys():
            log.warning("attribute of the context is not kept for the next message", name=name)

    def answer(self, message: Message) -> Answer:
        """Return the app's reply to a message, or an error reply if there is none.

        Errors: an exception of the app becomes Flower's code 2 with its type, and with its text if that may
        leave. An app that calls `exit` or returns something that is not a reply to this message becomes code
        8 or 2. Only KeyboardInterrupt is raised.
        State: `context.state` and changes of the two configs are kept, also after an exception. Other
        attributes of the context are not, as in Flower.
        """
        context = self._build_context()
        try:
            with owner_settings.publish(self._initial_configs["node_config"]):
                return self._answer(message, context)
        finally:
            self._save_changes(context)

    def _answer(self, message: Message, context: Context) -> Answer:
        try:
            reply: object = self._app(message, context)
            secret_seeds.check()  # the app may have imported a library only now
        except SystemExit as exit_call:
            text = self._app_code.describe(exit_call)
            call = f"exit {text}" if text and text == self._app_code.substitute else f"exit({exit_call.code})"
            return self._report_failure(
                message, exit_call, error_codes.APP_CRASHED, f"the ClientApp called {call}"
            )
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # a user's app may raise anything
            return self._report_failure(message, error, error_codes.APP_RAISED, self._format_reason(error))
        if isinstance(reply, Answer):  # the failure of a rank, or a reply that lost undeclared records
            return reply
        if not isinstance(reply, Message):
            message_type = message.metadata.message_type
            reason = (
                f"the ClientApp returned {type(reply).__name__} to a {message_type} message, not a Message"
            )
            return Answer(_build_error_reply(message, error_codes.APP_RAISED, reason))
        answered = reply.metadata.reply_to_message_id
        if answered != message.metadata.message_id:
            reason = f"the ClientApp answered message {answered!r} instead of {message.metadata.message_id!r}"
            return Answer(_build_error_reply(message, error_codes.APP_RAISED, reason))
        return Answer(reply)

    def replace_unsendable(self, message: Message, error: Exception) -> Message:
        """Return an error reply in place of a reply that cannot be sent."""
        return _build_error_reply(message, error_codes.APP_RAISED, self._format_reason(error))

    def _format_reason(self, error: BaseException) -> str:
        """Use Flower's format, because apps and strategies read it."""
        return f"{type(error)}:<'{self._app_code.describe(error)}'>"

    def _report_failure(self, message: Message, error: BaseException, code: int, reason: str) -> Answer:
        shared_text = self._app_code.describe(error)
        whole_reason = reason.replace(shared_text, str(error)) if shared_text else reason
        log.error(
            "client app failed",
            message_type=message.metadata.message_type,
            reason=whole_reason,
            exc_info=True,
        )
        return Answer(_build_error_reply(message, code, reason), self._app_code.traceback(error))


_NO_CHANGES: Final[dict[str, Any]] = {"removed": [], "set": {}}


def _find_changes(config: str, initial: Mapping[str, Any], now: object) -> dict[str, Any]:
    """Return the changed values of a config. Values that a config cannot have are logged and dropped."""
    if not isinstance(now, Mapping):
        log.warning("value is not kept for the next message", config=config, type=type(now).__name__)
        return _NO_CHANGES
    changed = {key: value for key, value in now.items() if key not in initial or initial[key] is not value}
    for key in [key for key, value in changed.items() if not isinstance(value, bool | int | float | str)]:
        kind = type(changed.pop(key)).__name__
        log.warning(
            "value is not kept for the next message; use context.state", config=config, key=key, type=kind
        )
    return {
        "removed": sorted(initial.keys() - now.keys()),
        "set": {key: value for key, value in changed.items() if key not in initial or initial[key] != value},
    }


def _build_error_reply(message: Message, code: int, reason: str) -> Message:
    return Message(Error(code=code, reason=reason), reply_to=message)
