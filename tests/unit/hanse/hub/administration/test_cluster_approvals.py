"""An operator who approves an expelled cluster learns what that does to its old certificate."""

import types
from typing import Any

import pytest

from coordinator.operator.kube import memory
from federation.api.cluster import Acceptance
from hanse.hub.administration import clusters
from tests.fakes import resources


@pytest.mark.parametrize(("before", "is_warned"), [("Expelled", True), ("Pending", False)])
async def test_an_approval_before_a_new_join_warns_of_the_old_certificate(
    before: str, is_warned: bool
) -> None:
    api, notes = (
        memory.MemoryStore([resources.resource("EdgeCluster", "zurich", "", {"acceptance": before})]),
        [],
    )
    session: Any = types.SimpleNamespace(api=api, note=notes.append)
    await clusters.set_acceptance(session, "zurich", Acceptance.ACCEPTED)
    assert (await api.get("EdgeCluster", "zurich"))["spec"]["acceptance"] == "Accepted"
    assert any("valid again" in note for note in notes) == is_warned
