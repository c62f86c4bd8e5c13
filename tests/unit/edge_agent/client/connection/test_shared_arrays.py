"""The memory of the models that pooled clients hold."""

import tracemalloc

import numpy as np
import pytest

from edge_agent.client.connection import downloads, shared_arrays
from federation.wire.encoding import codec, frames
from federation.wire.streams import transfers
from tests.fakes import filtered_edge


def test_memory_grows_neither_with_clients_nor_with_rounds() -> None:
    arrays, model_bytes, models = shared_arrays.SharedArrays(), 1_000_000, {}
    tracemalloc.start()
    try:
        for number in range(10):
            for client in range(10):
                models[client] = arrays.share(bytes([number]), bytes([number]) * model_bytes)
            assert {model[0] for model in models.values()} == {number}
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak_bytes < 5 * model_bytes


class Download:
    """One client of a process, which receives a model in chunks of 1,000 bytes."""

    def __init__(self, shared: shared_arrays.SharedArrays, model: dict[str, np.ndarray]) -> None:
        self.messages = []
        self.client = downloads.Downloads(
            on_message=self.messages.append, confirm=lambda *_: None, shared=shared, clock=float
        )
        transfer = transfers.Outgoing(filtered_edge.message("m-1", model), ())
        self.client.on_begin(transfer.begin())
        self.chunks = list(transfer.chunks(1000))

    def receive(self, count: int | None = None) -> None:
        for chunk in self.chunks[:count]:
            self.client.on_chunk(chunk)
        del self.chunks[:count]

    @property
    def arrays(self):
        (message,) = self.messages
        (record,) = message.content.array_records.values()
        return record


@pytest.mark.parametrize("chunks_before", [0, 1, 5, 16])
def test_a_client_takes_an_array_that_another_completes_meanwhile(chunks_before: int) -> None:
    shared, common = shared_arrays.SharedArrays(), np.arange(2000.0)
    first = Download(shared, {"common": common, "own": np.zeros(500)})
    second = Download(shared, {"common": common, "own": np.ones(500)})
    second.receive(chunks_before)
    first.receive()
    second.receive()

    assert second.arrays["common"].data is first.arrays["common"].data
    assert np.array_equal(second.arrays["common"].numpy(), common)
    assert (first.arrays["own"].numpy().sum(), second.arrays["own"].numpy().sum()) == (0, 500)


def test_a_damaged_array_is_refused_and_reaches_no_other_client() -> None:
    shared, model = shared_arrays.SharedArrays(), {"w": np.arange(2000.0)}
    damaged, sound = Download(shared, model), Download(shared, model)
    damaged.chunks[5] = frames.Chunk(damaged.chunks[5].offset, bytes(1000))
    with pytest.raises(codec.WireError, match="has digest"):
        damaged.receive()
    sound.receive()
    assert np.array_equal(sound.arrays["w"].numpy(), model["w"])
