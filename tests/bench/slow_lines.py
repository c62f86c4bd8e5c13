"""A client, its gate and the aggregator on lines with 60 ms each way.

They share this process. A proxy between gate and aggregator limits the speed and counts the bytes. It ends
TCP, so no packet is lost. The models are synthetic: what differences save depends on the size of the change.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import pathlib
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from flwr.app import Message

from coordinator.aggregator.exchange import chunk_sizes
from edge_agent.gate import local_certificates
from federation.api import training
from federation.flower import messages
from federation.telemetry import logs
from federation.wire.encoding import delta_encoding, encoders
from federation.wire.streams import transfers
from tests.bench import parts
from tests.bench.figures import Target
from tests.chaos import proxy as proxies
from tests.fakes import exchange, fine_tuning, gated_edge

MB = 1_000_000
LATENCY_SECONDS = 0.06
REPETITIONS = 3
CLUSTERS = 32
"""From this many expected clusters on, windows and chunks have their smallest size."""

Change = Callable[[fine_tuning.Values], fine_tuning.Values]


@contextlib.contextmanager
def line(
    megabits: float, change: Change, **options: Any
) -> Iterator[tuple[exchange.Federation, proxies.Proxy]]:
    """Connect zurich over a line of this speed; 0 for any."""

    def train(message: Message, _: object) -> Message:
        return Message(fine_tuning.content(change(fine_tuning.values_of(message))), reply_to=message)

    defaults: dict[str, Any] = {
        "encoding": training.Encoding.AUTO,
        "clusters": CLUSTERS,
        "chunk_bytes": chunk_sizes.divide(CLUSTERS),
        "limits": dataclasses.replace(exchange.LIMITS, structure=training.Structure.ANY),
    }
    with (
        tempfile.TemporaryDirectory(prefix="hanse-bench-") as directory,
        exchange.Federation(pathlib.Path(directory), **defaults | options) as federation,
    ):
        proxy = federation.call(proxies.Proxy("127.0.0.1", federation.port).start())
        proxy.bytes_per_second, proxy.latency_seconds = megabits * MB / 8, LATENCY_SECONDS
        edge = gated_edge.GatedEdge(federation)
        edge.publish(aggregator_address=proxy.address if megabits else federation.address)
        edge.open()
        client = exchange.Client(
            edge.address, edge.pass_, "zurich", train, server_name=local_certificates.SERVER_NAME
        ).start()
        try:
            federation.started()
            fine_tuning.one_round(federation, fine_tuning.weights(100))
            yield federation, proxy
        finally:
            client.join()
            edge.close()
            federation.call(proxy.stop())


def second_round(
    megabits: float, model: fine_tuning.Values, change: Change, **options: Any
) -> tuple[float, float, float]:
    """Return its seconds, and the bytes down and up in percent of the model. The first sends a whole one."""
    with line(megabits, change, **options) as (federation, proxy):
        model = fine_tuning.one_round(federation, model)["zurich"]
        before, began = dict(proxy.carried), time.monotonic()
        update = fine_tuning.one_round(federation, model)["zurich"]
        seconds = time.monotonic() - began
        if not options.get("is_rounded") and update.tobytes() != change(model).tobytes():
            raise AssertionError("the update has changed on its way")
        down, up = (100 * (proxy.carried[way] - before[way]) / model.nbytes for way in ("downward", "upward"))
        return seconds, down, up


def take_medians(measure: Callable[[], tuple[float, ...]]) -> list[float]:
    """Repeat a measurement, and return the median of each of its figures."""
    results = [measure() for _ in range(REPETITIONS)]
    return [statistics.median(values) for values in zip(*results, strict=True)]


def plain_round(megabits: int, model: fine_tuning.Values) -> tuple[float, float]:
    """Return the seconds of its download and of its upload."""
    arrivals = []

    def echo(values: fine_tuning.Values) -> fine_tuning.Values:
        arrivals.append(time.monotonic())
        return values

    with line(megabits, echo, encoding=training.Encoding.PLAIN) as (federation, _):
        began = time.monotonic()
        fine_tuning.one_round(federation, model)
        return arrivals[-1] - began, time.monotonic() - arrivals[-1]


def speeds(megabits: int) -> Iterator[Target]:
    """The model takes the line three seconds."""
    model = fine_tuning.weights(3 * megabits * MB // 8)
    plain_seconds = take_medians(lambda: plain_round(megabits, model))
    for way, seconds in zip(("download", "upload"), plain_seconds, strict=True):
        ratio = (seconds - LATENCY_SECONDS) / 3
        yield Target(
            f"{megabits} Mbit/s: plain {way} at {megabits / ratio:.1f} Mbit/s",
            1.1,
            ratio,
            "times the transfer time",
        )
    seconds, down, up = take_medians(lambda: second_round(megabits, model, fine_tuning.tuned))
    yield Target(f"{megabits} Mbit/s: fine-tuning, down", 57, down, "% of the bytes")
    yield Target(f"{megabits} Mbit/s: fine-tuning, up", 57, up, "% of the bytes")
    yield Target(
        f"{megabits} Mbit/s: fine-tuning, a round", 65, 100 * seconds / sum(plain_seconds), "% of the time"
    )


def other_models() -> Iterator[Target]:
    model, adapt = fine_tuning.weights(3 * MB), functools.partial(fine_tuning.tuned, change=2e-3)
    yield Target("LoRA (a change of 5 %)", 77, max(second_round(50, model, adapt)[1:]), "% of the bytes")
    for name, change in (("fine-tuning", fine_tuning.tuned), ("LoRA", adapt)):
        yield Target(
            f"{name}, Rounded, up", 36, second_round(50, model, change, is_rounded=True)[2], "% of the bytes"
        )

    def grow(forest: fine_tuning.Values) -> fine_tuning.Values:
        return fine_tuning.forest(forest.tobytes().count(b"splits") + 1)

    yield Target(
        "60 trees and a new one", 2, max(second_round(50, fine_tuning.forest(59), grow)[1:]), "% of the bytes"
    )


def fast_line() -> Iterator[Target]:
    model = fine_tuning.weights(30 * MB)
    with line(0, fine_tuning.tuned, clusters=1, chunk_bytes=chunk_sizes.divide(1)) as (
        federation,
        _,
    ):
        for _round in range(2):
            before = sum(federation.progress.get_bytes("zurich"))
            model = fine_tuning.one_round(federation, model)["zurich"]
        part = (sum(federation.progress.get_bytes("zurich")) - before) / (2 * model.nbytes)
    yield Target("no limit: Auto sends plain", 0, max(0, 100 * (1 - part)), "% saved")


def slow_cluster() -> Iterator[Target]:
    """Rounds end one second after geneva's reply. A model takes zurich two."""
    rules = dataclasses.replace(exchange.RULES, grace_seconds=1, late_replies=training.LateReplies.NEXT_ROUND)
    model, both, rounds = fine_tuning.weights(5 * MB), ("geneva", "zurich"), 0
    with line(20, fine_tuning.tuned, rules=rules) as (federation, _):
        federation.expect(*both)
        federation.client("geneva", fine_tuning.train)
        federation.until_state("geneva", "Ready")
        while (rounds := rounds + 1) < 10 and "zurich" not in fine_tuning.one_round(federation, model, both):
            model = fine_tuning.tuned(model)
    yield Target("a download of two rounds, NextRound: the update counts after", 4, rounds, "rounds")


def encode_and_decode() -> tuple[float, float]:
    """Return the CPU seconds for each."""
    model = fine_tuning.weights(100 * MB)
    request, reply = (
        messages.content_to_wire(fine_tuning.content(values)) for values in (model, fine_tuning.tuned(model))
    )
    reply.request, began = request, time.process_time()
    chunks = list(transfers.Outgoing(reply).chunks(encoders=encoders.for_reply(reply)))
    encoded_at = time.process_time()
    for chunk in chunks:
        if chunk.decoded_bytes:
            delta_encoding.decode(chunk.data, chunk.decoded_bytes, request.arrays.get)
    return encoded_at - began, time.process_time() - encoded_at


def processor_time() -> Iterator[Target]:
    for work, seconds in zip(("encoding", "decoding"), take_medians(encode_and_decode), strict=True):
        yield Target(f"{work} 100 MB", 0.3, seconds, "CPU seconds")


def _measure(run: parts.Run) -> None:
    logs.configure("bench", level="ERROR")
    steps = {"50 Mbit/s": speeds(50)}
    if not run.quick:
        steps |= {
            "20 Mbit/s": speeds(20),
            "other models": other_models(),
            "a fast link": fast_line(),
            "a straggler": slow_cluster(),
            "CPU time": processor_time(),
        }
    for title, targets in steps.items():
        with run.step(title):
            run.targets.extend(targets)


PART = parts.Part("slow-lines", "Slow links", 130, _measure)
