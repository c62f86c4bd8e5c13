"""Measures a training before each round, and reports what `checks` finds."""

from __future__ import annotations

import dataclasses
import math
import os
import threading
from collections.abc import Mapping, Sequence

from flwr.app import Array, ArrayRecord
from flwr.serverapp import strategy as strategies

from coordinator.aggregator import progress_collector
from coordinator.aggregator.journal import database
from coordinator.aggregator.sizing import checks
from coordinator.aggregator.updates import checks as update_checks
from coordinator.aggregator.updates import verification
from federation.api import meta, training
from federation.api.fields import client_settings
from federation.flower import arrays as flower_arrays
from federation.system import operating_system
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, npy

log = logs.get_logger(__name__)

_FEDOPT = (strategies.FedAdam, strategies.FedYogi, strategies.FedAdagrad)
_FLOAT16_BYTES = 2
"""A reply may have a narrower type than the model."""
_NO_STRATEGY = "the ServerApp has its own loop, or uses Flower's older API"


class SizeMonitor:
    """Watches the sizes of one training. Any of the app's threads may call it."""

    def __init__(
        self,
        spec: training.FederatedTrainingSpec,
        journal: database.Journal,
        progress: progress_collector.Collector,
        scratch_bytes: int | None = None,
    ) -> None:
        """Read the limits. scratch_bytes: the size of the aggregator's work directory, if it has one."""
        self._journal, self._progress = journal, progress
        self._limits = checks.Limits(
            message=spec.communication.maximum_message_bytes,
            update=spec.update_checks.maximum_update_bytes,
            server_memory=_read_limit(spec.server.resources.limits, "memory"),
            clients=tuple(
                checks.ClientLimit(limit, client.processes, client.resources_field)
                for client in client_settings.Resolver(spec.client).choices
                if (limit := _read_limit(client.resources.limits, "memory")) is not None
            ),
            work_directory=scratch_bytes,
            server_ephemeral_storage=_read_limit(spec.server.resources.limits, "ephemeral-storage"),
        )
        self._replies_match_model = (
            spec.update_checks.structure is training.Structure.AS_SENT and not spec.masks_updates
        )
        self._sizes = checks.Sizes(model_bytes=0, round_bytes=0, free_bytes=0)
        self.journal_state = checks.JournalState(obstacle=_NO_STRATEGY)
        """Compaction sets it."""
        self._strategy: type = object
        self._narrow_bytes: dict[str, int] | None = None
        """The sizes of the first model's arrays of float16 and float32."""
        self._last_check: tuple[int, int] | None = None
        """Its round, and the journal's `grown_bytes` at that time."""
        self._logged_reasons: set[str] = set()
        self._lock = threading.Lock()

    def on_start(self, strategy: object, initial_arrays: object) -> None:
        """Note a strategy's start. After a resume from a snapshot, no message has its first model."""
        self._strategy = type(strategy)
        if isinstance(initial_arrays, ArrayRecord):
            self._count_widened_bytes(initial_arrays)

    def check_round(
        self,
        number: int,
        headers: Sequence[pb.MessageHeader],
        model: ArrayRecord,
        *,
        clusters: int,
        is_whole_round: bool,
    ) -> checks.Finding | None:
        """Check the first training messages of a round. Report the warnings, and return a refusal.

        is_whole_round: the round has no other messages, which might be smaller.
        """
        with self._lock:
            if self._last_check is not None and self._last_check[0] == number:
                return None
            self._sizes = self._measure(number, headers, model, clusters, is_whole_round=is_whole_round)
            findings = checks.check_sizes(self._sizes, self._limits)
            self._last_check = number, self._journal.grown_bytes
            refusal = next((finding for finding in findings if finding.is_refusal and is_whole_round), None)
            self._report([finding for finding in findings if finding is not refusal])
            return refusal

    def check_end(self) -> None:
        """Check the peak of memory once more, because no round follows the last aggregation."""
        with self._lock:
            if (peak_bytes := self._measure_peak()) > self._sizes.peak_bytes:
                sizes = dataclasses.replace(self._sizes, peak_bytes=peak_bytes)
                findings = checks.check_sizes(sizes, self._limits)
                self._report([finding for finding in findings if not finding.is_refusal])

    def _measure_peak(self) -> int:
        if self._limits.server_memory is None:
            return 0
        return operating_system.peak_memory_bytes(os.getpid()) or 0

    def _measure(
        self,
        number: int,
        headers: Sequence[pb.MessageHeader],
        model: ArrayRecord,
        clusters: int,
        *,
        is_whole_round: bool,
    ) -> checks.Sizes:
        lengths = [entry.length_bytes for entry in codec.entries_of(headers[0])]
        model_bytes, round_bytes = sum(lengths), 0
        if self._last_check is not None:
            last_round, grown_bytes = self._last_check
            round_bytes = (self._journal.grown_bytes - grown_bytes) // max(number - last_round, 1)
        values = 0
        is_above_limit = model_bytes > min(self._limits.message, self._limits.update)
        # An app's own strategy may read replies in another serialization, which can have any size.
        has_flowers_strategy = self._strategy.__module__.startswith("flwr.")
        if is_above_limit and is_whole_round and has_flowers_strategy and self._replies_match_model:
            values = min(map(_count_required_values, headers))
        return checks.Sizes(
            model_bytes=model_bytes,
            round_bytes=round_bytes or clusters * model_bytes,
            free_bytes=self._journal.disk_space.measure_free_bytes(),
            journal_bytes=self._journal.segments.measure_bytes(),
            round=max(number, 1),
            total_rounds=self._progress.total_rounds,
            largest_array_bytes=max(lengths, default=0),
            smallest_update_bytes=values,
            smallest_message_bytes=codec.PREAMBLE_BYTES + _FLOAT16_BYTES * values,
            widened_bytes=self._count_widened_bytes(model),
            peak_bytes=self._measure_peak(),
            has_momentum=issubclass(self._strategy, strategies.FedAvgM),
            is_fedopt=issubclass(self._strategy, _FEDOPT),
            has_finished_round=number > 1,
            journal=self.journal_state,
            links=self._describe_links(),
        )

    def _describe_links(self) -> checks.Links:
        rules = self._progress.rules
        return checks.Links(
            limits=dict(self._progress.bandwidth_limits),
            deadline_seconds=rules.deadline_seconds,
            counts_download=rules.deadline_from is not training.DeadlineFrom.DOWNLOAD_END,
        )

    def _count_widened_bytes(self, model: ArrayRecord) -> int:
        if self._narrow_bytes is None:
            self._narrow_bytes = _measure_arrays(model, "float16", "float32")
        wide_bytes = _measure_arrays(model, "float64")
        return sum(size - self._narrow_bytes.get(name, size) for name, size in wide_bytes.items())

    def _report(self, warnings: Sequence[checks.Finding]) -> None:
        for warning in warnings:
            if warning.reason not in self._logged_reasons:
                log.warning("sizes need attention", detail=warning.message)
        self._logged_reasons = {warning.reason for warning in warnings}
        reason = warnings[0].reason if warnings else ""
        self._progress.set_size_warning(reason, " ".join(warning.message for warning in warnings))


def _read_limit(limits: Mapping[str, str], name: str) -> int | None:
    return int(meta.quantity(limits[name])) if name in limits else None


def _count_required_values(header: pb.MessageHeader) -> int:
    """Return how many floats a reply must have. Equal arrays count once, because they travel once."""
    model = update_checks.find_sent_model(verification.describe(header))
    if model is None or verification.allows_any_structure(header):
        return 0
    values = {
        entry.digest: math.prod(entry.shape)
        for _, entry in verification.iterate_arrays(header)
        if entry.dtype.startswith("float") and entry.serialization == npy.SERIALIZATION
    }
    return sum(values.values())


def _measure_arrays(model: ArrayRecord, *dtypes: str) -> dict[str, int]:
    return {
        name: len(flower_arrays.bytes_of(array))
        for name, array in model.items()
        if _read_dtype(array) in dtypes
    }


def _read_dtype(array: Array) -> str:
    """Return an array's type. Flower's older API has it only in the array's bytes."""
    if array.dtype or array.stype != npy.SERIALIZATION:
        return array.dtype
    source = flower_arrays.bytes_of(array)
    head = codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))
    try:
        return str(npy.read_header(bytes(head)).dtype)
    except ValueError:
        return ""
