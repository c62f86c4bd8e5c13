"""Converts EdgeDataset resources to offers: what the hub may know about a dataset, and where its files are.

Only the declared metadata is sent to the hub, never the data. Processes can use host paths and ConfigMaps.
`agent/owner_objects` builds the offers for pods.
"""

from __future__ import annotations

import dataclasses
import hashlib
import itertools
import json
import pathlib
import shutil
import tempfile
from collections.abc import Iterable, Mapping, Sequence

from edge_agent.parts import person_lines
from edge_agent.policy import overlaps, private_data, sources
from edge_agent.policy.privacy import budget
from federation.api import dataset as api
from federation.api import manifests, meta, sentences
from federation.api.owner_rules import dataset_privacy
from federation.apps import owner_settings
from federation.runtime import interface

Scalar = bool | int | float | str

_MOST_COUNTED_FILES = 200


@dataclasses.dataclass(frozen=True, slots=True)
class Offer:
    """One dataset as offered. Either `directory`, `files` or `mount` has the place of its files, or
    `unavailable` the reason why they cannot be used.

    examples, schema_digest: as the owner declares them; None if not declared.
    directory: a directory, used in place.
    files: the content of a ConfigMap, by file name.
    mount: the mount for a pod.
    unavailable: a sentence for users that ends with the next step; None if the data is available.
    pending: the data is being fetched, and trainings wait for it.
    results, results_mount: where results stay at the edge, for a process and for a pod; None: nowhere.
    protection: set if the dataset is private.
    mounted_bytes: the size of the data behind `mount`, if the agent knows it. Only the owner learns it.
    reload: the owner's latest step that makes clients read the data again; empty if there was none.
    content: changes with the data behind `directory` or `mount`, as far as the agent sees them.
    checksum: equal only for equal bytes, whatever their times; empty if the agent has none.
    folder: the folder of a PVC that the owner has chosen; empty for other volumes.
    warnings: sentences about other datasets with the same files. Only the owner may read them.
    """

    name: str
    examples: int | None = None
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    node_config: Mapping[str, Scalar] = dataclasses.field(default_factory=dict)
    directory: pathlib.Path | None = None
    files: Mapping[str, bytes] | None = None
    mount: interface.Mount | None = None
    unavailable: str | None = None
    pending: bool = False
    results: pathlib.Path | None = None
    results_mount: interface.Mount | None = None
    schema_digest: str | None = None
    protection: budget.Protection | None = None
    mounted_bytes: int | None = None
    reload: str = ""
    content: str = ""
    checksum: str = ""
    folder: str = ""
    warnings: tuple[str, ...] = ()


def read(
    datasets: Iterable[api.EdgeDataset], config_maps: Sequence[manifests.ConfigMap]
) -> tuple[Offer, ...]:
    """Return the offers, by name. If two datasets have one name, the first by object name is used."""
    offers: dict[str, Offer] = {}
    ordered = sorted(datasets, key=lambda dataset: (dataset.namespace or "", dataset.name))
    for dataset in ordered:
        warnings = warn_of_overlaps(dataset, ordered)
        offers.setdefault(
            dataset.spec.name, dataclasses.replace(_offer(dataset, config_maps), warnings=warnings)
        )
    return tuple(offers[name] for name in sorted(offers))


def warn_of_overlaps(dataset: api.EdgeDataset, peers: Iterable[api.EdgeDataset]) -> tuple[str, ...]:
    return tuple(overlap.warning for overlap in overlaps.find(dataset.spec, (peer.spec for peer in peers)))


def declared(spec: api.EdgeDatasetSpec) -> Offer:
    """Return the offer of a dataset without its volume."""
    for_app = {key: value for key, value in spec.node_config.items() if not _is_reserved(key)}
    return Offer(
        name=spec.name,
        examples=spec.declare.examples,
        schema_digest=spec.declare.schema_digest,
        labels={key: value for key, value in spec.labels.items() if meta.is_label(key, value)},
        node_config=for_app | _list_protections(spec),
        protection=private_data.read_protection(spec),
    )


def _is_reserved(key: str) -> bool:
    return key.startswith(owner_settings.RESERVED_PREFIX)


def _list_protections(spec: api.EdgeDatasetSpec) -> dict[str, Scalar]:
    """Return the owner's typed fields under the keys that the check of disclosure reads."""
    disclosure = spec.disclosure or api.Disclosure()
    protections = {
        owner_settings.COLUMNS: None if spec.columns is None else json.dumps(spec.columns.manifest()),
        owner_settings.MINIMUM_PERSONS: disclosure.minimum_persons,
        owner_settings.PERSONS_PER_TERM: disclosure.persons_per_term,
    }
    return {key: value for key, value in protections.items() if value is not None}


def adapt_to_training(offer: Offer, terms: budget.PrivateTraining | None, *, demands_masks: bool) -> Offer:
    """Return the offer as one training gets it. The node config tells a trainer what the gate expects.

    demands_masks: the owner does, among known members. Masks that only the hub asks for prove nothing.
    """
    if demands_masks:
        offer = dataclasses.replace(offer, node_config={**offer.node_config, owner_settings.MASKED: True})
    if terms is not None:
        offer = dataclasses.replace(offer, node_config={**offer.node_config, owner_settings.PRIVATE: True})
    if terms is None or not terms.has_trainer:
        return offer
    ranges = {metric.name: [float(metric.minimum), float(metric.maximum)] for metric in terms.privacy.metrics}
    for_trainer: dict[str, Scalar] = {
        dataset_privacy.TRAINER_PERSONS: f"{api.MOUNT_PATH_TEXT}/{person_lines.FILE}",
        dataset_privacy.TRAINER_STEPS: dataset_privacy.GRID_STEPS,
        dataset_privacy.TRAINER_METRICS: json.dumps(ranges),
    }
    return dataclasses.replace(offer, protection=terms, node_config={**offer.node_config, **for_trainer})


def size_of(offer: Offer) -> int | None:
    """Return the bytes of a dataset; None if the agent cannot see them, or would need long to count."""
    if offer.files is not None:
        return sum(map(len, offer.files.values()))
    if offer.directory is None:
        return offer.mounted_bytes
    try:
        paths = list(itertools.islice(offer.directory.rglob("*"), _MOST_COUNTED_FILES + 1))
        return (
            None
            if len(paths) > _MOST_COUNTED_FILES
            else sum(path.stat().st_size for path in paths if path.is_file())
        )
    except OSError:
        return None


def list_ignored(spec: api.EdgeDatasetSpec) -> list[str]:
    """Return a sentence about each part of a dataset that has no effect."""
    ignored = []
    if reserved := [key[:63] for key in spec.node_config if _is_reserved(key)]:
        ignored.append(
            f"nodeConfig cannot set {sentences.listed(reserved)}, so the agent ignores that: protections "
            "come only from spec.columns, spec.disclosure, spec.privacy and the rule"
        )
    for key, value in _list_protections(spec).items():
        if not _is_reserved(key) and spec.node_config.get(key, value) != value:
            ignored.append(f"spec.disclosure overrides {key} of nodeConfig")
    if about_unit := private_data.warn_of_row_unit(spec):
        ignored.append(about_unit)
    if about_labels := labels_left_out(spec):
        ignored.append(about_labels)
    return ignored


def labels_left_out(spec: api.EdgeDatasetSpec) -> str:
    """Return a sentence about invalid labels, which the hub does not receive; empty if all are valid."""
    first = next((key for key, value in spec.labels.items() if not meta.is_label(key, value)), None)
    if first is None:
        return ""
    return f"the hub is not told the label {first[:63]!r}: want a key such as region or example.org/region"


def place(offer: Offer, directory: pathlib.Path) -> pathlib.Path:
    """Return the directory with the data. A ConfigMap's files are written below `directory`, with mode 0400
    in a directory with mode 0500.

    Raises: DatasetUnavailable, with a sentence for users.
    """
    if offer.directory is not None:
        if not offer.directory.is_dir():
            raise DatasetUnavailable(
                f"dataset {offer.name} is stored at {offer.directory}, which does not exist; "
                "ask its owner to correct spec.volume.hostPath"
            )
        return offer.directory
    if offer.files is None:
        raise DatasetUnavailable(offer.unavailable or f"dataset {offer.name} has no volume")
    target = directory / f"{offer.name}-{digest_files(offer.files)}"
    if not _has_files(target, offer.files):
        if target.is_dir():  # a power failure has damaged it
            target.chmod(0o700)
            shutil.rmtree(target)
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        fresh = pathlib.Path(tempfile.mkdtemp(prefix=".new-", dir=directory))
        for name, content in offer.files.items():
            (fresh / name).write_bytes(content)
            (fresh / name).chmod(0o400)
        fresh.rename(target)
        target.chmod(0o500)
    return target


def _has_files(directory: pathlib.Path, files: Mapping[str, bytes]) -> bool:
    """The copy is disposable, because it is compared with the ConfigMap before each client starts."""
    try:
        return directory.is_dir() and all((directory / name).read_bytes() == files[name] for name in files)
    except FileNotFoundError:
        return False


def node_config(offer: Offer, location: pathlib.Path) -> dict[str, Scalar]:
    """Return the node config for the ClientApp, with $(MOUNT_PATH) replaced by the directory with
    the data.
    """
    return {
        key: value.replace(api.MOUNT_PATH_TEXT, str(location)) if isinstance(value, str) else value
        for key, value in offer.node_config.items()
    }


def named_files(offer: Offer) -> tuple[str, ...]:
    """Return the paths within the volume that the node config names."""
    paths = [pathlib.PurePosixPath(str(value)) for value in offer.node_config.values()]
    roots = [api.MOUNT_PATH_TEXT, *([] if offer.mount is None else [str(offer.mount.path)])]
    return tuple(str(path.relative_to(root)) for path in paths for root in roots if path.is_relative_to(root))


class DatasetUnavailable(Exception):
    """The dataset is declared, but its data is not available. The text is a sentence for users."""


def _offer(dataset: api.EdgeDataset, config_maps: Sequence[manifests.ConfigMap]) -> Offer:
    spec = dataset.spec
    offer = dataclasses.replace(declared(spec), reload=api.read_reload(dataset))
    if spec.results is not None and spec.results.host_path is not None:
        offer = dataclasses.replace(offer, results=pathlib.Path(spec.results.host_path.path))
    if (directory := sources.describe(spec.volume).directory) is not None:
        return dataclasses.replace(offer, directory=pathlib.Path(directory))
    if spec.volume.config_map is None:
        kind = sources.kind_of(spec.volume)
        return dataclasses.replace(
            offer,
            unavailable=f"dataset {spec.name} is in a volume of kind {kind}, which needs Kubernetes; "
            "use hostPath or configMap on a machine and in simulations",
        )
    config_map_name = spec.volume.config_map.name
    for config_map in config_maps:
        if (config_map.name, config_map.namespace) == (config_map_name, dataset.namespace):
            files = {
                key: config_map.content(key) or b"" for key in (*config_map.data, *config_map.binary_data)
            }
            return dataclasses.replace(offer, files=files)
    return dataclasses.replace(
        offer,
        unavailable=f"dataset {spec.name} is stored in ConfigMap {config_map_name}, which does not exist in "
        f"namespace {dataset.namespace}; ask its owner to add it",
    )


def digest_files(files: Mapping[str, bytes]) -> str:
    total = hashlib.sha256()
    for name, content in sorted(files.items()):
        total.update(hashlib.sha256(name.encode()).digest() + hashlib.sha256(content).digest())
    return total.hexdigest()[:16]
