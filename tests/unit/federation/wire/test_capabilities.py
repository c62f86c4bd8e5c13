"""The table of capabilities agrees with the greetings of the protocol."""

import pathlib
import re

from federation.wire import capabilities
from federation.wire import hanse_pb2 as pb
from federation.wire.capabilities import Capability

ROOT = pathlib.Path(__file__).resolve().parents[4]

STATES = {"is_duplicate", "has_datasets"}
"""Flags that describe this session, and not the release."""


def test_each_flag_of_a_greeting_is_a_capability_or_a_state() -> None:
    fields = [*pb.AgentHello.DESCRIPTOR.fields, *pb.AgentWelcome.DESCRIPTOR.fields]
    listed = {capability.field for capability in Capability}
    assert {field.name for field in fields if field.type == field.TYPE_BOOL} - STATES <= listed
    assert listed <= {field.name for field in fields}


def test_this_release_has_all_capabilities_and_the_first_has_none() -> None:
    hello = pb.AgentHello(bundle_sha256="5c", python="3.11", **capabilities.flags(pb.AgentHello))
    welcome = pb.AgentWelcome(**capabilities.flags(pb.AgentWelcome))
    assert capabilities.named_in(hello) | capabilities.named_in(welcome) == set(Capability)
    assert not capabilities.named_in(pb.AgentHello(agent_version="0.1.0"))


def test_hub_or_agent_asks_for_each_capability() -> None:
    """A row alone changes nothing: an older agent would still get the assignment, and ignore the field."""
    files = [*(ROOT / "coordinator/operator").rglob("*.py"), *(ROOT / "edge_agent/agent").rglob("*.py")]
    asked = {name for file in files for name in re.findall(r"\bCapability\.(\w+)", file.read_text("utf-8"))}
    assert Capability.__members__.keys() - asked == set()
