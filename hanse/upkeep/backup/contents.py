"""Checks that an archive has all that an import reads. A gap must show before the coordinator is stopped."""

from __future__ import annotations

from typing import Annotated, Any, Literal

import pydantic

from federation.api import training
from federation.api.text import untrusted_text
from hanse.upkeep.backup import archives

_PLACE_CHARACTERS = 200


class _Part(pydantic.BaseModel, strict=True):
    """Fields that an import only copies are not listed. The API server checks them."""


class _Owner(_Part):
    kind: str
    uid: str


class _Metadata(_Part):
    name: str
    uid: str
    namespace: str = ""
    owners: list[_Owner] = pydantic.Field([], alias="ownerReferences")


class _NamespacedMetadata(_Metadata):
    namespace: str


class _Condition(_Part):
    type: str
    status: str


class _Status(_Part):
    conditions: list[_Condition] = []


class _Object(_Part):
    kind: Literal["Namespace", "Secret", "ConfigMap"]
    metadata: _Metadata


class _ClusterSpec(_Part):
    acceptance: str


class _Cluster(_Part):
    kind: Literal["EdgeCluster"]
    metadata: _Metadata
    spec: _ClusterSpec
    status: _Status = _Status()


class _Declared(_Part):
    kind: Literal["FederatedTraining", "ModelService"]
    metadata: _NamespacedMetadata
    spec: dict[str, Any]
    status: _Status = _Status()


class _KubernetesSettings(_Part):
    models_claim: str = ""


class _Settings(_Part):
    model_store: str = ""
    kubernetes: _KubernetesSettings | None = None


class _Authority(_Part):
    key: str = pydantic.Field(alias="tls.key")
    certificate: str = pydantic.Field(alias="tls.crt")


class _Content(_Part):
    settings: _Settings
    authority: _Authority
    objects: Annotated[
        list[Annotated[_Object | _Cluster | _Declared, pydantic.Field(discriminator="kind")]],
        pydantic.FailFast(),
    ]


def check(archive: archives.Archive) -> None:
    """Refuse an incomplete archive. Raises: Refused."""
    try:
        _Content.model_validate(dict(archive))
        for resource in archive.of_kind("FederatedTraining"):
            training.read_spec(resource["spec"])
    except pydantic.ValidationError as error:
        place = ".".join(map(str, error.errors()[0]["loc"]))
        cause = f"{untrusted_text.one_line(place, _PLACE_CHARACTERS)} is missing or invalid"
        raise archives.not_exported(cause) from None
    if len({resource["metadata"]["uid"] for resource in archive.objects}) < len(archive.objects):
        raise archives.not_exported("the uid of an object is repeated")
