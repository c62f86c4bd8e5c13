"""Shows an edge's data, or the server's, at the fixed path from which an app reads them.

    [tool.hanse]
    data-at = "data"

The path is within the app's own copy of its directory. Links lead from there to the data, which stay where
they are, and stay read-only if they were.
"""

from __future__ import annotations

import os
import pathlib
from collections.abc import Mapping
from typing import Any

from federation.apps import errors

SETTING = "data-at in [tool.hanse]"
NODE_CONFIG_KEY = "data"


def create(app: pathlib.Path, data_at: str, node_config: Mapping[str, Any]) -> list[pathlib.Path]:
    """Link `data_at` to the file or directory that the node config names as `data`. Return the links.

    If `data_at` has a suffix, as `data/train.csv` does, it leads to the file of that name in the directory.
    If the app has a directory there, that directory gets a link for each entry.

    Raises: InvalidProject, OSError.
    """
    if NODE_CONFIG_KEY not in node_config:
        raise errors.InvalidProject(
            f"the app reads its data at {data_at}, and the node config does not say where they are; add "
            f"`{NODE_CONFIG_KEY}: $(MOUNT_PATH)` to spec.nodeConfig of the EdgeDataset"
        )
    source, place = pathlib.Path(str(node_config[NODE_CONFIG_KEY])), app / data_at
    names_file = bool(pathlib.PurePath(data_at).suffix) and not _is_directory(place)
    if source.is_dir() and names_file:
        source /= place.name
    if not source.is_absolute() or not source.exists():
        raise errors.InvalidProject(
            f"the app reads its data at {data_at}, and the dataset has no {source.name}; correct {SETTING}, "
            f"or `{NODE_CONFIG_KEY}` in spec.nodeConfig of the EdgeDataset"
        )
    if source.is_file() and not names_file:
        place /= source.name
    return _link(source, place, app)


def _link(source: pathlib.Path, place: pathlib.Path, app: pathlib.Path) -> list[pathlib.Path]:
    if source.is_dir() and _is_directory(place):
        return [link for entry in source.iterdir() for link in _link(entry, place / entry.name, app)]
    if place.is_symlink():  # of an earlier start
        place.unlink()
    if os.path.lexists(place):
        # Otherwise the app would train on its own file, and say nothing.
        raise errors.InvalidProject(
            f"both the app and the dataset have {place.relative_to(app)}; remove it from the app, or "
            f"correct {SETTING}"
        )
    place.parent.mkdir(parents=True, exist_ok=True)
    place.symlink_to(source)
    return [place]


def _is_directory(path: pathlib.Path) -> bool:
    return path.is_dir() and not path.is_symlink()
