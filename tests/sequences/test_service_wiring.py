"""What the controller of model services passes to its parts."""

from tests.fakes import resources
from tests.sequences import nightly_federation, run_length
from tests.sequences.nightly_federation import Federation
from tests.sequences.serving import TEAM, TRAINING

federation = nightly_federation.federation
_only_errors_are_logged = run_length._only_errors_are_logged


def test_a_service_that_leaves_the_hub_loses_its_pods_there(federation: Federation) -> None:
    federation.begin()
    assert federation.run(federation.world.api.find("Deployment"))
    federation.change(hub=False)
    federation.wait(10)
    assert not federation.run(federation.world.api.find("Deployment"))


def test_the_record_of_a_deleted_service_protects_its_version_beside_another_record(
    federation: Federation,
) -> None:
    federation.begin(clusters=None)
    federation.run(federation.world.delete_service())
    federation.train(0.95, seconds=5)
    spec = {"model": {"training": TRAINING}, "clusters": {}, "rollout": {"metric": "auc", "mode": "Max"}}
    federation.run(federation.world.api.create(resources.resource("ModelService", "second", TEAM, spec)))
    federation.wait(10)
    assert federation.protected == {"1", "2"}


def test_edges_serve_with_the_hubs_client_image_if_the_training_names_none(federation: Federation) -> None:
    federation.world.client_image = "image"  # an edge's own is "client"
    federation.begin("basel")
    pod = federation.run(federation.world.edges["basel"].cluster.find("Pod"))
    assert pod["spec"]["containers"][0]["image"] == "image"
