"""What an API server does, and its twin in memory does not: it validates, and it knows who owns a field."""

from __future__ import annotations

import itertools

import pytest

from federation.api import meta
from federation.kube import client, errors, object_watch, stores
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import offered
from tests.fakes import controlplane, resources
from tests.unit.federation.api import bad_trainings

pytestmark = pytest.mark.controlplane
_numbers = itertools.count(1)


@pytest.fixture
async def namespace(api: client.Client) -> str:
    name = f"store-{next(_numbers)}"
    await api.create(resources.namespace(name))
    return name


async def test_a_refusal_carries_the_servers_words(api: client.Client, namespace: str) -> None:
    """The error contains the API server's message about an unknown field or a CEL rule."""
    with pytest.raises(errors.Invalid, match=r"spec\.rounds: field not declared"):
        await api.apply(resources.training(namespace=namespace, rounds=3))
    await api.apply(resources.training(namespace=namespace))
    with pytest.raises(errors.Invalid, match="cannot change after creation") as refused:
        await api.apply(resources.training(namespace=namespace, dataset="other"))
    assert "spec.dataset" in str(refused.value)


RULES = sorted(case for case in bad_trainings.BAD_TRAININGS if case.startswith("rule: "))


@pytest.mark.promise("A manifest is checked in the same way with and without Kubernetes")
@pytest.mark.parametrize("case", RULES)
async def test_what_is_refused_without_kubernetes_is_refused_by_it(
    api: client.Client, namespace: str, case: str
) -> None:
    """One rule for both, in the same words."""
    document, want = bad_trainings.BAD_TRAININGS[case]
    with pytest.raises(errors.Invalid) as refused:
        await api.apply({**document, "metadata": {**document["metadata"], "namespace": namespace}})
    assert want.partition(": ")[2] in str(refused.value)


async def test_another_owners_label_stays_and_our_own_goes(api: client.Client, namespace: str) -> None:
    """Server-side apply removes what we no longer say, and nothing else."""
    ours = resources.training(namespace=namespace)
    ours["metadata"]["labels"] = {"ours": "1"}
    await api.apply(ours)
    await api.patch("FederatedTraining", "hospitals", namespace, {"metadata": {"labels": {"theirs": "1"}}})
    read = await api.apply(resources.training(namespace=namespace))
    assert read["metadata"]["labels"] == {"theirs": "1"}


@pytest.mark.parametrize("characters", [3, 253])
async def test_a_member_holds_every_data_set_that_an_edge_may_offer(
    api: client.Client, characters: int
) -> None:
    """Kubernetes writes each label's key twice, and an object of more than 1.5 MiB is refused."""
    labels = {f"{number:02}{'x' * (characters - 2)}.org/k": "v" * 63 for number in range(meta.MAXIMUM_LABELS)}
    sets = (pb.OfferedDataset(name=f"set-{number:03}", labels=labels) for number in range(1000))
    fit = [{"name": dataset.name, "labels": dict(dataset.labels)} for dataset in offered.that_fit(sets)]
    member = {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgeCluster", "metadata": {"name": "many-labels"}}
    await api.apply(member)
    key = stores.Key("EdgeCluster", "many-labels")
    stored = await api.replace_status(*key, {"datasets": fit})
    assert stored["status"]["datasets"] == fit
    await api.delete(*key)


async def test_an_idle_store_makes_no_requests(api: client.Client, namespace: str) -> None:
    """Following costs one list and one watch, and then nothing while nothing changes."""
    await api.create(resources.training(namespace=namespace))
    changes = object_watch.follow(api, "FederatedTraining")
    while (await anext(changes)).type != object_watch.LISTED:
        pass
    await controlplane.discard_training(api, "hospitals", namespace)
    while (await anext(changes)).type != "DELETED":
        pass
    assert (api.requests["list"], api.requests["watch"]) == (1, 1)
