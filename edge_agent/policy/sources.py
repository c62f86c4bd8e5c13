"""The kinds of `spec.volume` of a dataset, with all that an edge must know of each. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from typing import Any

from federation.api import dataset


@dataclasses.dataclass(frozen=True)
class Source:
    """Where a dataset's files are.

    mark: names the place in the records of privacy budgets, so it must never change.
    pod_volume: the volume with which a pod mounts it; None if the agent first copies it into a claim.
    resource: kind and name of the object that must exist in the namespace; None if there is none.
    directory: its path on a machine; None if it is no directory there.
    why_not_mountable: the end of a sentence that begins with the dataset; empty if a pod can mount it.
    """

    mark: str
    pod_volume: Mapping[str, Any] | None = None
    resource: tuple[str, str] | None = None
    directory: str | None = None
    why_not_mountable: str = ""


def _claim(volume: dataset.PersistentVolumeClaimVolume) -> Source:
    name = volume.claim_name
    pod_volume = {"persistentVolumeClaim": {"claimName": name, "readOnly": True}}
    return Source(f"claim/{name}", pod_volume, resource=("PersistentVolumeClaim", name))


def _config_map(volume: dataset.ConfigMapVolume) -> Source:
    name = volume.name
    return Source(f"configMap/{name}", {"configMap": {"name": name}}, resource=("ConfigMap", name))


def _host_path(volume: dataset.HostPathVolume) -> Source:
    pod_volume = {"hostPath": {"path": volume.path, "type": "Directory"}}
    return Source(f"hostPath/{volume.path}", pod_volume, directory=volume.path)


def _csi(volume: dataset.CsiVolume) -> Source:
    mark = f"csi/{volume.driver}/{sorted(volume.attributes.items())}"
    if volume.volume_handle is not None:
        why = (
            "names a volumeHandle, and volumes that are made with a pod have none; make a PersistentVolume "
            "of the handle and name its PVC in spec.volume.persistentVolumeClaim"
        )
        return Source(mark, why_not_mountable=why)
    attributes = {"volumeAttributes": dict(volume.attributes)} if volume.attributes else {}
    return Source(mark, {"csi": {"driver": volume.driver, "readOnly": True, **attributes}})


def _bucket(volume: dataset.S3Volume) -> Source:
    return Source(volume.url)


KINDS: Mapping[str, Callable[[Any], Source]] = {
    "persistentVolumeClaim": _claim,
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


def _chosen(volume: dataset.Volume) -> tuple[str, object]:
    name, settings = next((name, settings) for name, settings in volume if settings is not None)
    return dataset.Volume.model_fields[name].alias or name, settings
