"""What the controller of model services passes to its parts."""

from coordinator.operator.model_services import accepted_records, reconciler
from tests.sequences import nightly_federation, run_length
from tests.sequences.nightly_federation import Federation
from tests.sequences.serving import TEAM

federation = nightly_federation.federation
_only_errors_are_logged = run_length._only_errors_are_logged


def test_a_service_that_leaves_the_hub_loses_its_pods_there(federation: Federation) -> None:
    federation.begin()
    assert federation.run(federation.world.api.find("Deployment"))
    federation.change(hub=False)
    federation.wait(10)
    assert not federation.run(federation.world.api.find("Deployment"))


def test_the_records_of_two_deleted_services_each_protect_their_version(federation: Federation) -> None:
    federation.begin(clusters=None)
    api = federation.world.api
    key = accepted_records.key_of(federation.run(api.find("ModelService")))
    record = federation.run(api.get(*key))
    metadata = {"name": f"{key.name}-2", "namespace": TEAM, "labels": record["metadata"]["labels"]}
    federation.run(api.create(record | {"metadata": metadata}))
    federation.train(0.95)

    federation.run(federation.world.delete_service())
    federation.skip(reconciler.RECORDS_SECONDS)

    assert federation.protected == {"1", "2"}


def test_edges_serve_with_the_hubs_client_image_if_the_training_names_none(federation: Federation) -> None:
    federation.world.client_image = "image"  # an edge's own is "client"
    federation.begin("basel")
    pod = federation.run(federation.world.edges["basel"].cluster.find("Pod"))
    assert pod["spec"]["containers"][0]["image"] == "image"
