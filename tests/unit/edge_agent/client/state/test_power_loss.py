"""A client whose node lost its power never continues from a state that is older than a reply that it sent."""

from __future__ import annotations

import functools
from pathlib import Path

import pytest

from edge_agent.client.state import saved_state
from federation.wire.streams import outbox
from tests.fakes import power
from tests.fakes.saved_states import EMPTY, KEY, Opened, bits, counted, reply, stream

DIRECTORY = "state/kept"
STATES = (0, 1, 1, 1, 4, 4, 6)
"""The state after each answer, as the number of the last answer that changed it."""
QUICK = 2
"""The answer that is not worth saving until the state changes again."""
CONFIRMED = {1, 5}


def answer(disk: power.Disk, numbers: range) -> dict[int, bytes]:
    """Run one client, which answers these messages. Return its replies."""
    replies = {number: reply(f"t-{number}-5") for number in numbers}
    client_state = saved_state.SavedState(disk.root / DIRECTORY, KEY, sync=disk.sync)
    client_state.open()
    for number in numbers:
        message_id, send = f"t-{number}-5", functools.partial(disk.acknowledge, number)
        seconds = 0 if number == QUICK else saved_state.WORTH_SAVING_SECONDS
        client_state.save_answer(message_id, counted(STATES[number]), replies[number], send, seconds)
        if number in CONFIRMED:
            client_state.on_confirmed(outbox.reply_id(message_id))
    client_state.close()
    disk.take_images()
    return {number: stream(sent) for number, sent in replies.items()}


@pytest.mark.promise("A loss of power loses nothing that was confirmed")
@pytest.mark.linux
def test_no_state_is_older_than_what_was_sent(tmp_path: Path) -> None:
    """The unconfirmed replies that led to the state are there, too: the app cannot compute them again."""
    disk = power.Disk(tmp_path)
    with pytest.MonkeyPatch.context() as patch:
        disk.intercept_syncs(patch)
        patch.setattr(saved_state, "SYNC_AFTER_SECONDS", 86_400)  # files are removed in `close` only
        replies = answer(disk, range(1, 6)) | answer(disk, range(6, 7))

    numbers_by_state = {bits(counted(number) if number else EMPTY): number for number in STATES}
    for image, last_sent in disk.images:
        successor = Opened(image / DIRECTORY)
        successor.close()
        state = numbers_by_state[bits(successor.state)]
        assert state >= STATES[last_sent], image
        for number in range(1, state + 1):
            if number > last_sent or number not in CONFIRMED:
                assert successor.replies.get(f"t-{number}-5") == replies[number], image
