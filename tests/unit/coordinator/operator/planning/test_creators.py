"""Which creator the hub tells the edges."""

import pytest
import scene

from coordinator.operator.planning import desired, run_identity, snapshot


@pytest.mark.parametrize(("pinned", "creator"), [({"digest": scene.APP.digest}, "ada"), ({}, "")])
def test_an_app_that_others_can_replace_has_no_creator(pinned: dict[str, str], creator: str) -> None:
    metadata = {"name": "a", "uid": "1", "annotations": {"hanse.dev/creator": "ada"}}
    spec = {"app": {"source": {"configMap": {"name": "app"}}, **pinned}, "dataset": "tides"}
    training = snapshot.read_training(run_identity.read_run({"metadata": metadata, "spec": spec}), scene.APP)
    assert desired.build_assignment(training).creator == creator
