"""The tables are whole, and the docs show them."""

from __future__ import annotations

import pytest

from coordinator.aggregator.rounds import transitions

TABLES = [
    (transitions.RUN, transitions.Run, transitions.RunFact),
    (transitions.NODE, transitions.Node, transitions.NodeFact),
    (transitions.MESSAGE, transitions.Message, transitions.MessageFact),
]

FIRST = {
    transitions.Run: {transitions.Run.GATHERING, transitions.Run.RESUMING},
    transitions.Node: {transitions.Node.UNKNOWN},
    transitions.Message: {transitions.Message.HELD},
}


@pytest.mark.parametrize(("table", "states", "facts"), TABLES)
def test_every_state_and_fact_has_its_place(table, states, facts):
    """No state without a row, no fact that no state takes, no state that cannot be reached."""
    assert set(table) == set(states)
    assert {fact for row in table.values() for fact in row} == set(facts)
    later = {after for state, row in table.items() for after in row.values() if after != state}
    assert later | FIRST[states] == set(states)


def test_final_messages_stay_final():
    """A message with an outcome opens again only if its error gets another attempt."""
    for state, row in transitions.MESSAGE.items():
        if state not in transitions.OPEN_MESSAGE:
            opening = {(state, fact) for fact, after in row.items() if after in transitions.OPEN_MESSAGE}
            assert opening <= {(transitions.Message.ERRORED, transitions.MessageFact.TRIED_AGAIN)}


def test_fact_without_a_line_says_who_where_and_what():
    """The error names subject, state and fact."""
    with pytest.raises(transitions.LocalProtocolError, match=r"^kiel is Lost, where the fact 'link lost'"):
        transitions.step(transitions.NODE, "kiel", transitions.Node.LOST, transitions.NodeFact.LINK_LOST)
