"""Decides from the hub's message what a reply may contain, and takes only that from the app's reply. Pure."""

from __future__ import annotations

import dataclasses
import math
import pathlib
from collections.abc import Iterator, Mapping

import numpy as np
import numpy.typing as npt

from edge_agent.gate.filters import replies
from federation.api.owner_rules import dataset_privacy
from federation.api.owner_rules import release as api
from federation.api.text import globs
from federation.masks import messages as mask_messages
from federation.masks import rules
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, npy

_ROUND_KEY = "server-round"
_OLDER_METHODS = ("fit", "evaluate")
_MAXIMUM_NAME_CHARACTERS = 1024
_LARGEST_INTEGER = 2**53
"""Filters compute with floats, which skip integers beyond this."""
_WHOLE_VALUES = 1 << 20
"""An array in Fortran's order is read at once up to this size, which no array of a private model exceeds.
Gathering its values takes several times longer, and a copy could use that to delay other copies.
"""

OLDER_STATUS_RECORDS = tuple(f"{method}res.status" for method in _OLDER_METHODS)
OLDER_METRIC_RECORDS = tuple(f"{method}res.metrics" for method in _OLDER_METHODS)
OLDER_LOSS_METRIC = "evaluateres.metrics.loss"
"""In the older API, an evaluation has its loss, and may have a metric of that name too. Rules list it so."""


@dataclasses.dataclass(frozen=True, slots=True)
class Request:
    """A message of the hub and the form of its reply. Nothing here depends on the app or the data.

    unchanged: the reply of an app that changes no array and reports no metric.
    metric_names: the metrics that may leave in this reply.
    examples: the weight of the reply.
    states_rounds: the training has a known last round.
    has_all_metrics: the owner's rule has no release, so metrics of any name leave if `metric_names` has one.
    masked_round, masked_plan: of a message whose reply is masked.
    shared_noise: other members add a part of the noise, so the reply must leave in that round's sum only.
    known_peers: the fingerprints of the other members of that round whom the owner knows.
    kept_replies: how the files begin that keep the app's replies for another attempt at a masked round.
    """

    message: codec.OutgoingMessage
    release: api.Release
    unchanged: replies.Reply
    metric_names: tuple[str, ...]
    examples: int
    states_rounds: bool = True
    has_all_metrics: bool = False
    masked_round: rules.Round | None = None
    masked_plan: mask_messages.Plan | None = None
    shared_noise: rules.SharedNoise | None = None
    known_peers: tuple[str, ...] = ()
    kept_replies: pathlib.Path | None = None

    def locate_kept_reply(self, data_revision: int, copy: int) -> pathlib.Path | None:
        """Return the file for a copy's reply. Changed data have another, so that the app is asked again."""
        return self.kept_replies and self.kept_replies.with_suffix(f".{data_revision}-{copy}")

    def select_released(self, metrics: Mapping[str, float]) -> dict[str, float]:
        names = self.metric_names
        if names and self.has_all_metrics:
            names = tuple(sorted(metrics.keys() - {api.EXAMPLES_METRIC}))
        return {name: float(metrics[name]) for name in names if name in metrics}


def is_training(header: pb.MessageHeader) -> bool:
    return header.message_type.partition(".")[0] == "train"


def is_evaluation(header: pb.MessageHeader) -> bool:
    return header.message_type.partition(".")[0] == "evaluate"


def read_round(header: pb.MessageHeader) -> int:
    """Return the round that the hub claims for a message; 0 if it names none."""
    for record in header.records:
        for entry in record.config.entries:
            if entry.name == _ROUND_KEY and entry.value.integer > 0:
                return entry.value.integer
    return int(header.group_id) if header.group_id.isdecimal() and len(header.group_id) < 10 else 0


def read_legacy_method(header: pb.MessageHeader) -> str | None:
    """Return "fit" or "evaluate" for a message of Flower's older API, whose replies have other records."""
    names = {record.name for record in header.records}
    return next((method for method in _OLDER_METHODS if f"{method}ins.parameters" in names), None)


def read_request(
    message: codec.OutgoingMessage,
    release: api.Release,
    *,
    examples: int,
    is_last_round: bool,
    filter_names: tuple[str, ...],
) -> Request:
    """Return what the reply to a message may contain. Raises: replies.Refused if there can be no reply."""
    header = message.header
    if header.message_type == "get_properties":
        raise replies.Refused(
            "only train, evaluate and query messages are answered, so a strategy cannot call get_properties; "
            "report those numbers as metrics of fit"
        )
    if header.message_type.partition(".")[0] not in ("train", "evaluate", "query"):
        raise replies.Refused(
            "only train, evaluate and query messages are answered, so a strategy cannot ask for its first "
            "model; give it initial_parameters, or set spec.model.from"
        )
    arrays = tuple(_select_arrays(message, release)) if is_training(header) else ()
    has_plan = any(record.name == mask_messages.PLAN_RECORD for record in header.records)  # masks check it
    if is_training(header) and release.arrays and not arrays and not has_plan:
        if not any(codec.entries_of(header)):
            raise replies.Refused(
                "the train message has no arrays, and under an egress policy a reply has only those of its "
                "message; send the model with it, and replace Flower's SecAgg+ by "
                "spec.privacy.secureAggregation"
            )
        raise replies.Refused(
            "the message has no array that release.arrays names; rename the arrays or ask the edge's owner"
        )
    if len({(array.record, array.name) for array in arrays}) < len(arrays):
        raise replies.Refused("the message has two arrays with one name; correct the ServerApp")
    array_bytes = sum(array.size * array.dtype.itemsize for array in arrays)
    if array_bytes > release.array_bytes:
        raise replies.Refused(
            f"the arrays have {array_bytes:,} bytes, and release.maximumArrayBytes allows "
            f"{release.array_bytes:,}; use a smaller model or ask the edge's owner"
        )
    metric_names = release.app_metrics if is_last_round else release.early_metrics
    unchanged = replies.Reply(arrays, passed=("arrays", *filter_names))
    return Request(message, release, unchanged, metric_names, examples)


def _select_arrays(message: codec.OutgoingMessage, release: api.Release) -> Iterator[replies.Array]:
    for record in message.header.records:
        for entry in record.arrays.entries:
            if len(entry.name) > _MAXIMUM_NAME_CHARACTERS:
                raise replies.Refused(
                    f"an array's name has more than {_MAXIMUM_NAME_CHARACTERS} characters; shorten it"
                )
            if not any(globs.matches(pattern, entry.name) for pattern in release.arrays):
                continue
            try:
                layout, read = open_array(message, entry)
            except ValueError as error:
                raise replies.Refused(
                    f"array {entry.name[:100]} cannot be filtered: {error}; send real numbers as numpy arrays"
                ) from error
            yield replies.Array(record.name, entry.name, layout.dtype, layout.shape, read, read)


def read_reply(request: Request, message: codec.OutgoingMessage) -> replies.Reply:
    """Return the allowed values of an app's reply. Raises: replies.Stopped."""
    header = message.header
    if header.HasField("error"):
        raise replies.Stopped("the app failed; the client's log has its error", replies.Cause.APP_FAILED)
    entries = {
        (record.name, entry.name): entry for record in header.records for entry in record.arrays.entries
    }
    # An app may give its record another name than the hub did.
    first_records = {name: record for record, name in reversed(entries)}
    arrays, hub_records = [], {}
    for array in request.unchanged.arrays:
        record = array.record if (array.record, array.name) in entries else first_records.get(array.name, "")
        hub_records[record, array.name] = array.record
        entry = entries.get((record, array.name))
        if entry is None:
            raise replies.Stopped(f"the reply lacks array {array.name}", replies.Cause.ARRAY_MISSING)
        try:
            layout, read = open_array(message, entry)
        except ValueError:  # its text can quote the app's bytes
            raise replies.Stopped(
                f"array {array.name} is not a numpy array of real numbers", replies.Cause.REPLY_UNREADABLE
            ) from None
        if layout.shape != array.shape:
            raise replies.Stopped(
                f"array {array.name} has another shape than the hub's {array.shape}",
                replies.Cause.WRONG_SHAPE,
            )
        arrays.append(dataclasses.replace(array, values=read))
    numbers = read_metrics(header, read_legacy_method(request.message.header))
    metrics = request.select_released(numbers)
    for name in metrics.keys() & {*(request.release.integer_metrics or ())}:
        if not metrics[name].is_integer() or abs(metrics[name]) > _LARGEST_INTEGER:
            raise replies.Stopped(
                f"metric {name} is in release.integerMetrics, but is not an integer of up to 15 digits",
                replies.Cause.REPLY_UNREADABLE,
            )
    reply = replies.Reply(
        tuple(arrays),
        metrics,
        numbers.get(api.EXAMPLES_METRIC),
        request.unchanged.passed,
        claimed_steps=numbers.get(dataset_privacy.TRAINER_STEPS),
    )
    return _with_the_rest(reply, request, message, hub_records) if request.has_all_metrics else reply


def _with_the_rest(
    reply: replies.Reply,
    request: Request,
    message: codec.OutgoingMessage,
    hub_records: Mapping[tuple[str, str], str],
) -> replies.Reply:
    """Add what the app has sent beside the hub's arrays and single numbers.

    hub_records: for the record and name of each array that was taken, the hub's name of that record.
    """
    records = message.header.records
    renamed = {record: hub_record for (record, _), hub_record in hub_records.items()}
    own_arrays = tuple(
        replies.OwnArray(renamed.get(record.name, record.name), entry.name, message.arrays[entry.digest])
        for record in records
        for entry in record.arrays.entries
        if (record.name, entry.name) not in hub_records
    )
    has_lists = any(entry.value.HasField("list") for record in records for entry in record.metrics.entries)
    older_records = (*OLDER_STATUS_RECORDS, *OLDER_METRIC_RECORDS)
    has_config = any(record.config.entries for record in records if record.name not in older_records)
    if is_evaluation(request.message.header):
        return dataclasses.replace(reply, loses_values=has_lists or has_config or bool(own_arrays))
    return dataclasses.replace(reply, own_arrays=own_arrays, loses_values=has_lists or has_config)


def read_metrics(header: pb.MessageHeader, method: str | None) -> dict[str, float]:
    """Return the metrics that are single finite numbers. method: as from `read_legacy_method`."""
    numbers: dict[str, float] = {}
    for record in header.records:
        if record.name == f"{method}res.status" and any(
            entry.value.integer for entry in record.config.entries
        ):
            raise replies.Stopped("the app's status is not OK", replies.Cause.APP_FAILED)
        values = record.config if record.name == f"{method}res.metrics" else record.metrics
        for entry in values.entries:
            kind = entry.value.WhichOneof("kind")
            if kind in ("integer", "large_integer", "real") and math.isfinite(getattr(entry.value, kind)):
                name = api.EXAMPLES_METRIC if record.name == f"{method}res.num_examples" else entry.name
                if (method, record.name, name) == ("evaluate", "evaluateres.metrics", "loss"):
                    name = OLDER_LOSS_METRIC
                numbers[name] = getattr(entry.value, kind)
    return numbers


def open_array(message: codec.OutgoingMessage, entry: pb.ArrayEntry) -> tuple[npy.Header, replies.Read]:
    """Return the layout and the values of an array of real numbers. Raises: ValueError for other arrays."""
    source = message.arrays[entry.digest]
    if entry.serialization != npy.SERIALIZATION:
        raise ValueError("it is not in numpy's format")
    layout = npy.read_header(bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))))
    width = layout.dtype.itemsize
    if layout.dtype.kind not in "biuf" or width > 8:
        raise ValueError(f"its type is {layout.dtype}")
    if layout.total_bytes != len(source):
        raise ValueError(f"it has {len(source)} bytes, and its header calls for {layout.total_bytes}")

    def as_stored(start: int, stop: int) -> replies.Block:
        data = codec.slice_of(source, layout.start + start * width, (stop - start) * width)
        return np.frombuffer(data, layout.dtype).astype(np.float64)

    def transposed(start: int, stop: int) -> replies.Block:
        if (size := math.prod(layout.shape)) <= _WHOLE_VALUES:
            all_values = np.frombuffer(codec.slice_of(source, layout.start, size * width), layout.dtype)
            return all_values[_map_to_fortran_order(layout.shape, start, stop)].astype(np.float64)
        indices = np.unravel_index(np.arange(start, stop), layout.shape)
        places = np.ravel_multi_index(indices, layout.shape, order="F")
        order = np.argsort(places)
        places, block, done = places[order], np.empty(stop - start), 0
        while done < len(places):  # the values are spread over the whole file
            first = int(places[done])
            end = int(np.searchsorted(places, first + replies.BLOCK_VALUES))
            length = (int(places[end - 1]) + 1 - first) * width
            window = np.frombuffer(codec.slice_of(source, layout.start + first * width, length), layout.dtype)
            block[order[done:end]] = window[places[done:end] - first]
            done = end
        return block

    return layout, transposed if layout.fortran_order and len(layout.shape) > 1 else as_stored


def _map_to_fortran_order(shape: tuple[int, ...], start: int, stop: int) -> npt.NDArray[np.intp]:
    """Return where Fortran's order has the values from one index of C's order to before another.

    Two tables, for the first and the last axes, take the same time for any number of axes.
    """
    cut = next((axis for axis in range(len(shape)) if math.prod(shape[axis:]) <= 1024), len(shape) - 1)
    first, last = (
        np.arange(math.prod(axes)).reshape(axes, order="F").ravel() for axes in (shape[:cut], shape[cut:])
    )
    rows, columns = np.divmod(np.arange(start, stop), last.size)
    places: npt.NDArray[np.intp] = first[rows] + last[columns] * first.size
    return places
