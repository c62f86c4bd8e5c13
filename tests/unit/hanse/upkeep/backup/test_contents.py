"""An export with a gap is refused before the hub is changed."""

from typing import Any

import pytest

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.upkeep.backup import archives, importing
from tests.fuzz.targets import exports


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("authority", "tls.key"), None),
        (("settings", "kubernetes"), "a text"),
        (("objects", 0, "kind"), "ClusterRoleBinding"),
        (("objects", 1, "metadata", "uid"), None),
        (("objects", 1, "metadata", "uid"), "uid-zurich"),
        (("objects", 2, "spec", "acceptance"), None),
        (("objects", 3, "metadata", "namespace"), None),
        (("objects", 4, "spec", "dataset"), None),
        (("objects", 4, "status", "conditions"), [3]),
        (("objects", 5, "metadata", "ownerReferences"), [{}]),
    ],
)
async def test_the_plan_names_a_missing_or_invalid_field(path: tuple[Any, ...], value: object) -> None:
    parent = document = exports.archive()
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = value
    if value is None:
        del parent[path[-1]]
    hub: Any = exports.EmptyHub()
    with pytest.raises(Refused, match=r"is (missing or invalid|repeated); nothing was changed"):
        await importing.plan(
            Session().with_api(hub), archives.Archive(**document), "hanse-system", may_restart=True
        )
