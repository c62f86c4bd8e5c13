"""What an agent remembers of the environments on its claim."""

from __future__ import annotations

import pytest

from edge_agent.agent.clients.known_environments import MAXIMUM_KNOWN, Inputs, KnownEnvironments


@pytest.mark.parametrize(("image", "want"), [("", "key"), ("ours@sha256:5c", "key"), ("ours:latest", "")])
def test_only_an_image_that_cannot_change_is_remembered(image: str, want: str) -> None:
    known = KnownEnvironments()
    known.add(Inputs.of("claim", b"lock", image), "key", 1.0)
    assert known.use(Inputs.of("claim", b"lock", image), 2.0) == want
    assert not known.use(Inputs.of("claim", b"another lock", image), 2.0)


def test_the_least_recently_used_and_the_removed_are_forgotten() -> None:
    known = KnownEnvironments()
    inputs = [Inputs.of("claim", bytes([number]), "") for number in range(MAXIMUM_KNOWN + 1)]
    for number, each in enumerate(inputs):
        known.add(each, str(number), number)
        known.use(inputs[0], 100.0)
    known.keep({"0", "1", "2"})
    assert known.last_uses() == {"0": 100.0, "2": 2.0}
