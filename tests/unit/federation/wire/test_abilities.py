"""The table of abilities agrees with the greetings of the protocol."""

from federation.wire import abilities
from federation.wire import hanse_pb2 as pb
from federation.wire.abilities import Ability

STATES = {"is_duplicate", "has_datasets"}
"""Flags that describe this session, and not the release."""


def test_each_flag_of_a_greeting_is_an_ability_or_a_state() -> None:
    fields = [*pb.AgentHello.DESCRIPTOR.fields, *pb.AgentWelcome.DESCRIPTOR.fields]
    listed = {ability.field for ability in Ability}
    assert {field.name for field in fields if field.type == field.TYPE_BOOL} - STATES <= listed
    assert listed <= {field.name for field in fields}


def test_this_release_has_all_abilities_and_the_first_has_none() -> None:
    hello = pb.AgentHello(bundle_sha256="5c", python="3.11", **abilities.flags(pb.AgentHello))
    welcome = pb.AgentWelcome(**abilities.flags(pb.AgentWelcome))
    assert abilities.named_in(hello) | abilities.named_in(welcome) == set(Ability)
    assert not abilities.named_in(pb.AgentHello(agent_version="0.1.0"))
