"""Gives a simulated client the user's own data files, so that its errors and logs name them.

An agent copies the files of a ConfigMap into a temporary directory. A path keeps leading to this copy only
if the app would find other files at the original place than on a cluster. `in_json` then corrects the
messages of the status.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from federation.api import manifests
from federation.api.dataset import MOUNT_PATH_TEXT, EdgeDataset

_FILE_IN_VOLUME = re.compile(rf"{re.escape(MOUNT_PATH_TEXT)}/([-.\w]+)")


def named_in(dataset: EdgeDataset, generated: Iterable[manifests.Loaded]) -> EdgeDataset:
    """Return the dataset with the paths of the files from which its ConfigMap was generated."""
    if dataset.spec.privacy is not None:  # each copy must read its own part
        return dataset
    volume = dataset.spec.volume.config_map
    for entry in generated:
        config_map = entry.resource
        assert isinstance(config_map, manifests.ConfigMap)
        is_mounted = volume and (config_map.name, config_map.namespace) == (volume.name, dataset.namespace)
        has_literals = len(config_map.data) + len(config_map.binary_data) > len(entry.originals)
        if is_mounted and not has_literals:
            node_config = {
                key: _original(value, entry.originals) if isinstance(value, str) else value
                for key, value in dataset.spec.node_config.items()
            }
            spec = dataset.spec.model_copy(update={"node_config": node_config})
            return dataset.model_copy(update={"spec": spec})
    return dataset


def in_json(text: str, state: Path, generated: Mapping[str, Iterable[manifests.Loaded]]) -> str:
    """Return JSON in which each copy below a run's state directory is replaced by its original.

    generated: the generated ConfigMaps by edge.
    """

    def original(match: re.Match[str]) -> str:
        name, entries = match["name"], generated.get(match["edge"], ())
        files = {entry.originals[name] for entry in entries if name in entry.originals}
        return _escaped(files.pop()) if len(files) == 1 else match[0]

    copy = r"/edges/(?P<edge>[-\w]+)/state/data/[-.\w]+/(?P<name>[-.\w]*\w)"
    return re.sub(re.escape(_escaped(state)) + copy, original, text)


def _escaped(path: Path) -> str:
    return json.dumps(str(path))[1:-1]


def _original(value: str, originals: Mapping[str, Path]) -> str:
    first = next(iter(originals.values()))
    directory = first.parent
    name = match[1] if (match := _FILE_IN_VOLUME.fullmatch(value)) else ""
    if list(originals) == [name] and Path(name).suffix == first.suffix:
        return str(first)
    if any(file != directory / key for key, file in originals.items()):
        return value  # the app may look for one file beside another
    if name:
        is_as_on_clusters = (name in originals) == (directory / name).exists()
    else:
        is_as_on_clusters = set(directory.iterdir()) == set(originals.values())
    return value.replace(MOUNT_PATH_TEXT, str(directory)) if is_as_on_clusters else value
