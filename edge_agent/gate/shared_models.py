"""Keeps the newest model that the hub has shared in each project, and hands it to the edge's owner.

    python -m edge_agent.gate.shared_models CONFIG list | read PROJECT | delete PROJECT

`read` prints the message that brought the model, in the format of `message_files`. The others print one JSON
object, which has by project what the gate knows of a model's card. The gate stores the hub's message and no
file of the app, so the app cannot hide rows in what the owner takes out of the edge.

    STATE/shared-models/NAMESPACE.NAME/message  card.json
"""

from __future__ import annotations

import errno
import json
import pathlib
import shutil
import sys
import threading
from collections.abc import Mapping

from edge_agent.gate import config as configs
from edge_agent.gate import routes
from edge_agent.gate.filters import replies
from federation.system import durable, version

_DIRECTORY, _MESSAGE, _CARD = "shared-models", "message", "card.json"
_storing = threading.Lock()


def _locate(state_directory: pathlib.Path, project: str) -> pathlib.Path:
    """A namespace has no dot."""
    return state_directory / _DIRECTORY / project.replace("/", ".")


def store(
    state_directory: pathlib.Path,
    cluster: str,
    route: routes.Route,
    message: pathlib.Path,
    metrics: Mapping[str, float],
) -> None:
    """Replace the project's model by that of an evaluated message. Raises: replies.Stopped, OSError."""
    assert route.sharing is not None
    model, place = route.sharing.model, _locate(state_directory, route.sharing.project)
    card = {
        "training": f"{route.namespace}/{model.training}",
        "round": model.round,
        "app_digest": route.app_digest,
        "dataset": route.dataset,
        "examples": {cluster: route.examples or 0},
        "metrics": [{"round": model.round, "phase": "Evaluate", "values": dict(metrics)}],
        "hanse_version": version.version(),
        "configuration": {"runConfig": json.loads(route.sharing.run_config or "{}")},
    }
    with _storing:
        durable.make_directory(place.parent, mode=0o700)
        try:
            with durable.replacing(place) as fresh:
                fresh.mkdir()
                shutil.copyfile(message, fresh / _MESSAGE)
                (fresh / _CARD).write_text(json.dumps(card))
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            raise replies.Stopped(
                "the gate's volume has no room for the shared model; enlarge it, or delete another model"
            ) from error


def check_size(route: routes.Route, message: pathlib.Path) -> None:
    """Raise replies.Refused if the model in a message is larger than the owner has approved."""
    assert route.sharing is not None
    if (size := message.stat().st_size) > (approved := route.sharing.model.maximum_bytes):
        raise replies.Refused(
            f"the shared model has {size:,} bytes, and the owner has approved {approved:,}; share it with "
            "`hanse models evaluate --share`"
        )


def list_cards(state_directory: pathlib.Path) -> dict[str, object]:
    projects = [name.replace(".", "/", 1) for name in durable.list_names(state_directory / _DIRECTORY)]
    cards = {project: durable.locate(_locate(state_directory, project)) / _CARD for project in projects}
    return {project: json.loads(card.read_bytes()) for project, card in cards.items() if card.exists()}


def _main(settings: pathlib.Path, command: str, project: str = "") -> None:
    state_directory = configs.GateConfig.model_validate_json(settings.read_bytes()).state_directory
    if command == "list" or project not in list_cards(state_directory):
        json.dump({"cards": list_cards(state_directory)}, sys.stdout)
    elif command == "read":
        with (durable.locate(_locate(state_directory, project)) / _MESSAGE).open("rb") as message:
            shutil.copyfileobj(message, sys.stdout.buffer)
    else:
        durable.remove(_locate(state_directory, project))
        json.dump({"cards": list_cards(state_directory)}, sys.stdout)


if __name__ == "__main__":
    _main(pathlib.Path(sys.argv[1]), *sys.argv[2:])
