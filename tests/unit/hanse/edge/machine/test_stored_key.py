"""A standalone edge that still has its key can repeat its own join command, whose token is used."""

import os

import pytest

from federation.trust import bundle, directory
from federation.trust import identity as identities
from hanse.edge import machines
from hanse.edge.machine import joining
from hanse.edge.membership import joining as requests
from tests.fakes import certificates, hub, sandbox_host

pytestmark = pytest.mark.machine


@pytest.mark.parametrize(("name", "has_key"), [("zurich", True), ("geneva", False)])
def test_the_key_is_found_without_the_settings(tmp_path_factory, monkeypatch, name, has_key) -> None:
    sandbox_host.require_bubblewrap()
    place = tmp_path_factory.mktemp("k")
    monkeypatch.setenv(machines.VARIABLE, str(place))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    identity = identities.ClusterIdentity(hub.TRUST_DOMAIN, "zurich")
    stored = hub.credentials_of(certificates.Authority(), identity, place / "state/identity")
    (pin,) = bundle.pins(directory.read(stored.path).bundle_pem)
    request = requests.Request("127.0.0.1:1", "hanse_abcdefgh." + "x" * 43, pin, name)

    planned = joining.plan(request, in_foreground=True)

    assert planned.installation.has_key_for(planned.invitation) == has_key
