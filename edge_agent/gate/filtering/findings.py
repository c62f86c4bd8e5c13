"""What the audit line tells the owner about the app's replies to one message. Pure.

Findings depend on the app and the data, so the hub never gets them. They consist of fixed words, counts and
names from the hub's message or the rule: an app cannot write a row into the audit log.
"""

from __future__ import annotations

import collections
import math
from collections.abc import Iterable

import numpy as np
import pydantic

from edge_agent.audit import privacy_records
from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import replies
from federation.api import sentences
from federation.api.owner_rules import dataset_privacy
from federation.api.owner_rules import release as api
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

_NOUNS = {"arrays": "array", "metrics": "metric", "other_values": "other value"}
_NUMBERS = ("integer", "large_integer", "real")


class Findings(pydantic.BaseModel, frozen=True):
    """Those of a private dataset are about all of its copies together.

    cause, sentence: why a reply was stopped; for several copies, why the first one was.
    dropped: how many arrays, metrics and other values (lists, texts, config) did not leave, and their bytes.
    changed_percent: the norm of what the filters took from an update, relative to the norm of the update.
    clipped_counters: the integer arrays that the filters changed. They do not count in that percentage.
    examples_replaced: the app's count of examples differs from the declared one, which weights its reply.
    renamed_to: the records of the hub's message or the rule that hold what the app sent under other names.
    privacy: the cost and the noise of a private dataset's reply.
    """

    cause: str = ""
    sentence: str = ""
    stopped_copies: int = 0
    dropped: dict[str, int] = {}
    changed_percent: int = 0
    clipped_counters: str = ""
    examples_replaced: bool = False
    renamed_to: str = ""
    privacy: privacy_records.PrivacyRecord | None = None

    def merge(self, other: Findings) -> Findings:
        first = self if self.cause else other
        return Findings(
            cause=first.cause,
            sentence=first.sentence,
            stopped_copies=self.stopped_copies + other.stopped_copies,
            dropped=collections.Counter(self.dropped) + collections.Counter(other.dropped),
            changed_percent=max(self.changed_percent, other.changed_percent),
            clipped_counters=self.clipped_counters or other.clipped_counters,
            examples_replaced=self.examples_replaced or other.examples_replaced,
            renamed_to=self.renamed_to or other.renamed_to,
            privacy=self.privacy or other.privacy,
        )

    @property
    def reason(self) -> str:
        """The most serious finding, as one word; empty if there is none."""
        words = {
            "PartsDropped": self.dropped.keys() & {"arrays", "other_values"},
            "ValuesChanged": self.changed_percent or self.clipped_counters,
            "RecordsRenamed": self.renamed_to,
            "MetricsDropped": self.dropped,
            "ExamplesReplaced": self.examples_replaced,
        }
        return self.cause or next((word for word, applies in words.items() if applies), "")

    @property
    def message(self) -> str:
        parts = [self.sentence]
        if self.stopped_copies:
            parts.append(f"copies that count as no change: {self.stopped_copies}")
        counted = [
            f"{count:,} {noun}{'' if count == 1 else 's'}"
            for kind, noun in _NOUNS.items()
            if (count := self.dropped.get(kind))
        ]
        if counted:
            parts.append(f"dropped {', '.join(counted)} ({self.dropped.get('bytes', 0):,} bytes)")
        if self.changed_percent:
            parts.append(f"filters changed {self.changed_percent} % of the update")
        if self.clipped_counters:
            parts.append(f"filters limited the integer arrays {self.clipped_counters}")
        if self.renamed_to:
            parts.append(f"the app's records have other names than the ServerApp gets: {self.renamed_to}")
        if self.examples_replaced:
            parts.append("spec.declare.examples replaced the app's num-examples")
        return "; ".join(filter(None, parts))

    @property
    def details(self) -> dict[str, str]:
        counts = {f"dropped_{kind}": count for kind, count in self.dropped.items()}
        counts |= {"changed_percent": self.changed_percent, "stopped_copies": self.stopped_copies}
        of_privacy = {} if self.privacy is None else self.privacy.to_details()
        return of_privacy | {name: str(count) for name, count in counts.items() if count}


LATE_COPY = Findings(
    cause=replies.Cause.DEADLINE_EXCEEDED,
    sentence="no reply within spec.privacy.turnSeconds",
    stopped_copies=1,
)

WITHDRAWN = Findings(
    cause=replies.Cause.WITHDRAWN, sentence="the hub withdrew its message before a reply left"
)


def examine_error(error: Exception) -> Findings:
    """The text of any other exception than `Stopped` could quote the app's reply, so it is left out."""
    if isinstance(error, replies.Stopped):
        return Findings(cause=error.cause, sentence=str(error))
    detail = error.strerror if isinstance(error, OSError) else type(error).__name__
    return Findings(cause=replies.Cause.GATE_FAILED, sentence=f"the gate failed: {detail}")


def examine_reply(
    header: pb.MessageHeader, unfiltered: replies.Reply, filtered: replies.Reply, examples: int | None
) -> Findings:
    """Compare an app's reply with what leaves of it.

    header: of the app's reply.

    unfiltered, filtered: its allowed values, before and after the filters.
    examples: the declared count; None for a copy, which has only a part of them.
    """
    pairs = list(zip(unfiltered.arrays, filtered.arrays, strict=True))
    counters = [pair[0].name for pair in pairs if pair[0].is_counter and _measure_change([pair])]
    return Findings(
        dropped=_count_dropped(header, filtered),
        changed_percent=_measure_change(pair for pair in pairs if not pair[0].is_counter),
        clipped_counters=sentences.listed(counters, 2),
        examples_replaced=examples is not None and unfiltered.claimed_examples not in (None, examples),
    )


def examine_record_names(request: reading.Request, header: pb.MessageHeader) -> Findings:
    """A ServerApp that looks for the app's own name of a record fails. header: of the app's reply."""
    if reading.read_legacy_method(request.message.header):
        return Findings()
    names = {record.name for record in header.records}
    sent_names = sorted({array.record for array in request.unchanged.arrays} - names)
    metric_records = {record.name for record in header.records if record.metrics.entries}
    if metric_records - {request.release.metric_record}:
        sent_names.append(f"{request.release.metric_record} (release.metricRecord)")
    return Findings(renamed_to=sentences.listed(sent_names, 2))


def _count_dropped(header: pb.MessageHeader, filtered: replies.Reply) -> dict[str, int]:
    # Each name leaves once, however often the app repeats it.
    arrays = collections.Counter(array.name for array in filtered.arrays)
    arrays.update(array.name for array in filtered.own_arrays)
    metrics = collections.Counter(
        (*filtered.metrics, api.EXAMPLES_METRIC, "num_examples", dataset_privacy.TRAINER_STEPS)
    )
    metrics["loss"] += metrics[reading.OLDER_LOSS_METRIC]
    dropped: collections.Counter[str] = collections.Counter()
    for array in codec.entries_of(header):
        arrays[array.name] -= 1
        if arrays[array.name] < 0:
            dropped.update(arrays=1, bytes=array.length_bytes)
    for record in header.records:
        if record.name in reading.OLDER_STATUS_RECORDS:
            continue
        has_metrics = record.HasField("metrics") or record.name in reading.OLDER_METRIC_RECORDS
        for entry in (*record.metrics.entries, *record.config.entries):
            if has_metrics and entry.value.WhichOneof("kind") in _NUMBERS:
                metrics[entry.name] -= 1
                if metrics[entry.name] < 0:
                    dropped.update(metrics=1, bytes=entry.ByteSize())
            else:
                dropped.update(other_values=1, bytes=entry.ByteSize())
    return dict(dropped)


def _measure_change(pairs: Iterable[tuple[replies.Array, replies.Array]]) -> int:
    """Return by how much the filters have changed an update.

    pairs: arrays before and after the filters.
    """
    update = removed = 0.0
    with np.errstate(all="ignore"):
        for before, after in pairs:
            for span in before.spans() if after.values is not before.values else ():
                values = before.values(*span)
                update += float(np.square(values - before.sent(*span)).sum())
                removed += float(np.square(values - after.values(*span)).sum())
    if not removed:
        return 0
    return round(100 * math.sqrt(removed / update)) if removed < update else 100
