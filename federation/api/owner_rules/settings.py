"""The values that a setting of an app may have, in an owner's rule and in a training's statement."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc
from federation.api.owner_rules import dataset_privacy

_ANY = Change.ANY_TIME
_SettingName = Annotated[str, Field(min_length=1, max_length=253)]


class SettingChoice(ApiModel):
    """The texts that a setting may have."""

    name: Annotated[_SettingName, Doc("is the setting's key in the run config.", _ANY)]
    values: Annotated[
        tuple[Annotated[str, Field(max_length=4096)], ...],
        Field(min_length=1, max_length=64),
        meta.a_set("are the allowed strings.", _ANY),
    ]


class SettingRange(ApiModel):
    """The numbers that a setting may have."""

    CEL = (meta.any_of("minimum", "maximum"),)

    name: Annotated[_SettingName, Doc("is the setting's key in the run config.", _ANY)]
    minimum: Annotated[dataset_privacy.Bound | None, Doc("is the smallest allowed number.", _ANY)] = None
    maximum: Annotated[dataset_privacy.Bound | None, Doc("is the largest allowed number.", _ANY)] = None
