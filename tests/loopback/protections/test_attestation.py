"""The owner's demand that a confidential aggregator enforces."""

import pytest

from federation.api import gate_terms
from federation.masks import keys
from tests.fakes import confidential, owned_edge
from tests.loopback.privacy import attested_scene as attested

owned, scene = owned_edge.owned, attested.scene


@pytest.mark.sets(rule={"privacy": {"attestation": {"knownMembers": 2}}})
def test_the_aggregator_learns_among_whom_an_update_must_be(
    owned: owned_edge.OwnedEdge, scene: attested.Scene
) -> None:
    friends = {"geneva": keys.fingerprint(keys.verifying_key(attested.FRIEND))}
    owned.set(config_maps={gate_terms.AGGREGATORS: confidential.LIST, gate_terms.KNOWN_MEMBERS: friends})
    scene.connect(attestation=owned.publish(confidential=True).attestation)
    scene.federation.started()
    scene.introduce("geneva", attested.FRIEND)
    scene.introduce("invented", attested.STRANGER)
    why_exposed = scene.federation.guest.why_exposed
    assert why_exposed([attested.reply("zurich"), attested.reply("invented")])
    assert not why_exposed([attested.reply("zurich"), attested.reply("geneva")])
