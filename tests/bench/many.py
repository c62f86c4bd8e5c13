"""Rounds with many clients: the aggregator's sessions, checks, journal and round machine, over mutual TLS.

A thousand client processes need a hundred gigabytes, so `crowd` has all clients in one process. Each has its
certificate, its channel and its session. The hub is left out. What is measured is the aggregator's process.

    python -m tests.bench.many CLIENTS ROUNDS     prints a line of JSON for each round, then the growth
"""

from __future__ import annotations

import dataclasses
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict

from coordinator.aggregator.rounds import round_rules
from federation.telemetry import logs
from tests.bench import crowd, figures, machine
from tests.bench.hanse import ROOT, BenchError
from tests.fakes import exchange

VALUES = 250
"""Of the model, which is small: what is measured is the work for each client."""


CONNECT_SECONDS = 600


def rounds(
    directory: Path,
    *,
    clients: int,
    number: int,
    on_round: Callable[[dict[str, float]], object] = lambda _: None,
) -> list[dict[str, float]]:
    """Return for each round its seconds, the CPU time of the aggregator's process, and its memory
    after it.

    on_round: called with each round when it has ended.

    Raises: BenchError if a client's reply is missing.
    """
    logs.configure("bench", "error")
    crowd.allow_files()
    names = [f"edge-{index:04}" for index in range(clients)]
    rules = round_rules.RoundRules(quorum=clients)
    with exchange.Federation(directory, rules=rules, clusters=clients) as federation:
        federation.expect(*names)
        for name in names:
            federation.authority.issue(exchange.identity(name)).directory(directory / "clients" / name)
        command = [sys.executable, "-m", crowd.__name__, federation.address, exchange.SERVER_NAME]
        process = subprocess.Popen([*command, str(directory / "clients")], cwd=ROOT)
        try:
            federation.driver.mailbox.app_may_start.result(CONNECT_SECONDS)
            measured = []
            for index in range(1, number + 1):
                measured.append(_round(federation, names, index))
                on_round(measured[-1])
            return measured
        except TimeoutError:
            raise BenchError(f"not all of {clients} clients connected in {CONNECT_SECONDS} s") from None
        finally:
            process.kill()
            process.wait()


def _round(federation: exchange.Federation, names: Sequence[str], index: int) -> dict[str, float]:
    model = ArrayRecord({"model": Array(np.full(VALUES, index, np.float32))})
    content = RecordDict({"arrays": model, "config": ConfigRecord({"server-round": index})})
    began, used = time.perf_counter(), time.process_time()
    replies = federation.grid.send_and_receive(
        [Message(content, exchange.node(name), "train") for name in names]
    )
    seconds, process_seconds = time.perf_counter() - began, time.process_time() - used
    if len(replies) != len(names) or any(reply.has_error() for reply in replies):
        raise BenchError(f"round {index} had {len(replies)} replies of {len(names)} clients")
    return {
        "seconds": seconds,
        "process_seconds": process_seconds,
        "memory_bytes": machine.memory_bytes(),
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="hanse-bench-") as temporary:
        measured = rounds(
            Path(temporary),
            clients=int(sys.argv[1]),
            number=int(sys.argv[2]),
            on_round=lambda line: print(json.dumps(line), flush=True),
        )
    print(json.dumps(dataclasses.asdict(figures.growth(measured))))
