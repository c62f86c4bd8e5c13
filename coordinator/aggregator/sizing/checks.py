"""Compares the sizes of a training with each limit on its way. Pure.

A finding refuses the training only if its round cannot succeed. All others only warn.
docs/operate/sizing.md has the same formulas.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Mapping

from coordinator.aggregator.journal import retention
from federation.api import sentences
from federation.api.statuses import reasons
from federation.wire import limits as wire_limits
from federation.wire.bandwidth import rates

Reason = reasons.TrainingReason

MIB, GIB = 2**20, 2**30

PROCESS_BYTES = 140_000_000
AGGREGATOR_MODELS, CLIENT_MODELS = 1.5, 2.7
"""The memory of a process, and what a model adds to it, from the benchmark `memory`."""
FEDOPT_MODELS = 14
"""The aggregator's memory under Flower's FedAdam, in models of float32."""
MOMENTUM_MODELS = 13
"""The same under Flower's FedAvgM."""
PEAK_SHARE, PEAK_RESERVE = 0.9, 1.25
"""A pod dies at its limit, so a peak above this share of it gets a warning. The advice has a reserve."""
FEDOPT_SNAPSHOT_MODELS = 8
"""Its snapshot has the new model, the old one and two moments, each in float64."""
WORK_MODELS = 4
"""The aggregator's working directory has the first, the sent and the new model, and the file to store."""
EDGE_MODELS = 4
"""An upper estimate for a client or its gate: the message and the reply of two rounds."""
DEFAULT_EDGE_SCRATCH_BYTES = 10 * GIB
"""The default of an agent's `kubernetes.scratch_size`. The hub does not learn the real value."""
ASSUMED_ROUNDS = 100
"""How far a forecast looks ahead if the app does not say how many rounds it has."""
NOTABLE_WIDENING_BYTES = 256 * 1024
"""A model that has grown by less is not worth a warning."""
DEADLINE_RESERVE = 1.1
"""Speeds vary, so a suggested deadline is this much longer than the transfers."""


@dataclasses.dataclass(frozen=True)
class ClientLimit:
    """The memory limit of some clients. field: the path of their resources."""

    memory: int
    ranks: int = 1
    field: str = "spec.client.resources"


@dataclasses.dataclass(frozen=True, kw_only=True)
class Limits:
    """The limits of a training in bytes; None if there is none, or if it is unknown."""

    message: int
    update: int
    server_memory: int | None = None
    clients: tuple[ClientLimit, ...] = ()
    work_directory: int | None = None
    server_ephemeral_storage: int | None = None


@dataclasses.dataclass(frozen=True, kw_only=True)
class Links:
    """The owners' bandwidth limits by cluster, and the time that a round leaves for transfers."""

    limits: Mapping[str, rates.Limit] = dataclasses.field(default_factory=dict)
    deadline_seconds: float | None = None
    counts_download: bool = True


@dataclasses.dataclass(frozen=True, kw_only=True)
class JournalState:
    """What compaction has found."""

    obstacle: str = ""
    """Why no snapshot replaces the replies, as part of a sentence; empty if one does."""
    remedy: str = ""
    """A sentence that says how the app can remove the obstacle, if it is one of its objects."""
    yields_when_short: bool = False
    """Whether a snapshot replaces the replies nevertheless when the volume runs short."""
    snapshot_bytes: int = 0
    """The size of the last snapshot without files; 0 before the first."""
    file_bytes: int = 0
    file_bytes_per_round: int = 0
    """The size of the files that the ServerApp has written, and how fast it grows."""


@dataclasses.dataclass(frozen=True, kw_only=True)
class Sizes:
    """A training before one of its rounds."""

    model_bytes: int
    round_bytes: int
    """All replies of one round."""
    free_bytes: int
    """The free space on the journal's volume."""
    journal_bytes: int = 0
    round: int = 1
    total_rounds: int = 0
    """0 if unknown."""
    largest_array_bytes: int = 0
    smallest_update_bytes: int = 0
    smallest_message_bytes: int = 0
    """Lower bounds for any reply that counts; 0 if a reply may have any size."""
    widened_bytes: int = 0
    """How much of `model_bytes` is due to arrays that have become float64."""
    peak_bytes: int = 0
    """The most memory that the aggregator has had so far; 0 if unknown."""
    has_momentum: bool = False
    is_fedopt: bool = False
    has_finished_round: bool = False
    """A finished round has shown that the model and its replies get through."""
    journal: JournalState = JournalState()
    links: Links = Links()

    @property
    def remaining_rounds(self) -> int:
        """The number of rounds to come, including this one."""
        return self.total_rounds - self.round + 1 if self.total_rounds >= self.round else ASSUMED_ROUNDS


@dataclasses.dataclass(frozen=True)
class Finding:
    reason: Reason
    message: str

    @property
    def is_refusal(self) -> bool:
        return self.reason is Reason.MODEL_TOO_LARGE


def check_sizes(sizes: Sizes, limits: Limits) -> list[Finding]:
    """Return all findings, the most urgent first."""
    return [
        *_check_replies(sizes, limits),
        *_check_links(sizes),
        *_check_server_memory(sizes, limits),
        *_check_volume(sizes),
        *_check_client_memory(sizes, limits),
        *_check_scratch(sizes, limits),
        *_check_edges(sizes),
        *_check_widening(sizes),
    ]


def _check_replies(sizes: Sizes, limits: Limits) -> Iterator[Finding]:
    fields = {
        "spec.communication.maximumMessageBytes": limits.message,
        "spec.updateChecks.maximumUpdateBytes": limits.update,
    }
    too_low = " and ".join(
        f"{name} (now {limit})" for name, limit in fields.items() if limit < sizes.model_bytes
    )
    if not too_low:
        return
    needed_bytes = math.ceil(sizes.model_bytes / MIB) * MIB + wire_limits.DEFAULT_MESSAGE_LIMITS.header_bytes
    model, step = f"The model has {sentences.size(sizes.model_bytes)}", f"Raise {too_low} to {needed_bytes}."
    # The limit of messages also holds for the sent model, but it ends no training that has worked.
    exceeds_messages = sizes.smallest_message_bytes > limits.message
    if (exceeds_messages and not sizes.has_finished_round) or sizes.smallest_update_bytes > limits.update:
        yield Finding(Reason.MODEL_TOO_LARGE, f"{model}, so the hub would refuse each update. {step}")
    elif exceeds_messages or not sizes.has_finished_round:
        yield Finding(Reason.LIMIT_TOO_LOW, f"{model}, and the hub refuses an update of that size. {step}")


def _check_links(sizes: Sizes) -> Iterator[Finding]:
    links = sizes.links
    transfer_seconds = {
        cluster: (
            rates.wire_seconds(sizes.model_bytes, limit.upload),
            rates.wire_seconds(sizes.model_bytes, limit.download if links.counts_download else 0),
        )
        for cluster, limit in sorted(links.limits.items())
    }
    seconds_by_cluster = {cluster: sum(seconds) for cluster, seconds in transfer_seconds.items()}
    deadline = links.deadline_seconds or math.inf
    too_slow = [cluster for cluster, seconds in seconds_by_cluster.items() if seconds > deadline]
    if not too_slow:
        return
    slowest = max(too_slow, key=seconds_by_cluster.__getitem__)
    seconds = seconds_by_cluster[slowest]
    advised_seconds = max(rates.allow_seconds(*transfer_seconds[cluster]) for cluster in too_slow)
    transfers = "to receive the model and return" if links.counts_download else "to return"
    addition = "the app's time" if links.limits[slowest].upload else "the time for the app and the upload"
    other_clusters = [name for name in too_slow if name != slowest]
    about_others = f" Also too slow: {sentences.listed(other_clusters)}." if other_clusters else ""
    yield Finding(
        Reason.LIMIT_TOO_LOW,
        f'Under its bandwidth limit ({links.limits[slowest]}), "{slowest}" needs {math.ceil(seconds)} s '
        f"{transfers} a whole update of {sentences.size(sizes.model_bytes)}, but a round waits only "
        f"{deadline:g} s. Raise spec.round.deadlineSeconds to at least "
        f"{math.ceil(advised_seconds * DEADLINE_RESERVE)} plus {addition}, or more if other trainings share "
        f"the link.{about_others}",
    )


def _check_volume(sizes: Sizes) -> Iterator[Finding]:
    journal = sizes.journal
    if journal.obstacle:
        yield from _forecast_growth(sizes)
        return
    snapshot_bytes = journal.snapshot_bytes or _scale_model(sizes, 1, FEDOPT_SNAPSHOT_MODELS)
    # Flower's loop holds the replies of a round until those of the next one have arrived.
    peak_bytes = snapshot_bytes + sizes.round_bytes + max(snapshot_bytes, sizes.round_bytes)
    uncompacted_bytes = sizes.journal_bytes + sizes.remaining_rounds * sizes.round_bytes
    needed_bytes = min(peak_bytes + _forecast_files(sizes), uncompacted_bytes)
    available_bytes = sizes.free_bytes + sizes.journal_bytes
    if needed_bytes > available_bytes:
        yield Finding(
            Reason.LIMIT_TOO_LOW,
            f"The journal needs about {sentences.size(needed_bytes)}, and its volume has room for "
            f"{sentences.size(available_bytes)}. {_advise_volume(needed_bytes - available_bytes)}",
        )


def _forecast_growth(sizes: Sizes) -> Iterator[Finding]:
    coming_bytes = sizes.remaining_rounds * sizes.round_bytes
    fits = coming_bytes <= sizes.free_bytes
    if not coming_bytes or (fits and sizes.journal_bytes + coming_bytes < retention.Rule().replies_bytes):
        return
    growth = (
        f"The journal keeps every reply, because {sizes.journal.obstacle}. "
        f"It grows by {sentences.size(sizes.round_bytes)} in each round"
    )
    full_round = sizes.round + sizes.free_bytes // sizes.round_bytes
    if not fits and sizes.journal.yields_when_short:
        outlook = f"will run short before round {full_round}. A snapshot then replaces the replies."
    elif not fits:
        outlook = f"will be full in round {full_round}. {_advise_volume(coming_bytes - sizes.free_bytes)}"
    elif sizes.total_rounds >= sizes.round:
        outlook = f"has room for all {sizes.total_rounds} rounds."
    else:
        outlook = f"would be full in round {full_round}."
    yield Finding(Reason.JOURNAL_GROWS, f"{growth}, and its volume {outlook} {sizes.journal.remedy}".rstrip())


def _check_server_memory(sizes: Sizes, limits: Limits) -> Iterator[Finding]:
    field, limit = "spec.server.resources.limits.memory", limits.server_memory
    models = MOMENTUM_MODELS if sizes.has_momentum else AGGREGATOR_MODELS
    needed_bytes = PROCESS_BYTES + _scale_model(sizes, models, FEDOPT_MODELS)
    if limit is None or sizes.peak_bytes <= PEAK_SHARE * limit:
        yield from _compare("The aggregator's memory", needed_bytes, field, limit)
        return
    needed_bytes = max(needed_bytes, int(PEAK_RESERVE * sizes.peak_bytes))
    yield Finding(
        Reason.LIMIT_TOO_LOW,
        f"The aggregator has taken {sentences.size(sizes.peak_bytes, binary=True)} of memory, and its limit "
        f"is {sentences.size(limit, binary=True)}. "
        f"Raise {field} to at least {_format_quantity(needed_bytes)}.",
    )


def _check_client_memory(sizes: Sizes, limits: Limits) -> Iterator[Finding]:
    # Of the overrides that share one limit, the one with the most ranks needs most.
    by_field = {client.field: client for client in sorted(limits.clients, key=lambda client: client.ranks)}
    for field, client in by_field.items():
        processes = 1 if client.ranks == 1 else 1 + client.ranks
        needed_bytes = processes * (PROCESS_BYTES + int(CLIENT_MODELS * sizes.model_bytes))
        yield from _compare("A client's memory", needed_bytes, f"{field}.limits.memory", client.memory)


def _check_scratch(sizes: Sizes, limits: Limits) -> Iterator[Finding]:
    needed_bytes = WORK_MODELS * sizes.model_bytes + _forecast_files(sizes)
    for field, limit in (
        ("the hub's setting kubernetes.aggregator_scratch_size", limits.work_directory),
        ("spec.server.resources.limits.ephemeral-storage", limits.server_ephemeral_storage),
    ):
        yield from _compare("The aggregator's scratch space", needed_bytes, field, limit)


def _compare(resource: str, needed_bytes: int, field: str, limit: int | None) -> Iterator[Finding]:
    if limit is not None and needed_bytes > limit:
        yield Finding(
            Reason.LIMIT_TOO_LOW,
            f"{resource} of {sentences.size(limit, binary=True)} is probably too small. "
            f"Raise {field} to at least {_format_quantity(needed_bytes)}.",
        )


def _check_edges(sizes: Sizes) -> Iterator[Finding]:
    array_limit = wire_limits.DEFAULT_MESSAGE_LIMITS.array_bytes
    if sizes.largest_array_bytes > array_limit:
        yield Finding(
            Reason.MODEL_TOO_LARGE,
            f"An array of the model has {sentences.size(sizes.largest_array_bytes)}, and edges accept at "
            f"most {sentences.size(array_limit)} in one array. Split it in the app.",
        )
    needed_bytes = EDGE_MODELS * sizes.model_bytes
    if needed_bytes > DEFAULT_EDGE_SCRATCH_BYTES and not sizes.has_finished_round:
        yield Finding(
            Reason.LIMIT_TOO_LOW,
            "A client may need more scratch space than an edge has by default. Ask the owners to set "
            f"kubernetes.scratch_size to at least {_format_quantity(needed_bytes)}.",
        )


def _check_widening(sizes: Sizes) -> Iterator[Finding]:
    if sizes.widened_bytes >= NOTABLE_WIDENING_BYTES:
        yield Finding(
            Reason.MODEL_WIDENED,
            "The model has become float64, as it does under Flower's FedAdam. Each download and the stored "
            f"model have {sentences.size(sizes.model_bytes)} instead of "
            f"{sentences.size(sizes.model_bytes - sizes.widened_bytes)}. To prevent that, convert the result "
            "of the strategy's aggregate_train with astype(np.float32).",
        )


def _scale_model(sizes: Sizes, models: float, fedopt_models: float) -> int:
    if sizes.is_fedopt:
        return int(fedopt_models * (sizes.model_bytes - sizes.widened_bytes))
    return int(models * sizes.model_bytes)


def _forecast_files(sizes: Sizes) -> int:
    return sizes.journal.file_bytes + sizes.remaining_rounds * sizes.journal.file_bytes_per_round


def _advise_volume(missing_bytes: int) -> str:
    return f"Free {_format_quantity(missing_bytes)} there, or enlarge the volume by that much."


def _format_quantity(count: int) -> str:
    """Round up to a quantity of Kubernetes."""
    return f"{math.ceil(count / GIB)}Gi" if count > GIB else f"{math.ceil(count / MIB)}Mi"
