"""What a reader of a report must know before its figures: who was missing, and what has changed them."""

from __future__ import annotations

import collections
import functools
from collections.abc import Iterator
from typing import Final

from coordinator.models import data_changes, unchanged_replies
from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.training import SecureAggregation
from federation.apps import bundle
from federation.models import data_use, round_history
from hanse.projects.reports.model_matrix import Matrix

_SPLIT_BY_CONTENT: Final = ("tabular/reading.py", b"zlib.crc32(repr(sorted(row.items())).encode())")
"""How the templates up to release 0.3.0 chose their evaluation rows."""
_NOT_ASKED: Final = ("NotSelected", "AboveMaximum", "DatasetNotOffered")
_NAMED: Final = 5


def list_cautions(matrix: Matrix) -> Iterator[str]:
    """Yield whole sentences. They quote no message of an edge, which may quote data."""
    run = matrix.run
    yield from _absences(run)
    streaks = functools.reduce(unchanged_replies.extend, run.history, dict[str, unchanged_replies.Streak]())
    yield from (text.removeprefix("Warning: ") for text in unchanged_replies.describe(streaks))
    yield from _protection(run)
    yield from data_changes.describe(run.card.get("data_changes") or ())
    yield from data_use.of_card(run.card).warnings
    file, line = _SPLIT_BY_CONTENT
    if run.app is not None and line in bundle.read(run.app).get(file, b""):
        yield (
            "This app is from an earlier template, which holds out rows by a hash of their content. Its "
            "figures are wrong if many rows are equal, or if a person has several rows. `hanse new` makes an "
            "app without that fault."
        )
    yield from matrix.class_warnings()


def _absences(run: Record) -> Iterator[str]:
    if not run.card:
        return
    rounds = [record for record in run.history if 0 < record.round <= run.card["round"]]
    trainings = [
        phase.clusters for record in rounds if (phase := record.phases.get("Train")) and phase.clusters
    ]
    reasons = {cluster.name: cluster.reason or "" for cluster in run.training.clusters}
    failures, counts = collections.defaultdict[str, set[str]](set), collections.Counter[str]()
    for replies in trainings:
        for name, reply in replies.items():
            counts[name] += reply.outcome == round_history.REPORTED
            failures[name] |= {reply.outcome} - {round_history.REPORTED, ""}
    names_by_clause = collections.defaultdict(list)
    for name in sorted({name for name in reasons if reasons[name] not in _NOT_ASKED} | counts.keys()):
        cause = f" ({', '.join(sorted(failures[name]))})" if failures[name] else ""
        if trainings and not counts[name]:
            names_by_clause[f"took part in no round{cause}, so the model has not learned from"].append(name)
        elif counts[name] < len(trainings):
            missed = f"{len(trainings) - counts[name]} of {len(trainings)} rounds"
            names_by_clause[f"{'failed in' if cause else 'missed'} {missed}{cause}, which lack"].append(name)
        elif run.evaluations and name in run.examples and not _has_replied(run, name):
            names_by_clause["sent no evaluation of this model, so the figures leave out"].append(name)
    for clause, names in names_by_clause.items():
        yield f"{sentences.listed(names, _NAMED)} {clause} {'their' if names[1:] else 'its'} rows."


def _has_replied(run: Record, cluster: str) -> bool:
    reply = run.kept_phases["Evaluate"].clusters.get(cluster)
    return reply is not None and reply.outcome == round_history.REPORTED


def _protection(run: Record) -> Iterator[str]:
    """A card of an older release does not say whether updates were masked, but the training's spec does."""
    protection, privacy = run.card.get("protection") or {}, run.training.spec.privacy
    if protection.get("masks", privacy.secure_aggregation is SecureAggregation.REQUIRED):
        masked = "The updates were masked (secure aggregation), so the hub could read only their sum."
        yield f"{masked} Each cluster's metrics were not masked." if run.evaluations else masked
    if noisy := protection.get("noise_at"):
        yield (
            f"Noise for differential privacy was added at {sentences.listed(sorted(noisy), _NAMED)}, to the "
            "updates and to the metrics. It costs accuracy, and the figures from there are not exact."
        )
    if run.training.status.privacy is not None:
        yield run.training.status.privacy.message
