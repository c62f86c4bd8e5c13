"""The kinds of `spec.volume` of a dataset, with all that an edge must know of each. Pure.

A folder is a kind of its own, because an older CRD prunes unknown fields: a plain `subPath` would turn into
the whole PVC after a rollback, whereas pruning a whole kind leaves the dataset invalid. The privacy budget
belongs to the PVC, so that changing the folder cannot reset it.
"""

from __future__ import annotations

import dataclasses
import posixpath
from collections.abc import Callable, Mapping
from typing import Any

from federation.api import dataset


@dataclasses.dataclass(frozen=True)
class Source:
    """Where a dataset's files are.

    mark: names the place in the records of privacy budgets, so it must never change.
    location: the volume, followed by the folders within it. It contains each location that it begins.
    pod_volume: the volume with which a pod mounts it; None if the agent first copies it into a claim.
    sub_path: the folder of that volume; empty for all of it.
    resource: kind and name of the object that must exist in the namespace; None if there is none.
    directory: its path on a machine; None if it is no directory there.
    why_not_mountable: the end of a sentence that begins with the dataset; empty if a pod can mount it.
    """

    mark: str
    location: tuple[str, ...]
    pod_volume: Mapping[str, Any] | None = None
    sub_path: str = ""
    resource: tuple[str, str] | None = None
    directory: str | None = None
    why_not_mountable: str = ""


def _claim(volume: dataset.PersistentVolumeClaimVolume | dataset.ClaimFolderVolume) -> Source:
    name = volume.claim_name
    pod_volume = {"persistentVolumeClaim": {"claimName": name, "readOnly": True}}
    return Source(f"claim/{name}", ("claim", name), pod_volume, resource=("PersistentVolumeClaim", name))


def _claim_folder(volume: dataset.ClaimFolderVolume) -> Source:
    """The folder has the mark of the whole claim, so that another folder never resets a budget."""
    claim = _claim(volume)
    location = (*claim.location, *_split(volume.sub_path))
    return dataclasses.replace(claim, location=location, sub_path=volume.sub_path)


def _config_map(volume: dataset.ConfigMapVolume) -> Source:
    name = volume.name
    return Source(
        f"configMap/{name}", ("configMap", name), {"configMap": {"name": name}}, resource=("ConfigMap", name)
    )


def _host_path(volume: dataset.HostPathVolume) -> Source:
    pod_volume = {"hostPath": {"path": volume.path, "type": "Directory"}}
    location = ("hostPath", *_split(posixpath.normpath(volume.path)))
    return Source(f"hostPath/{volume.path}", location, pod_volume, directory=volume.path)


def _csi(volume: dataset.CsiVolume) -> Source:
    mark = f"csi/{volume.driver}/{sorted(volume.attributes.items())}"
    if volume.volume_handle is not None:
        why = (
            "names a volumeHandle, and volumes that are made with a pod have none; make a PersistentVolume "
            "of the handle and name its PVC in spec.volume.persistentVolumeClaim"
        )
        return Source(mark, (mark, volume.volume_handle), why_not_mountable=why)
    attributes = {"volumeAttributes": dict(volume.attributes)} if volume.attributes else {}
    return Source(mark, (mark,), {"csi": {"driver": volume.driver, "readOnly": True, **attributes}})


def _bucket(volume: dataset.S3Volume) -> Source:
    return Source(volume.url, ((volume.endpoint or "").rstrip("/"), *_split(volume.url)))


def _split(path: str) -> list[str]:
    return [name for name in path.split("/") if name]


KINDS: Mapping[str, Callable[[Any], Source]] = {
    "persistentVolumeClaim": _claim,
    "persistentVolumeClaimFolder": _claim_folder,
    "configMap": _config_map,
    "hostPath": _host_path,
    "csi": _csi,
    "s3": _bucket,
}
"""By the field of `spec.volume`."""


def kind_of(volume: dataset.Volume) -> str:
    """Return the field that is set, as a manifest spells it."""
    return _chosen(volume)[0]


def describe(volume: dataset.Volume) -> Source:
    kind, settings = _chosen(volume)
    return KINDS[kind](settings)


def describe_results(results: dataset.Results | None) -> Source | None:
    """Return where a dataset's results are; None if it keeps none."""
    if results is not None and results.persistent_volume_claim is not None:
        return _claim(results.persistent_volume_claim)
    if results is not None and results.host_path is not None:
        return _host_path(results.host_path)
    return None


def _chosen(volume: dataset.Volume) -> tuple[str, object]:
    name, settings = next((name, settings) for name, settings in volume if settings is not None)
    return dataset.Volume.model_fields[name].alias or name, settings
