"""The options of `hanse install`."""

import pytest

from hanse.common.session.errors import Refused
from hanse.hub.administration import hub_manifests


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({}, "push them with `make images"),
        ({"registry": "https://ghcr.io/you"}, "want a host and path"),
        ({"registry": "ghcr.io/you", "address": "hub.example:30443", "node_port": 30443}, "without a port"),
        ({"registry": "ghcr.io/you", "address": "hub.example"}, "add --node-port"),
        ({"registry": "ghcr.io/you", "service_annotations": {"a b": ""}}, "--service-annotation"),
        ({"registry": "ghcr.io/you", "trust_domain": "My Clinics"}, "--trust-domain"),
    ],
)
def test_a_wrong_option_is_named(options: dict, cause: str) -> None:
    with pytest.raises(Refused, match=cause):
        hub_manifests.programs(hub_manifests.Options(**options), hub_manifests.Installed())


def test_the_policies_that_restrict_the_coordinator_come_before_its_roles() -> None:
    programs = hub_manifests.programs(hub_manifests.Options("ghcr.io/you"), hub_manifests.Installed())
    kinds = [manifest["kind"] for manifest in programs]
    assert not any("Admission" in kind for kind in kinds[kinds.index("ClusterRoleBinding") :])
