"""What a restarted hub must have read before it lets `keepRounds` delete a model."""

import itertools

import pytest

from coordinator.operator.model_services import reconciler, service_objects
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import models_in_use
from federation.kube import object_watch, stores
from federation.runtime import pods
from tests.sequences import hub

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]


@pytest.mark.parametrize(("first", "second"), list(itertools.permutations(["ModelService", "ConfigMap"])))
async def test_no_model_may_be_deleted_until_services_and_their_accepted_versions_are_listed(
    first: str, second: str
) -> None:
    """The accepted version of a pruned service is known only from its record, which is a ConfigMap."""
    settings = service_objects.ServiceSettings(pods.Platform(), "account", "image", "hanse-system")
    services = reconciler.ModelServices(hub.ApiServer(), prerequisites.ServerImages("image", ()), settings)
    models = models_in_use.ModelsInUse(lambda *_: None, lambda: None)
    services.report_use_to(models)

    services.observe(stores.Change(object_watch.LISTED, {"kind": first}))
    assert models.versions("cardiology", "risk") is None, "all versions must stay"
    services.observe(stores.Change(object_watch.LISTED, {"kind": second}))
    assert models.versions("cardiology", "risk") == frozenset()
