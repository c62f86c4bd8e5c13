"""Runs the evaluation of an app whose edges serve their own state; see `federation.models.personal_state`.

Each evaluation gets a context of its own, so neither an earlier message nor another version leaves a trace.
"""

from __future__ import annotations

import copy
import pathlib

from flwr.app import Array, ArrayRecord, Context, Message, RecordDict

from edge_agent.client import config as client_config
from edge_agent.client import shutdown
from federation.apps import bundle, errors
from federation.apps import config as app_config
from federation.models import personal_state
from federation.system import durable

_OF_HANSE = "hanse.dev/"


class UnusableState(errors.ShareableError):
    """What the app has left in `context.state` cannot be served. The text has the next step."""


def is_declared(config: client_config.ClientConfig) -> bool:
    if config.app_bundle is not None:
        return bundle.has_personal_state(bundle.read_file(config.app_bundle, config.app_digest))
    return config.app_directory is not None and bool(app_config.load(config.app_directory).has_personal_state)


def evaluate(
    app: shutdown.App, message: Message, context: Context, state: personal_state.Records
) -> tuple[object, personal_state.Records]:
    """Call the app with a copy of a state. Return its reply, and the state that it has left.

    Raises: UnusableState, and whatever the app raises.
    """
    separate = copy.copy(context)
    separate.state = RecordDict(
        {
            record: ArrayRecord({name: Array(array) for name, array in arrays.items()})
            for record, arrays in state.items()
        }
    )
    separate.state.update({name: item for name, item in context.state.items() if _is_of_hanse(name, item)})
    reply = app(message, separate)
    records = {}
    for name, record in separate.state.items():
        if _is_of_hanse(name, record):
            context.state[name] = record
            continue
        if not isinstance(record, ArrayRecord):
            raise UnusableState(
                f"context.state[{name!r}] is a {type(record).__name__}, and only arrays are served; store it "
                "as an ArrayRecord"
            )
        try:
            records[name] = {key: array.numpy() for key, array in record.items()}
            personal_state.encode(personal_state.State({name: records[name]}, "", ""))
        except (TypeError, ValueError) as error:
            raise UnusableState(f"context.state[{name!r}] cannot be served: {error}") from error
    return reply, records


def _is_of_hanse(name: str, record: object) -> bool:
    """Whether Hanse keeps a record for a restart of this client, as it does for scripts and for ranks."""
    is_of_rank = name.startswith(personal_state.OF_RANKS) and isinstance(record, ArrayRecord)
    return name.startswith(_OF_HANSE) and not is_of_rank


def keeping_in(directory: pathlib.Path, app: shutdown.App) -> shutdown.App:
    """Return the app of a simulated edge, wrapped so that its state is written to a directory.

    The simulation then ties the file to its model, whose digest the client does not know.
    """

    def call(message: Message, context: Context) -> object:
        reply, records = evaluate(app, message, context, {})
        if isinstance(reply, Message) and reply.has_content():
            directory.mkdir(parents=True, exist_ok=True)
            content = personal_state.encode(personal_state.State(records, "", ""))
            durable.replace(directory / personal_state.FILE, content)
        return reply

    return call
