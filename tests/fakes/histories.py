"""Result directories of simulations that never ran, for the tests of `hanse ui`."""

from __future__ import annotations

import json
import math
import random
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from coordinator.models.runs import Notes
from federation.models import round_history
from hanse.results import live_status, outcomes, run_notes

HOSPITALS = ("budapest", "cleveland", "long-beach", "zurich")
EXAMPLES = dict(zip(HOSPITALS, (221, 228, 151, 93), strict=True))
STARTED = 1_766_400_000.0
SHA256 = "ab" * 32


def rounds(
    count: int, clusters: Sequence[str] = HOSPITALS, *, late: str = "", lost: str = ""
) -> Iterator[round_history.Round]:
    """Yield rounds with curves that rise and fall as real ones do.

    late: a cluster that misses the deadline in each fifth round.
    lost: a cluster that takes part in the first quarter only.
    """
    rng = random.Random(7)
    started = STARTED
    for number in range(1, count + 1):
        gained = 1 - math.exp(-5 * number / count)
        part = [name for name in clusters if name != lost or number <= count / 4]
        phases = {}
        for phase, begins in (("Train", 0.0), ("Evaluate", 0.2)):
            replies = {}
            for place, name in enumerate(part):
                misses = name == late and number % 5 == 0 and phase == "Train"
                accuracy = 0.62 + 0.2 * gained + 0.03 * math.sin(place) + rng.gauss(0, 0.006)
                metrics = {"loss": 1 - accuracy} | ({"accuracy": accuracy} if phase == "Evaluate" else {})
                replies[name] = round_history.Reply(
                    outcome="DeadlineExceeded" if misses else "Reported",
                    message="Its reply arrived 3 s after the deadline of round.deadlineSeconds"
                    if misses
                    else "",
                    started_at=begins,
                    seconds=0.08 + 0.02 * place + rng.random() / 50,
                    working_seconds=0.05 + 0.02 * place,
                    examples=EXAMPLES.get(name, 100),
                    metrics={} if misses else metrics,
                    bytes_sent=600,
                    bytes_received=580,
                    drift=0.1 + 0.05 * place if phase == "Train" else None,
                )
            values = [reply.metrics for reply in replies.values() if reply.metrics]
            averages = {name: sum(metrics[name] for metrics in values) / len(values) for name in values[0]}
            phases[phase] = round_history.Phase(
                started_at=begins, seconds=0.18, metrics=averages, clusters=replies
            )
        yield round_history.Round(number, started_at=started, seconds=0.4, phases=phases)
        started += 0.4


def without_the_weakest() -> list[round_history.Round]:
    """Four rounds, the last two without zurich. The others gain 0.01 a round until the third."""
    records = []
    for number, gain in enumerate((0.0, 0.01, 0.02, 0.0), 1):
        results_by_cluster = {"budapest": (0.8, 30), "cleveland": (0.6, 10)} | (
            {"zurich": (0.25, 40)} if number < 3 else {}
        )
        replies = {
            name: round_history.Reply("Reported", examples=examples, metrics={"accuracy": value + gain})
            for name, (value, examples) in results_by_cluster.items()
        }
        metrics = {"accuracy": (0.5 if number < 3 else 0.75) + gain}
        phase = round_history.Phase(metrics=metrics, lists={"recall": [0.125, 0.875]}, clusters=replies)
        records.append(round_history.Round(number, phases={"Evaluate": phase}))
    return records


def append(run: Path, records: Sequence[round_history.Round]) -> None:
    """Add rounds to a run's history, as the aggregator does."""
    with (run / round_history.FILE).open("a", encoding="utf-8") as stream:
        stream.writelines(f"{round_history.to_line(record)}\n" for record in records)


def status(run: Path, **content: Any) -> dict[str, Any]:
    """Write the state of a run. content: the training's status. Returns what was written."""
    phase = content.pop("phase", "Running")
    learning_rate = content.pop("learning_rate", 0.3)
    members = content.pop("members", None) or [{"name": name, "state": "Training"} for name in HOSPITALS]
    document = {
        "training": {
            "apiVersion": "hanse.dev/v1alpha1",
            "kind": "FederatedTraining",
            "metadata": {
                "namespace": "cardiology",
                "name": "hospitals",
                "creationTimestamp": "2026-12-22T10:00:00Z",
            },
            "spec": {
                "dataset": "heart-disease",
                "app": {"source": {"path": "app"}, "runConfig": {"learning-rate": learning_rate}},
            },
            "status": {"phase": phase, "clusters": members, "startedAt": "2026-12-22T10:00:05Z"} | content,
        },
        "clusters": [
            {
                "kind": "EdgeCluster",
                "metadata": {"name": name},
                "spec": {"acceptance": "Accepted"},
                "status": {
                    "conditions": [{"type": "Connected", "status": "True", "message": "It is connected."}],
                    "datasets": [{"name": "heart-disease", "examples": EXAMPLES[name]}],
                    "certificate": {"expiresAt": "2099-01-01T00:00:00Z"},
                },
            }
            for name in HOSPITALS
        ],
    }
    run.mkdir(parents=True, exist_ok=True)
    (run / live_status.FILE).write_text(json.dumps(document))
    return document


def end(run: Path, count: int, kept_round: int | None = None) -> None:
    """Write what a completed run leaves: report, model and card."""
    model = {"uri": "file:///models/1", "sha256": SHA256, "round": kept_round or count}
    members = [{"name": name, "state": "Completed", "examples": EXAMPLES[name]} for name in HOSPITALS]
    status(run, phase="Completed", members=members, model=model, round={"current": count, "total": count})
    (run / outcomes.MODEL_FILE).write_bytes(b"the model")
    (run / outcomes.CARD_FILE).write_text(json.dumps({"examples": EXAMPLES, "app_digest": "sha256:0"}))
    report = {"state": "Completed", "message": f"All {count} rounds are done.", "rounds": count}
    (run / outcomes.REPORT_FILE).write_text(json.dumps(report))


def end_after_resume(run: Path) -> None:
    """Write a run that took 46 s and moved 121 kB, of which its last part has 25 s and 61 kB."""
    end(run, 20)
    transfer = {"bytesUp": 30_000, "bytesDown": 31_000}
    status(run, phase="Completed", completedAt="2026-12-22T10:00:30Z", transfer=transfer)
    report = json.loads((run / outcomes.REPORT_FILE).read_text())
    report["seconds"] = {"start": 4.0, "rounds": 46.0, "total": 50.0}
    report["bytes"] = {"up": 60_000, "down": 61_000}
    (run / outcomes.REPORT_FILE).write_text(json.dumps(report))


def swept(run: Path, losses: Sequence[float], **run_config: Any) -> None:
    """Write a completed run of a sweep, with these losses in its rounds."""
    end(run, len(losses))
    entries = [
        {"round": number, "phase": "Evaluate", "values": {"loss": loss}}
        for number, loss in enumerate(losses, 1)
    ]
    append(
        run,
        [
            round_history.Round(number, phases={"Evaluate": round_history.Phase(metrics={"loss": loss})})
            for number, loss in enumerate(losses, 1)
        ],
    )
    state = json.loads((run / live_status.FILE).read_text())
    state["training"]["status"]["metrics"] = [
        entry | {"values": {"loss": str(loss)}} for entry, loss in zip(entries, losses, strict=True)
    ]
    state["training"]["spec"]["app"]["runConfig"] = run_config
    (run / live_status.FILE).write_text(json.dumps(state))
    report = json.loads((run / outcomes.REPORT_FILE).read_text())
    (run / outcomes.REPORT_FILE).write_text(json.dumps(report | {"metrics": entries}))
    run_notes.change(run, lambda _: Notes(run.name, tags=("sweep-0a1b2c",)))
